// SPDX-License-Identifier: Apache-2.0
// Runs its arguments as Flink SQL statements on a local cluster. A line on standard input makes the function MAY_FAIL throw once.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.functions.ScalarFunction;

public class FlinkSql {
  private static final AtomicBoolean FAILURE_REQUESTED = new AtomicBoolean();

  public static class MayFail extends ScalarFunction {
    public Long eval(Long value) {
      if (FAILURE_REQUESTED.getAndSet(false)) {
        System.out.println("failing");
        throw new IllegalStateException("the test asked for a failure");
      }
      return value;
    }
  }

  public static void main(String[] statements) {
    var tables = TableEnvironment.create(Configuration.fromMap(Map.of(
        "execution.checkpointing.interval", "1 s",
        "parallelism.default", "2",
        "jobmanager.bind-host", "127.0.0.1",
        "rest.bind-address", "127.0.0.1")));
    tables.createTemporarySystemFunction("MAY_FAIL", MayFail.class);
    for (String statement : statements) tables.executeSql(statement);
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> FAILURE_REQUESTED.set(true));
  }
}
