// SPDX-License-Identifier: Apache-2.0
// Produces the lines of standard input to a topic, and consumes them in one group of each protocol. The clients keep their defaults.
// Prints `WHO <tab> KEY <tab> VALUE@PARTITION:OFFSET` for each acknowledged or consumed record. Arguments: BOOTSTRAP PARTITIONS [STORAGE].
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class DefaultClients {
  private static final String TOPIC = "numbers";

  public static void main(String[] args) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
    String bootstrap = args[0];
    Map<String, Object> defaults = Map.of("bootstrap.servers", bootstrap);
    try (var admin = Admin.create(defaults)) {
      var topic = new NewTopic(TOPIC, Optional.of(Integer.valueOf(args[1])), Optional.empty());
      admin.createTopics(List.of(args.length > 2 ? topic.configs(Map.of("robustmq.storage", args[2])) : topic)).all().get();
    }

    var positioned = new CountDownLatch(2);
    new Thread(() -> consume(Map.of("bootstrap.servers", bootstrap, "group.id", "classic"), positioned)).start();
    new Thread(() -> consume(Map.of("bootstrap.servers", bootstrap, "group.id", "consumer", "group.protocol", "consumer"), positioned)).start();
    positioned.await();

    try (var producer = new KafkaProducer<>(defaults, new StringSerializer(), new StringSerializer())) {
      new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split("\t")).forEach(fields ->
          producer.send(new ProducerRecord<>(TOPIC, fields[0], fields[1]), (stored, error) -> {
            if (error != null) fail(error);
            print("producer", fields[0], fields[1], stored.partition(), stored.offset());
          }));
    }
  }

  /** A new group starts at the end by default, so the producer waits until the consumer has its positions. */
  private static void consume(Map<String, Object> config, CountDownLatch positioned) {
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(TOPIC));
      while (consumer.assignment().isEmpty()) consumer.poll(Duration.ofMillis(100));
      consumer.assignment().forEach(consumer::position);
      positioned.countDown();
      while (true) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
          print(config.get("group.id"), record.key(), record.value(), record.partition(), record.offset());
        }
      }
    }
  }

  private static void print(Object who, String key, String value, int partition, long offset) {
    System.out.println(who + "\t" + key + "\t" + value + "@" + partition + ":" + offset);
  }

  private static void fail(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }
}
