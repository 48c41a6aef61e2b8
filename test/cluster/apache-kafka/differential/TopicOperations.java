// SPDX-License-Identifier: Apache-2.0
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigsOptions;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreatePartitionsOptions;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.CreateTopicsResult;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.DescribeClusterResult;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.admin.LogDirDescription;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.config.ConfigResource;

/** Administration of topics, configs and the cluster. */
final class TopicOperations {
  static void register(Operations ops) {
    ops.add("createTopics", TopicOperations::createTopics);
    ops.add("deleteTopics", (side, args) -> side.admin(args).deleteTopics(args.texts("names")).topicNameValues());
    ops.add("listTopics", (side, args) -> side.admin(args).listTopics().names().get().stream()
        .filter(name -> name.startsWith(args.text("prefix", "")))
        .collect(Collectors.toSet()));
    ops.add("describeTopics", (side, args) -> {
      DescribeTopicsOptions options = new DescribeTopicsOptions().includeAuthorizedOperations(args.flag("operations"));
      if (args.has("pageSize")) options.partitionSizeLimitPerResponse(args.integer("pageSize"));
      return mapEach(side.admin(args).describeTopics(args.texts("names"), options).topicNameValues(), TopicOperations::describe);
    });
    ops.add("topicId", (side, args) ->
        side.admin(args).describeTopics(List.of(args.text("name"))).allTopicNames().get().get(args.text("name")).topicId());
    ops.add("createPartitions", (side, args) -> side.admin(args)
        .createPartitions(
            Map.of(args.text("topic"), NewPartitions.increaseTo(args.integer("count"))),
            new CreatePartitionsOptions().validateOnly(args.flag("validateOnly")))
        .all().get());
    ops.add("describeConfigs", TopicOperations::describeConfigs);
    ops.add("alterConfigs", (side, args) -> {
      List<AlterConfigOp> changes = args.objects("changes").stream()
          .map(change -> new AlterConfigOp(
              new ConfigEntry(change.text("key"), change.text("value", null)), AlterConfigOp.OpType.valueOf(change.text("op", "SET"))))
          .toList();
      AlterConfigsOptions options = new AlterConfigsOptions().validateOnly(args.flag("validateOnly"));
      return side.admin(args).incrementalAlterConfigs(Map.of(resourceOf(args), changes), options).all().get();
    });
    ops.add("describeCluster", (side, args) -> {
      DescribeClusterResult cluster = side.admin(args).describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
      return Json.of(
          "nodes", cluster.nodes().get().stream().map(node -> Json.of("id", node.id(), "host", node.host(), "rack", node.rack())).toList(),
          "controller", cluster.controller().get().id(),
          "idLength", cluster.clusterId().get().length(),
          "operations", cluster.authorizedOperations());
    });
    ops.add("describeLogDirs", (side, args) -> side.admin(args).describeLogDirs(List.of(1)).allDescriptions().get().get(1).values().stream()
        .map(directory -> describe(directory, args.text("topic")))
        .toList());
  }

  static <K, V> Map<K, KafkaFuture<Object>> mapEach(Map<K, KafkaFuture<V>> futures, Function<V, Object> convert) {
    Map<K, KafkaFuture<Object>> converted = new HashMap<>();
    futures.forEach((key, future) -> converted.put(key, future.thenApply(convert::apply)));
    return converted;
  }

  private static Object createTopics(Side side, Args args) {
    List<NewTopic> topics = args.objects("topics").stream()
        .map(topic -> new NewTopic(
                topic.text("name"),
                Optional.ofNullable(topic.has("partitions") ? topic.integer("partitions") : null),
                Optional.ofNullable(topic.has("replicas") ? (short) topic.integer("replicas") : null))
            .configs(topic.textMap("configs")))
        .toList();
    CreateTopicsResult result = side.admin(args).createTopics(topics, new CreateTopicsOptions().validateOnly(args.flag("validateOnly")));
    Map<String, Object> outcomes = new HashMap<>();
    for (String name : result.values().keySet()) outcomes.put(name, result.numPartitions(name));
    return outcomes;
  }

  private static Object describe(TopicDescription topic) {
    List<?> partitions = topic.partitions().stream()
        .map(partition -> Json.of(
            "index", partition.partition(),
            "leader", Optional.ofNullable(partition.leader()).map(Node::id),
            "replicas", partition.replicas().stream().map(Node::id).toList(),
            "isr", partition.isr().stream().map(Node::id).toList()))
        .toList();
    return Json.of("isInternal", topic.isInternal(), "partitions", partitions, "operations", topic.authorizedOperations());
  }

  private static Object describe(LogDirDescription directory, String topic) {
    Map<Object, Object> replicas = new HashMap<>();
    directory.replicaInfos().forEach((partition, replica) -> {
      if (partition.topic().equals(topic))
        replicas.put(partition, Json.of("isEmpty", replica.size() == 0, "lag", replica.offsetLag(), "isFuture", replica.isFuture()));
    });
    return Json.of("error", directory.error(), "hasSizes", directory.totalBytes().isPresent(), "replicas", replicas);
  }

  /** Describes the configs named in {@code keys}, or all. With {@code details}, also their types and synonyms. */
  private static Object describeConfigs(Side side, Args args) throws Exception {
    ConfigResource resource = resourceOf(args);
    DescribeConfigsOptions options = new DescribeConfigsOptions().includeSynonyms(args.flag("details"));
    Set<String> keys = Set.copyOf(args.texts("keys"));
    Map<String, Object> configs = new HashMap<>();
    for (ConfigEntry entry : side.admin(args).describeConfigs(List.of(resource), options).all().get().get(resource).entries()) {
      Map<String, Object> config = Json.of("value", entry.value(), "source", entry.source());
      if (args.flag("details")) {
        List<String> synonyms = entry.synonyms().stream().map(one -> one.source() + " " + one.name() + "=" + one.value()).toList();
        config.putAll(Json.of("type", entry.type(), "isReadOnly", entry.isReadOnly(), "synonyms", synonyms));
      }
      if (keys.isEmpty() || keys.contains(entry.name())) configs.put(entry.name(), config);
    }
    return configs;
  }

  private static ConfigResource resourceOf(Args args) {
    return new ConfigResource(ConfigResource.Type.valueOf(args.text("type", "TOPIC")), args.text("name"));
  }
}
