// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.tools.ConsumerPerformance;
import org.apache.kafka.tools.ProducerPerformance;

/** Runs Kafka's performance tools in one JVM, which stays warm. Reads a command per line, with tabs between words, and ends each with "done". */
public final class PerfTools {
  public static void main(String[] arguments) throws Exception {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split("\t");
      String[] args = Arrays.copyOfRange(words, 1, words.length);
      switch (words[0]) {
        case "produce" -> ProducerPerformance.main(args);
        case "consume" -> ConsumerPerformance.main(args);
        case "create" -> createTopic(args[0], args[1], Integer.parseInt(args[2]), Short.parseShort(args[3]));
        case "delete" -> deleteTopic(args[0], args[1]);
        case "configure" -> configureBrokers(args[0], args[1], args[2]);
        default -> throw new IllegalArgumentException(line);
      }
      System.out.println("done");
    }
  }

  private static void createTopic(String bootstrap, String name, int partitions, short replicas) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
      admin.createTopics(List.of(new NewTopic(name, partitions, replicas))).all().get();
      // Kafka can refuse a producer's first batch for a new partition and accept its second, after which the first never succeeds.
      while (!hasLeaders(admin, name, partitions)) Thread.sleep(20);
    }
  }

  private static boolean hasLeaders(Admin admin, String topic, int partitions) throws Exception {
    Map<TopicPartition, OffsetSpec> ends = new HashMap<>();
    for (int partition = 0; partition < partitions; partition++) ends.put(new TopicPartition(topic, partition), OffsetSpec.latest());
    try {
      admin.listOffsets(ends).all().get();
      return true;
    } catch (ExecutionException failure) {
      if (failure.getCause() instanceof RetriableException) return false;
      throw failure;
    }
  }

  private static void deleteTopic(String bootstrap, String name) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
      admin.deleteTopics(List.of(name)).all().get();
    }
  }

  /** Sets a default of the cluster, and returns when every broker has it. */
  private static void configureBrokers(String bootstrap, String name, String value) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
      AlterConfigOp change = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.BROKER, ""), List.of(change))).all().get();
      for (Node node : admin.describeCluster().nodes().get()) {
        ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, node.idString());
        while (!value.equals(admin.describeConfigs(List.of(broker)).all().get().get(broker).get(name).value())) Thread.sleep(20);
      }
    }
  }
}
