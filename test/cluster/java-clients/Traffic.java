// SPDX-License-Identifier: Apache-2.0
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;

/**
 * Streams of numbered messages, whose bodies are "STREAM NUMBER". Prints "received BODY" or "redelivered BODY" for each delivery.
 * When standard input ends, each producer prints "acknowledged STREAM COUNT" and stops, while the consumers continue.
 */
final class Traffic {
  interface Sender {
    /** Sends the bodies in order, and returns once the broker has acknowledged them all. */
    void send(List<String> bodies) throws Exception;
  }

  private static final int BATCH_SIZE = 5;
  private static final int BACKLOG_MAX = 4 * BATCH_SIZE;
  private static final long PAUSE_MS = 50;

  private static final CountDownLatch stop = new CountDownLatch(1);
  private static final Map<String, Integer> newestReceived = new ConcurrentHashMap<>();

  /** Starts the stream's producer, which repeats a batch until it is acknowledged. */
  static void produce(String stream, Sender sender) {
    start(() -> {
      int count = 0;
      while (!stop.await(PAUSE_MS, TimeUnit.MILLISECONDS)) {
        if (count - newestReceived.getOrDefault(stream, 0) > BACKLOG_MAX) continue;
        List<String> bodies = IntStream.range(count, count + BATCH_SIZE).mapToObj(number -> stream + " " + number).toList();
        while (!succeeds(() -> sender.send(bodies))) Thread.sleep(PAUSE_MS);
        count += BATCH_SIZE;
      }
      System.out.println("acknowledged " + stream + " " + count);
    });
  }

  static void received(String body) {
    received(body, false);
  }

  static void received(String body, boolean isRedelivered) {
    System.out.println((isRedelivered ? "redelivered " : "received ") + body);
    String[] words = body.split(" ");
    newestReceived.merge(words[0], Integer.parseInt(words[1]), Math::max);
  }

  /** Runs the step forever, with a pause after each failure. */
  static void repeat(Step step) {
    start(() -> {
      while (true) if (!succeeds(step)) Thread.sleep(PAUSE_MS);
    });
  }

  /** Never returns: the test kills the process. */
  static void run() throws Exception {
    System.in.readAllBytes();
    stop.countDown();
    Thread.currentThread().join();
  }

  interface Step {
    void run() throws Exception;
  }

  private static boolean succeeds(Step step) {
    try {
      step.run();
      return true;
    } catch (Exception failure) {
      System.err.println("retrying after " + failure);
      return false;
    }
  }

  private static void start(Step task) {
    new Thread(() -> {
      if (!succeeds(task)) System.exit(1);
    }).start();
  }
}
