// SPDX-License-Identifier: Apache-2.0
import java.util.HashMap;
import java.util.Map;

/** The operations by name. Each class named {@code *Operations} adds its own in {@code static void register(Operations)}. */
final class Operations {
  interface Operation {
    /** Returns anything that {@link Json#normalize} takes. */
    Object run(Side side, Args args) throws Exception;
  }

  interface Action {
    void run(Side side, Args args) throws Exception;
  }

  private final Map<String, Operation> byName = new HashMap<>();

  void add(String name, Operation operation) {
    if (byName.putIfAbsent(name, operation) != null) throw new DriverError("two operations are named " + name);
  }

  /** Adds an operation whose result is null. */
  void addAction(String name, Action action) {
    add(name, (side, args) -> {
      action.run(side, args);
      return null;
    });
  }

  Operation get(String name) {
    if (!byName.containsKey(name)) throw new DriverError("no operation is named " + name);
    return byName.get(name);
  }
}
