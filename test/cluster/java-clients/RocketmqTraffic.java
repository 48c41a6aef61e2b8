// SPDX-License-Identifier: Apache-2.0
import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * RocketMQ's gRPC client over TLS, its default: FIFO messages for a push and a simple consumer, and transactional messages.
 * Arguments: addresses, access key, secret.
 */
public final class RocketmqTraffic {
  private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
  private static final Duration INVISIBLE_DURATION = Duration.ofSeconds(10);

  public static void main(String[] args) throws Exception {
    ClientConfiguration configuration = ClientConfiguration.newBuilder()
        .setEndpoints(args[0].replace(',', ';'))
        .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2]))
        .build();

    PROVIDER.newPushConsumerBuilder()
        .setClientConfiguration(configuration)
        .setConsumerGroup("push")
        .setSubscriptionExpressions(Map.of("push", FilterExpression.SUB_ALL, "transactional", new FilterExpression("paid")))
        .setMessageListener(message -> {
          received(message);
          return ConsumeResult.SUCCESS;
        })
        .build();

    SimpleConsumer consumer = PROVIDER.newSimpleConsumerBuilder()
        .setClientConfiguration(configuration)
        .setConsumerGroup("simple")
        .setSubscriptionExpressions(Map.of("simple", FilterExpression.SUB_ALL))
        .setAwaitDuration(Duration.ofSeconds(5))
        .build();
    Traffic.repeat(() -> {
      for (MessageView message : consumer.receive(16, INVISIBLE_DURATION)) {
        received(message);
        consumer.ack(message);
      }
    });

    Producer producer = PROVIDER.newProducerBuilder()
        .setClientConfiguration(configuration)
        .setTopics("push", "simple", "transactional")
        .setTransactionChecker(message -> TransactionResolution.COMMIT)
        .build();
    for (String topic : new String[] {"push", "simple"}) {
      Traffic.produce(topic, bodies -> {
        for (String body : bodies) producer.send(message(topic, body).setMessageGroup("customer").build());
      });
    }
    Traffic.produce("transactional", bodies -> {
      for (String body : bodies) {
        Transaction transaction = producer.beginTransaction();
        producer.send(message("transactional", body).build(), transaction);
        transaction.commit();
      }
    });
    Traffic.run();
  }

  private static MessageBuilder message(String topic, String body) {
    return PROVIDER.newMessageBuilder().setTopic(topic).setTag("paid").setKeys(body).setBody(body.getBytes(UTF_8));
  }

  private static void received(MessageView message) {
    Traffic.received(UTF_8.decode(message.getBody()).toString());
  }
}
