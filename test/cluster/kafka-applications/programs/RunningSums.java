// SPDX-License-Identifier: Apache-2.0
// A Kafka Streams application. Splits each key by the tens digit's parity, which repartitions, and emits `VALUE,SUM` for each record.
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;

public class RunningSums {
  public static void main(String[] args) {
    var builder = new StreamsBuilder();
    builder.<String, String>stream("numbers")
        .groupBy((key, value) -> key + "-" + Long.parseLong(value) / 10 % 2)
        .aggregate(() -> "0,0", (key, value, last) -> value + "," + (Long.parseLong(last.split(",")[1]) + Long.parseLong(value)),
            Materialized.as("sums"))
        .toStream()
        .to("sums");

    var streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
        "bootstrap.servers", args[0],
        "state.dir", args[1],
        "application.id", "summing",
        "processing.guarantee", "exactly_once_v2",
        "num.stream.threads", 2,
        // Without the cache, every update is emitted.
        "statestore.cache.max.bytes", 0,
        "default.key.serde", Serdes.StringSerde.class,
        "default.value.serde", Serdes.StringSerde.class)));
    streams.start();
  }
}
