// SPDX-License-Identifier: Apache-2.0
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** Formats a node's storage, unless it is formatted, and starts Kafka in the same JVM. Arguments: the configuration file, then format options. */
public class FormatAndStart {
  public static void main(String[] arguments) throws Exception {
    List<String> format = new ArrayList<>(List.of("format", "--ignore-formatted", "--config"));
    format.addAll(Arrays.asList(arguments));
    int code = kafka.tools.StorageTool.execute(format.toArray(String[]::new), System.out);
    if (code != 0) System.exit(code);
    kafka.Kafka.main(new String[] {arguments[0]});
  }
}
