// SPDX-License-Identifier: Apache-2.0
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.rabbit.annotation.EnableRabbit;
import org.springframework.amqp.rabbit.annotation.Exchange;
import org.springframework.amqp.rabbit.annotation.Queue;
import org.springframework.amqp.rabbit.annotation.QueueBinding;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.amqp.rabbit.config.SimpleRabbitListenerContainerFactory;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.CorrelationData;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.support.AmqpHeaders;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.messaging.handler.annotation.Header;

/** An annotated listener, and templates with correlated confirms and with transactions. Arguments: addresses, user, password. */
@EnableRabbit
public class SpringAmqpTraffic {
  private static final String EXCHANGE = "spring";
  private static final long CONFIRM_TIMEOUT_SECONDS = 30;

  @RabbitListener(bindings = @QueueBinding(value = @Queue("spring"), exchange = @Exchange(name = EXCHANGE, type = "topic"), key = "orders.*"))
  public void listen(String body, @Header(AmqpHeaders.REDELIVERED) boolean isRedelivered) {
    Traffic.received(body, isRedelivered);
  }

  public static void main(String[] args) throws Exception {
    CachingConnectionFactory listening = connect(args);
    SimpleRabbitListenerContainerFactory containers = new SimpleRabbitListenerContainerFactory();
    containers.setConnectionFactory(listening);
    AnnotationConfigApplicationContext context = new AnnotationConfigApplicationContext();
    context.registerBean(RabbitAdmin.class, () -> new RabbitAdmin(listening));
    context.registerBean("rabbitListenerContainerFactory", SimpleRabbitListenerContainerFactory.class, () -> containers);
    context.register(SpringAmqpTraffic.class);
    context.refresh();

    CachingConnectionFactory confirming = connect(args);
    confirming.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.CORRELATED);
    RabbitTemplate confirmed = new RabbitTemplate(confirming);
    // Only one channel keeps messages in order, so `invoke` holds it for the whole batch.
    Traffic.produce("confirmed", bodies -> {
      List<CorrelationData> sent = new ArrayList<>();
      confirmed.invoke(operations -> {
        for (String body : bodies) {
          CorrelationData correlation = new CorrelationData();
          operations.convertAndSend(EXCHANGE, "orders.confirmed", body, correlation);
          sent.add(correlation);
        }
        return null;
      });
      for (CorrelationData correlation : sent) {
        CorrelationData.Confirm confirm = correlation.getFuture().get(CONFIRM_TIMEOUT_SECONDS, TimeUnit.SECONDS);
        if (!confirm.ack()) throw new IllegalStateException("a message was nacked: " + confirm.reason());
      }
    });

    RabbitTemplate transacted = new RabbitTemplate(connect(args));
    transacted.setChannelTransacted(true);
    Traffic.produce("transacted", bodies -> bodies.forEach(body -> transacted.convertAndSend(EXCHANGE, "orders.transacted", body)));
    Traffic.run();
  }

  private static CachingConnectionFactory connect(String[] args) {
    CachingConnectionFactory factory = new CachingConnectionFactory();
    factory.setAddresses(args[0]);
    factory.setUsername(args[1]);
    factory.setPassword(args[2]);
    return factory;
  }
}
