// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.JsonNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/**
 * Runs operations on two brokers through the Java client. Each line of the input is a request, {@code {"id", "side", "op", "args"}},
 * which runs on its own thread and is answered by a line {@code {"id", "result", "message"}}.
 *
 * <p>Arguments: the bootstrap addresses of Apache Kafka and RobustMQ, then the classes that register operations.
 */
public final class Driver {
  public static void main(String[] arguments) throws Exception {
    Map<String, Side> sides = Map.of("kafka", new Side("kafka", arguments[0]), "robustmq", new Side("robustmq", arguments[1]));
    Operations operations = new Operations();
    for (int at = 2; at < arguments.length; at++)
      Class.forName(arguments[at]).getDeclaredMethod("register", Operations.class).invoke(null, operations);

    ExecutorService threads = Executors.newCachedThreadPool();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      JsonNode request = Json.MAPPER.readTree(line);
      threads.execute(() -> System.out.println(answer(operations, sides.get(request.get("side").asText()), request)));
    }
    System.exit(0);
  }

  private static JsonNode answer(Operations operations, Side side, JsonNode request) {
    Map<String, Object> answer = new HashMap<>(Map.of("id", request.get("id")));
    try {
      answer.put("result", Json.normalize(operations.get(request.get("op").asText()).run(side, new Args(request.get("args")))));
    } catch (Throwable failure) {
      answer.put("result", failure);
      answer.put("message", Json.unwrap(failure).getMessage());
    }
    return Json.normalize(answer);
  }
}
