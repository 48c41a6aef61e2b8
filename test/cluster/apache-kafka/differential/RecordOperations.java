// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.ListOffsetsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.Record;
import org.apache.kafka.common.record.internal.RecordBatch;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Producing, fetching, and the offsets of partitions. */
final class RecordOperations {
  private static final long STARTED_MS = System.currentTimeMillis();
  private static final Duration READ_TIMEOUT = Duration.ofSeconds(20);

  static void register(Operations ops) {
    ops.add("send", RecordOperations::send);
    ops.add("read", RecordOperations::read);
    ops.add("fetch", RecordOperations::fetch);
    ops.add("listOffsets", RecordOperations::listOffsets);
    ops.add("deleteRecords", (side, args) -> {
      TopicPartition partition = args.partition("partition");
      return side.admin(args).deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(args.number("before"))))
          .lowWatermarks().get(partition).get().lowWatermark();
    });
  }

  /** A time that a clock gave during this run differs between the sides. */
  static Object timeOf(long timeMs) {
    return timeMs >= STARTED_MS && timeMs <= System.currentTimeMillis() ? "now" : timeMs;
  }

  private static Object send(Side side, Args args) {
    KafkaProducer<byte[], byte[]> producer = side.producer(args);
    List<Future<RecordMetadata>> sent = args.objects("records").stream().map(record -> producer.send(recordOf(record))).toList();
    producer.flush();
    List<Object> outcomes = new ArrayList<>();
    for (Future<RecordMetadata> future : sent) {
      try {
        RecordMetadata stored = future.get();
        outcomes.add(Json.of("partition", stored.partition(), "offset", stored.offset(), "timestamp", timeOf(stored.timestamp())));
      } catch (Exception failure) {
        outcomes.add(failure);
      }
    }
    return outcomes;
  }

  private static ProducerRecord<byte[], byte[]> recordOf(Args record) {
    return new ProducerRecord<>(
        record.text("topic"),
        record.has("partition") ? record.integer("partition") : null,
        record.has("timestamp") ? record.number("timestamp") : null,
        bytesOf(record.node().path("key")),
        bytesOf(record.node().path("value")),
        record.<Header>list("headers", header -> new RecordHeader(header.get(0).asText(), bytesOf(header.get(1)))));
  }

  /** A string stands for its UTF-8 encoding, and a number for that many incompressible bytes. */
  private static byte[] bytesOf(JsonNode json) {
    if (!json.isNumber()) return json.isTextual() ? json.asText().getBytes(StandardCharsets.UTF_8) : null;
    byte[] bytes = new byte[json.asInt()];
    new Random(bytes.length).nextBytes(bytes);
    return bytes;
  }

  /** A new consumer without a group reads a partition to its end. */
  private static Object read(Side side, Args args) {
    TopicPartition partition = args.partition("partition");
    Map<String, Object> properties = side.properties(args);
    properties.putIfAbsent("fetch.max.wait.ms", 10);
    properties.putIfAbsent("allow.auto.create.topics", false);
    properties.putIfAbsent("enable.metrics.push", false);
    try (var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.assign(List.of(partition));
      long end = consumer.endOffsets(List.of(partition), READ_TIMEOUT).get(partition);
      if (args.has("from")) consumer.seek(partition, args.number("from"));
      else consumer.seekToBeginning(List.of(partition));
      List<Object> records = new ArrayList<>();
      for (long deadline = System.nanoTime() + READ_TIMEOUT.toNanos(); consumer.position(partition) != end; ) {
        if (System.nanoTime() > deadline) return Json.of("records", records, "stuckAt", consumer.position(partition), "end", end);
        consumer.poll(Duration.ofMillis(20)).forEach(record -> records.add(describe(record)));
      }
      return Json.of("records", records, "end", end);
    }
  }

  private static Object describe(ConsumerRecord<byte[], byte[]> record) {
    List<?> headers = Arrays.stream(record.headers().toArray()).map(header -> Arrays.asList(header.key(), header.value())).toList();
    return Json.of(
        "offset", record.offset(), "key", record.key(), "value", record.value(), "headers", headers,
        "timestamp", timeOf(record.timestamp()), "timestampType", record.timestampType(), "leaderEpoch", record.leaderEpoch());
  }

  /** A raw Fetch request, whose response has the decoded batches in place of the bytes. */
  private static Object fetch(Side side, Args args) throws Exception {
    FetchResponseData response = (FetchResponseData) RawRequests.exchange(side, args).data();
    JsonNode json = RawRequests.toJson(response, args.integer("version"));
    for (int topic = 0; topic < response.responses().size(); topic++) {
      List<FetchResponseData.PartitionData> partitions = response.responses().get(topic).partitions();
      for (int at = 0; at < partitions.size(); at++) {
        List<Object> batches = new ArrayList<>();
        for (RecordBatch batch : ((MemoryRecords) FetchResponse.recordsOrFail(partitions.get(at))).batches()) batches.add(describe(batch));
        ((ObjectNode) json.get("responses").get(topic).get("partitions").get(at)).set("records", Json.normalize(batches));
      }
    }
    return json;
  }

  private static Object describe(RecordBatch batch) {
    batch.ensureValid();
    List<Long> offsets = new ArrayList<>();
    for (Record record : batch) offsets.add(record.offset());
    return Json.of(
        "baseOffset", batch.baseOffset(), "lastOffset", batch.lastOffset(), "offsets", offsets, "codec", batch.compressionType(),
        "maxTimestamp", timeOf(batch.maxTimestamp()), "timestampType", batch.timestampType(), "leaderEpoch", batch.partitionLeaderEpoch(),
        "producerEpoch", batch.producerEpoch(), "baseSequence", batch.baseSequence(),
        "isTransactional", batch.isTransactional(), "isControl", batch.isControlBatch());
  }

  /** {@code spec} is a timestamp, or the name of a special one. */
  private static Object listOffsets(Side side, Args args) {
    OffsetSpec spec = switch (args.text("spec")) {
      case "earliest" -> OffsetSpec.earliest();
      case "latest" -> OffsetSpec.latest();
      case "maxTimestamp" -> OffsetSpec.maxTimestamp();
      case "earliestLocal" -> OffsetSpec.earliestLocal();
      case "latestTiered" -> OffsetSpec.latestTiered();
      default -> OffsetSpec.forTimestamp(Long.parseLong(args.text("spec")));
    };
    Map<TopicPartition, OffsetSpec> specs = new HashMap<>();
    for (TopicPartition partition : args.partitions("partitions")) specs.put(partition, spec);
    ListOffsetsOptions options = new ListOffsetsOptions(IsolationLevel.valueOf(args.text("isolation", "read_uncommitted").toUpperCase()));
    var result = side.admin(args).listOffsets(specs, options);
    Map<TopicPartition, Object> offsets = new HashMap<>();
    for (TopicPartition partition : specs.keySet())
      offsets.put(partition, result.partitionResult(partition)
          .thenApply(found -> Json.of("offset", found.offset(), "timestamp", timeOf(found.timestamp()), "leaderEpoch", found.leaderEpoch())));
    return offsets;
  }
}
