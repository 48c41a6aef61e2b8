// SPDX-License-Identifier: Apache-2.0
// The applications around a mirror. Each line of input is a command, whose answer is one line of output.
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

public class MirrorClients {
  private static final Random RANDOM = new Random(1);
  private static final Map<String, KafkaConsumer<byte[], byte[]>> MEMBERS = new HashMap<>();

  public static void main(String[] args) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = input.readLine()) != null; ) {
      try {
        System.out.println(run(line.split(" ")));
      } catch (Exception error) {
        System.out.println("failed: " + error);
      }
    }
  }

  /** The words are the bootstrap address, the command, a topic or group, and the command's own. */
  private static Object run(String[] words) throws Exception {
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", words[0]));
    var name = words[2];
    switch (words[1]) {
      case "produce":
        return produce(config, name, Integer.parseInt(words[3]), Integer.parseInt(words[4]), words[5]);
      case "transact":
        return transact(config, name, Integer.parseInt(words[3]));
      case "consume":
        return consume(config, name, words[3], words[4], Integer.parseInt(words[5]));
      case "join":
        var member = subscribe(config, name, words[3], words[4]);
        while (member.assignment().isEmpty()) member.poll(Duration.ofMillis(100));
        return "";
      case "leave":
        MEMBERS.remove(name).close();
        return "";
      default:
        try (var admin = Admin.create(config)) {
          administer(admin, words[1], name, Arrays.copyOfRange(words, 3, words.length));
          return "";
        }
    }
  }

  private static void administer(Admin admin, String command, String name, String[] rest) throws Exception {
    var configs = new HashMap<String, String>();
    for (var word : rest) if (word.contains("=")) configs.put(word.split("=")[0], word.split("=")[1]);
    var result =
        switch (command) {
          case "create" -> admin.createTopics(List.of(new NewTopic(name, Optional.of(Integer.parseInt(rest[0])), Optional.empty()).configs(configs))).all();
          case "configure" -> {
            var changes = configs.entrySet().stream().map(each -> new AlterConfigOp(new ConfigEntry(each.getKey(), each.getValue()), AlterConfigOp.OpType.SET));
            yield admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, name), changes.toList())).all();
          }
          case "delete-before" -> admin.deleteRecords(Map.of(new TopicPartition(name, 0), RecordsToDelete.beforeOffset(Long.parseLong(rest[0])))).all();
          case "share-from" -> admin.alterShareGroupOffsets(name, Map.of(new TopicPartition(rest[0], 0), Long.parseLong(rest[1]))).all();
          case "allow" -> {
            var resource = new ResourcePattern(ResourceType.fromString(rest[0]), name, PatternType.LITERAL);
            var entry = new AccessControlEntry("User:mirror", "*", AclOperation.fromString(rest[1]), AclPermissionType.ALLOW);
            yield admin.createAcls(List.of(new AclBinding(resource, entry))).all();
          }
          default -> throw new IllegalArgumentException(command);
        };
    result.get();
  }

  /** Produces idempotently to each partition in turn, with 1,000 distinct keys. Returns the offset of the first record. */
  private static long produce(Map<String, Object> config, String topic, int count, int valueBytes, String codec) throws Exception {
    config.putAll(Map.of("compression.type", codec, "batch.size", 65_536));
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new ByteArraySerializer())) {
      int partitions = producer.partitionsFor(topic).size();
      var sent = new ArrayList<Future<RecordMetadata>>();
      for (int at = 0; at < count; at++) {
        var value = new byte[valueBytes];
        RANDOM.nextBytes(value);
        var record = new ProducerRecord<>(topic, at % partitions, "key" + at % 1000, at % 997 == 996 ? null : value);
        record.headers().add("codec", codec.getBytes(UTF_8));
        sent.add(producer.send(record));
      }
      for (var each : sent) each.get();
      return sent.get(0).get().offset();
    }
  }

  /** Two producers overlap their transactions of ten records. The second aborts, so the log ends with aborted records. */
  private static String transact(Map<String, Object> config, String topic, int rounds) {
    var producers = new ArrayList<KafkaProducer<String, String>>();
    for (var id : List.of("committing", "aborting")) {
      config.put("transactional.id", id);
      var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
      producer.initTransactions();
      producers.add(producer);
    }
    for (int round = 0; round < rounds; round++) {
      producers.forEach(KafkaProducer::beginTransaction);
      for (int at = 0; at < 20; at++) {
        producers.get(at / 5 % 2).send(new ProducerRecord<>(topic, round + "-" + at));
        if (at % 5 == 4) producers.get(at / 5 % 2).flush();
      }
      producers.get(0).commitTransaction();
      producers.get(1).abortTransaction();
    }
    producers.forEach(KafkaProducer::close);
    return "";
  }

  /** The consumer stays in the group until `leave`. */
  private static KafkaConsumer<byte[], byte[]> subscribe(Map<String, Object> config, String group, String protocol, String topic) {
    config.putAll(Map.of("group.id", group, "group.protocol", protocol, "auto.offset.reset", "earliest", "enable.auto.commit", false, "max.poll.records", 1));
    var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    MEMBERS.put(group, consumer);
    consumer.subscribe(List.of(topic));
    return consumer;
  }

  /** Reads and commits `count` records. Returns their offsets. */
  private static List<Long> consume(Map<String, Object> config, String group, String protocol, String topic, int count) {
    var consumer = subscribe(config, group, protocol, topic);
    var offsets = new ArrayList<Long>();
    while (offsets.size() < count) for (var record : consumer.poll(Duration.ofSeconds(1))) offsets.add(record.offset());
    consumer.commitSync();
    return offsets;
  }
}
