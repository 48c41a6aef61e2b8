// SPDX-License-Identifier: Apache-2.0
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Opens and closes named clients, and sends raw requests. */
final class ClientOperations {
  static void register(Operations ops) {
    ops.addAction("open", (side, args) -> side.keep(args.text("client"), open(args.text("kind"), side.properties(args))));
    ops.addAction("close", (side, args) -> side.close(args.text("client")));
    ops.addAction("closeAll", (side, args) -> {
      for (String client : side.clientNames()) if (!client.equals("admin")) side.close(client);
    });
    ops.add("request", (side, args) -> RawRequests.toJson(RawRequests.exchange(side, args).data(), args.integer("version")));
  }

  private static AutoCloseable open(String kind, Map<String, Object> properties) {
    return switch (kind) {
      case "admin" -> Admin.create(properties);
      case "producer" -> new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer());
      case "consumer" -> new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
      case "share" -> new KafkaShareConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
      default -> throw new DriverError("no kind of client is named " + kind);
    };
  }
}
