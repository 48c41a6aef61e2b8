// SPDX-License-Identifier: Apache-2.0
import static java.nio.charset.StandardCharsets.UTF_8;

import com.rabbitmq.client.Address;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.MessageProperties;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** RabbitMQ's client with its automatic recovery, publisher confirms and manual acknowledgements. Arguments: addresses, user, password. */
public final class RabbitmqTraffic {
  private static final long CONFIRM_TIMEOUT_MS = 30_000;

  public static void main(String[] args) throws Exception {
    ConnectionFactory factory = new ConnectionFactory();
    factory.setUsername(args[1]);
    factory.setPassword(args[2]);
    List<Address> addresses = Arrays.asList(Address.parseAddresses(args[0]));

    for (String type : List.of("classic", "quorum")) {
      Channel consumer = factory.newConnection(addresses).createChannel();
      consumer.exchangeDeclare("rabbitmq", "direct", true);
      consumer.queueDeclare(type, true, false, false, Map.of("x-queue-type", type, "x-single-active-consumer", type.equals("quorum")));
      consumer.queueBind(type, "rabbitmq", type);
      consumer.basicQos(10);
      consumer.basicConsume(type, false, (tag, delivery) -> {
        Traffic.received(new String(delivery.getBody(), UTF_8), delivery.getEnvelope().isRedeliver());
        consumer.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
      }, tag -> System.err.println("the broker cancelled " + tag));

      Connection connection = factory.newConnection(addresses);
      Channel producer = connection.createChannel();
      producer.confirmSelect();
      Traffic.produce(type, bodies -> {
        for (String body : bodies) producer.basicPublish("rabbitmq", type, MessageProperties.PERSISTENT_BASIC, body.getBytes(UTF_8));
        if (!producer.waitForConfirms(CONFIRM_TIMEOUT_MS)) throw new IllegalStateException("a message was nacked");
      });
    }
    Traffic.run();
  }
}
