// SPDX-License-Identifier: Apache-2.0
// Consumer groups and committed offsets, through the admin client, the consumer and the producer.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

final class GroupOperations {
  static void register(Operations ops) {
    ops.add("listGroups", (side, args) -> {
      var options = new ListGroupsOptions();
      if (args.has("states")) options.inGroupStates(args.texts("states").stream().map(GroupState::parse).collect(Collectors.toSet()));
      if (args.has("types")) options.withTypes(args.texts("types").stream().map(GroupType::parse).collect(Collectors.toSet()));
      var groups = new TreeMap<String, Object>();
      for (var group : side.admin(args).listGroups(options).all().get())
        if (group.groupId().startsWith(args.text("prefix")))
          groups.put(group.groupId(), Json.of("type", group.type(), "protocol", group.protocol(), "state", group.groupState()));
      return groups;
    });
    ops.add("describeConsumerGroup", (side, args) -> {
      var options = new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true);
      var group = side.admin(args).describeConsumerGroups(List.of(args.text("group")), options).all().get().get(args.text("group"));
      return Json.of("type", group.type(), "state", group.groupState(), "isSimple", group.isSimpleConsumerGroup(),
          "assignor", group.partitionAssignor(), "operations", group.authorizedOperations(), "members", membersOf(group.members()));
    });
    ops.add("describeClassicGroup", (side, args) -> {
      var group = side.admin(args).describeClassicGroups(List.of(args.text("group"))).all().get().get(args.text("group"));
      return Json.of("protocol", group.protocol(), "data", group.protocolData(), "state", group.state(), "members", membersOf(group.members()));
    });
    ops.add("deleteGroups", (side, args) -> side.admin(args).deleteConsumerGroups(args.texts("groups")).deletedGroups());
    ops.add("removeMembers", (side, args) -> {
      var options = args.has("instances")
          ? new RemoveMembersFromConsumerGroupOptions(args.texts("instances").stream().map(MemberToRemove::new).toList())
          : new RemoveMembersFromConsumerGroupOptions();
      return side.admin(args).removeMembersFromConsumerGroup(args.text("group"), options).all().get();
    });
    ops.add("listGroupOffsets", (side, args) -> {
      var spec = new ListConsumerGroupOffsetsSpec().topicPartitions(args.has("partitions") ? args.partitions("partitions") : null);
      return shown(side.admin(args).listConsumerGroupOffsets(Map.of(args.text("group"), spec)).partitionsToOffsetAndMetadata().get());
    });
    ops.add("alterGroupOffsets", (side, args) -> {
      var offsets = offsetsOf(args);
      var result = side.admin(args).alterConsumerGroupOffsets(args.text("group"), offsets);
      return offsets.keySet().stream().collect(Collectors.toMap(partition -> partition, result::partitionResult));
    });
    ops.add("deleteGroupOffsets", (side, args) -> {
      var partitions = new HashSet<>(args.partitions("partitions"));
      var result = side.admin(args).deleteConsumerGroupOffsets(args.text("group"), partitions);
      return partitions.stream().collect(Collectors.toMap(partition -> partition, result::partitionResult));
    });
    ops.add("sendOffsets", (side, args) -> {
      @SuppressWarnings("removal")
      var group = new ConsumerGroupMetadata(args.text("group"));
      side.producer(args).sendOffsetsToTransaction(offsetsOf(args), group);
      return null;
    });
    ops.add("startMember", (side, args) -> {
      side.keep(args.text("client"), new Member(side.properties(args), args));
      return null;
    });
    ops.add("memberState", (side, args) -> side.client(args, Member.class).state());
  }

  /** By client id. Which partitions a member gets is the assignor's choice, so only their number is shown. */
  private static Map<String, Object> membersOf(Collection<MemberDescription> members) {
    return members.stream().collect(Collectors.toMap(MemberDescription::clientId, member -> Json.of(
        "instance", member.groupInstanceId(), "host", member.host(), "isUpgraded", member.upgraded(),
        "partitions", member.assignment().topicPartitions().size(),
        "target", member.targetAssignment().map(target -> target.topicPartitions().size()))));
  }

  private static Map<TopicPartition, OffsetAndMetadata> offsetsOf(Args args) {
    return args.objects("offsets").stream().collect(Collectors.toMap(one -> one.partition("partition"), one -> new OffsetAndMetadata(
        one.number("offset"), Optional.ofNullable(one.has("epoch") ? one.integer("epoch") : null), one.text("metadata", ""))));
  }

  private static Map<TopicPartition, Object> shown(Map<TopicPartition, OffsetAndMetadata> offsets) {
    var shown = new HashMap<TopicPartition, Object>();
    offsets.forEach((partition, one) ->
        shown.put(partition, one == null ? null : Json.of("offset", one.offset(), "epoch", one.leaderEpoch(), "metadata", one.metadata())));
    return shown;
  }

  /** A subscribed consumer that polls on its own thread until it is closed or fails. */
  private static final class Member implements AutoCloseable {
    private final Thread thread;
    private final Set<String> values = new ConcurrentSkipListSet<>();
    private volatile Set<TopicPartition> assignment = Set.of();
    private volatile RuntimeException failure;
    private volatile boolean isClosed;

    Member(Map<String, Object> properties, Args args) {
      thread = new Thread(() -> {
        try (var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
          if (args.has("pattern")) consumer.subscribe(Pattern.compile(args.text("pattern")));
          else if (args.has("serverPattern")) consumer.subscribe(new SubscriptionPattern(args.text("serverPattern")));
          else consumer.subscribe(args.texts("topics"));
          while (!isClosed) {
            for (var record : consumer.poll(Duration.ofMillis(100))) values.add(new String(record.value()));
            assignment = Set.copyOf(consumer.assignment());
          }
        } catch (RuntimeException error) {
          failure = error;
        }
      });
      thread.start();
    }

    Object state() {
      if (failure != null) throw failure;
      return Json.of("partitions", assignment, "values", values);
    }

    @Override
    public void close() throws InterruptedException {
      isClosed = true;
      thread.join();
    }
  }
}
