// SPDX-License-Identifier: Apache-2.0
import static java.nio.charset.StandardCharsets.UTF_8;

import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5PublishResult;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** HiveMQ's client with persistent sessions, which it resumes on the next node. Arguments: addresses, user, password. */
public final class HivemqTraffic {
  private static final long SESSION_EXPIRY_SECONDS = 3600;

  public static void main(String[] args) throws Exception {
    for (MqttQos qos : List.of(MqttQos.AT_LEAST_ONCE, MqttQos.EXACTLY_ONCE)) {
      String stream = "qos" + qos.getCode();
      String topic = "hivemq/" + stream;
      Mqtt5AsyncClient subscriber = connect(stream + "-subscriber", qos.getCode(), args);
      subscriber.publishes(MqttGlobalPublishFilter.ALL, message -> Traffic.received(new String(message.getPayloadAsBytes(), UTF_8)));
      subscriber.subscribeWith().topicFilter(topic).qos(qos).send().join();

      Mqtt5AsyncClient publisher = connect(stream + "-publisher", qos.getCode() + 1, args);
      Traffic.produce(stream, bodies -> {
        List<CompletableFuture<Mqtt5PublishResult>> results =
            bodies.stream().map(body -> publisher.publishWith().topic(topic).qos(qos).payload(body.getBytes(UTF_8)).send()).toList();
        for (CompletableFuture<Mqtt5PublishResult> result : results) {
          if (result.join().getError().isPresent()) throw new IllegalStateException(result.join().getError().get());
        }
      });
    }
    Traffic.run();
  }

  private static Mqtt5AsyncClient connect(String clientId, int firstNode, String[] args) {
    List<Integer> ports = Arrays.stream(args[0].split(",")).map(address -> Integer.valueOf(address.split(":")[1])).toList();
    Mqtt5AsyncClient client = MqttClient.builder()
        .useMqttVersion5()
        .identifier(clientId)
        .serverHost("127.0.0.1")
        .serverPort(ports.get(firstNode % ports.size()))
        .simpleAuth().username(args[1]).password(args[2].getBytes(UTF_8)).applySimpleAuth()
        .automaticReconnectWithDefaultConfig()
        .addDisconnectedListener(context -> {
          System.err.println(clientId + " was disconnected: " + context.getCause());
          int failed = ports.indexOf(context.getReconnector().getTransportConfig().getServerAddress().getPort());
          context.getReconnector().transportConfig().serverPort(ports.get((failed + 1) % ports.size())).applyTransportConfig();
        })
        .buildAsync();
    client.connectWith().cleanStart(false).sessionExpiryInterval(SESSION_EXPIRY_SECONDS).send().join();
    return client;
  }
}
