// SPDX-License-Identifier: Apache-2.0
// Share groups, through the admin client and the share consumer.
import java.time.Duration;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;

final class ShareOperations {
  static void register(Operations ops) {
    ops.add("subscribeShare", (side, args) -> {
      consumerOf(side, args).subscribe(args.texts("topics"));
      return null;
    });
    ops.add("consumeShare", ShareOperations::consume);
    ops.add("describeShareGroup", (side, args) -> {
      var group = side.admin(args).describeShareGroups(List.of(args.text("group"))).all().get().get(args.text("group"));
      var members = group.members().stream().collect(Collectors.toMap(ShareMemberDescription::clientId, one -> one.assignment().topicPartitions()));
      return Json.of("state", group.groupState(), "members", members);
    });
    ops.add("listShareOffsets", (side, args) -> {
      var spec = new ListShareGroupOffsetsSpec().topicPartitions(args.has("partitions") ? args.partitions("partitions") : null);
      var shown = new HashMap<TopicPartition, Object>();
      side.admin(args).listShareGroupOffsets(Map.of(args.text("group"), spec)).partitionsToOffsetInfo(args.text("group")).get()
          .forEach((partition, one) -> shown.put(partition, one == null ? null : Json.of("start", one.startOffset(), "lag", one.lag())));
      return shown;
    });
    ops.add("alterShareOffsets", (side, args) -> {
      var offsets = args.objects("offsets").stream().collect(Collectors.toMap(one -> one.partition("partition"), one -> one.number("offset")));
      var result = side.admin(args).alterShareGroupOffsets(args.text("group"), offsets);
      return offsets.keySet().stream().collect(Collectors.toMap(partition -> partition, result::partitionResult));
    });
    ops.add("deleteShareOffsets", (side, args) -> {
      var topics = new HashSet<>(args.texts("topics"));
      var result = side.admin(args).deleteShareGroupOffsets(args.text("group"), topics);
      return topics.stream().collect(Collectors.toMap(topic -> topic, result::topicResult));
    });
    ops.add("deleteShareGroups", (side, args) -> side.admin(args).deleteShareGroups(args.texts("groups")).deletedGroups());
  }

  /**
   * Polls until `count` deliveries have come, and returns the delivery counts of each value. `plan` lists a value's acknowledgement for
   * each delivery; any other delivery is accepted.
   */
  private static Object consume(Side side, Args args) throws Exception {
    var consumer = consumerOf(side, args);
    var plan = args.object("plan");
    var deliveries = new TreeMap<String, List<Short>>();
    var failures = new ArrayList<Throwable>();
    long deadline = System.nanoTime() + Duration.ofSeconds(30).toNanos();
    for (int count = 0; count < args.integer("count") && System.nanoTime() < deadline; ) {
      for (var record : consumer.poll(Duration.ofMillis(100))) {
        var value = new String(record.value());
        var counts = deliveries.computeIfAbsent(value, key -> new ArrayList<>());
        var types = plan.has(value) ? plan.texts(value) : List.<String>of();
        consumer.acknowledge(record, counts.size() < types.size() ? AcknowledgeType.valueOf(types.get(counts.size())) : AcknowledgeType.ACCEPT);
        counts.add(record.deliveryCount().orElseThrow());
        count++;
      }
      consumer.commitSync().values().forEach(failure -> failure.ifPresent(failures::add));
    }
    return Json.of("deliveries", deliveries, "failures", failures);
  }

  @SuppressWarnings("unchecked")
  private static KafkaShareConsumer<byte[], byte[]> consumerOf(Side side, Args args) {
    return side.client(args, KafkaShareConsumer.class);
  }
}
