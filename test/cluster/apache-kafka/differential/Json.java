// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.TextNode;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collection;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.stream.Stream;
import org.apache.kafka.common.KafkaException;

/** Converts results to JSON that is equal whenever the results are. */
final class Json {
  static final ObjectMapper MAPPER = new ObjectMapper();
  private static final int SHOWN_BYTES_MAX = 100;

  /** A map of alternating keys and values, which may be null. */
  static Map<String, Object> of(Object... keysAndValues) {
    Map<String, Object> map = new LinkedHashMap<>();
    for (int at = 0; at < keysAndValues.length; at += 2) map.put((String) keysAndValues[at], keysAndValues[at + 1]);
    return map;
  }

  /** Sorts maps and sets, awaits futures, and reduces an exception to the name of its class. */
  static JsonNode normalize(Object value) {
    if (value == null) return MAPPER.nullNode();
    if (value instanceof JsonNode node) return node;
    if (value instanceof Number || value instanceof Boolean) return MAPPER.valueToTree(value);
    if (value instanceof Optional<?> optional) return normalize(optional.orElse(null));
    if (value instanceof OptionalInt optional) return normalize(optional.isPresent() ? optional.getAsInt() : null);
    if (value instanceof OptionalLong optional) return normalize(optional.isPresent() ? optional.getAsLong() : null);
    if (value instanceof Throwable failure) return normalize(of("error", unwrap(failure).getClass().getSimpleName()));
    if (value instanceof Future<?> future) return normalize(outcomeOf(future));
    if (value instanceof byte[] bytes) return new TextNode(textOf(bytes));
    if (value instanceof Map<?, ?> map) {
      Map<String, JsonNode> sorted = new TreeMap<>();
      map.forEach((key, item) -> sorted.put(String.valueOf(key), normalize(item)));
      return MAPPER.createObjectNode().setAll(sorted);
    }
    if (value instanceof Collection<?> collection) {
      Stream<JsonNode> items = collection.stream().map(Json::normalize);
      if (value instanceof Set) items = items.sorted(Comparator.comparing(JsonNode::toString));
      return MAPPER.createArrayNode().addAll(items.toList());
    }
    return new TextNode(value.toString());
  }

  /** Skips the exceptions that only wrap another. */
  static Throwable unwrap(Throwable failure) {
    boolean wraps = failure instanceof ExecutionException || failure instanceof CompletionException || failure.getClass() == KafkaException.class;
    return wraps && failure.getCause() != null ? unwrap(failure.getCause()) : failure;
  }

  private static Object outcomeOf(Future<?> future) {
    try {
      return future.get();
    } catch (ExecutionException | InterruptedException failure) {
      return failure;
    }
  }

  private static String textOf(byte[] bytes) {
    if (bytes.length <= SHOWN_BYTES_MAX) return new String(bytes, StandardCharsets.UTF_8);
    return bytes.length + " bytes with the hash " + Arrays.hashCode(bytes);
  }
}
