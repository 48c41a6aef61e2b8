// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.JsonNode;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.common.TopicPartition;

/** The arguments of an operation. A scalar without a default is required; a missing list or map is empty. */
record Args(JsonNode node) {
  boolean has(String key) {
    return node.hasNonNull(key);
  }

  String text(String key) {
    return required(key).asText();
  }

  String text(String key, String otherwise) {
    return has(key) ? text(key) : otherwise;
  }

  int integer(String key) {
    return required(key).asInt();
  }

  int integer(String key, int otherwise) {
    return has(key) ? integer(key) : otherwise;
  }

  long number(String key) {
    return required(key).asLong();
  }

  long number(String key, long otherwise) {
    return has(key) ? number(key) : otherwise;
  }

  boolean flag(String key) {
    return node.path(key).asBoolean();
  }

  Args object(String key) {
    return new Args(node.path(key));
  }

  List<Args> objects(String key) {
    return list(key, Args::new);
  }

  List<String> texts(String key) {
    return list(key, JsonNode::asText);
  }

  List<String> keys() {
    List<String> keys = new ArrayList<>();
    node.fieldNames().forEachRemaining(keys::add);
    return keys;
  }

  Map<String, String> textMap(String key) {
    Args object = object(key);
    Map<String, String> map = new LinkedHashMap<>();
    for (String name : object.keys()) map.put(name, object.text(name, null));
    return map;
  }

  TopicPartition partition(String key) {
    return toPartition(text(key));
  }

  List<TopicPartition> partitions(String key) {
    return list(key, item -> toPartition(item.asText()));
  }

  /** Parses "topic-0". */
  static TopicPartition toPartition(String text) {
    int dash = text.lastIndexOf('-');
    return new TopicPartition(text.substring(0, dash), Integer.parseInt(text.substring(dash + 1)));
  }

  <T> List<T> list(String key, Function<JsonNode, T> convert) {
    List<T> items = new ArrayList<>();
    for (JsonNode item : node.path(key)) items.add(convert.apply(item));
    return items;
  }

  private JsonNode required(String key) {
    if (!has(key)) throw new DriverError("the argument " + key + " is missing");
    return node.get(key);
  }
}
