// SPDX-License-Identifier: Apache-2.0
// A Spring Boot application that declares its output topic and doubles each number. Its transactions come from the configuration.
import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaAdmin.NewTopics;
import org.springframework.kafka.core.KafkaTemplate;

@EnableAutoConfiguration
public class SpringDoubler {
  private final KafkaTemplate<String, String> template;

  public SpringDoubler(KafkaTemplate<String, String> template) {
    this.template = template;
  }

  public static void main(String[] args) {
    SpringApplication.run(SpringDoubler.class, args);
  }

  @Bean
  public static NewTopics topics() {
    return new NewTopics(TopicBuilder.name("doubles").partitions(3).replicas(3).build());
  }

  @KafkaListener(id = "doubling", topics = "numbers", batch = "true", concurrency = "2")
  public void onNumbers(List<ConsumerRecord<String, String>> records) {
    for (var record : records) template.send("doubles", record.key(), String.valueOf(2 * Long.parseLong(record.value())));
  }
}
