// SPDX-License-Identifier: Apache-2.0
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;

/** One of the two brokers, with the clients that scripts have opened on it. */
final class Side {
  final String name;
  final String bootstrap;
  private final Map<String, AutoCloseable> clients = new ConcurrentHashMap<>();

  Side(String name, String bootstrap) {
    this.name = name;
    this.bootstrap = bootstrap;
  }

  /** The configuration of a new client. */
  Map<String, Object> properties(Args args) {
    Map<String, Object> properties = new HashMap<>();
    properties.put("bootstrap.servers", bootstrap);
    properties.put("client.id", args.text("client", "differential"));
    properties.putAll(args.textMap("properties"));
    return properties;
  }

  void keep(String client, AutoCloseable instance) {
    if (clients.putIfAbsent(client, instance) != null) throw new DriverError("a client named " + client + " is open");
  }

  /** A producer does not wait for its unsent records. */
  void close(String client) throws Exception {
    AutoCloseable instance = find(client, AutoCloseable.class);
    clients.remove(client);
    if (instance instanceof KafkaProducer<?, ?> producer) producer.close(Duration.ZERO);
    else instance.close();
  }

  Set<String> clientNames() {
    return Set.copyOf(clients.keySet());
  }

  <T> T client(Args args, Class<T> type) {
    return find(args.text("client"), type);
  }

  Admin admin(Args args) {
    return find(args.text("client", "admin"), Admin.class);
  }

  @SuppressWarnings("unchecked")
  KafkaProducer<byte[], byte[]> producer(Args args) {
    return client(args, KafkaProducer.class);
  }

  @SuppressWarnings("unchecked")
  KafkaConsumer<byte[], byte[]> consumer(Args args) {
    return client(args, KafkaConsumer.class);
  }

  /** Sends one request on a new connection, in the version of the arguments or else the latest that the builder allows. */
  AbstractResponse exchange(Args args, AbstractRequest.Builder<?> builder) throws IOException {
    short version = (short) args.integer("version", builder.latestAllowedVersion());
    return RawRequests.exchange(bootstrap, builder.build(version).data(), version);
  }

  private <T> T find(String client, Class<T> type) {
    if (!type.isInstance(clients.get(client))) throw new DriverError("no " + type.getSimpleName() + " is named " + client);
    return type.cast(clients.get(client));
  }
}
