// SPDX-License-Identifier: Apache-2.0
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.DataInputStream;
import java.io.IOException;
import java.lang.reflect.Method;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.record.internal.BaseRecords;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;

/** Single requests, encoded by the client's message classes. They show error codes that the clients would retry or never provoke. */
final class RawRequests {
  private static final int TIMEOUT_MS = 30_000;
  /** Free text and timing, which are not compared. */
  private static final List<String> OMITTED = List.of("throttleTimeMs", "errorMessage", "batchIndexErrorMessage");

  /** Sends the arguments {@code api}, {@code version} and {@code body}. */
  static AbstractResponse exchange(Side side, Args args) throws Exception {
    return exchange(side.bootstrap, messageOf(args), (short) args.integer("version"));
  }

  static AbstractResponse exchange(String bootstrap, ApiMessage request, short version) throws IOException {
    try (Socket socket = connect(bootstrap)) {
      return exchange(socket, request, version);
    }
  }

  /** Throws EOFException if the broker closes the connection. */
  static AbstractResponse exchange(Socket socket, ApiMessage request, short version) throws IOException {
    RequestHeader header = new RequestHeader(ApiKeys.forId(request.apiKey()), version, "differential", 1);
    ByteBuffer bytes = RequestUtils.serialize(header.data(), header.headerVersion(), request, version);
    socket.getOutputStream().write(ByteBuffer.allocate(4 + bytes.remaining()).putInt(bytes.remaining()).put(bytes).array());
    DataInputStream input = new DataInputStream(socket.getInputStream());
    return AbstractResponse.parseResponse(ByteBuffer.wrap(input.readNBytes(input.readInt())), header);
  }

  /** Connects to the first of the addresses. */
  static Socket connect(String bootstrap) throws IOException {
    String[] address = bootstrap.split("[:,]");
    Socket socket = new Socket(address[0], Integer.parseInt(address[1]));
    socket.setSoTimeout(TIMEOUT_MS);
    return socket;
  }

  /** Fields that the body omits have their defaults; bytes are base64. */
  static ApiMessage messageOf(Args args) throws Exception {
    return (ApiMessage) convert(args.node().path("body"), ApiMessageType.valueOf(args.text("api")).newRequest().getClass());
  }

  static JsonNode toJson(Message message, int version) throws ReflectiveOperationException {
    Class<?> converter = Class.forName(message.getClass().getName() + "JsonConverter");
    JsonNode json = (JsonNode) converter.getMethod("write", message.getClass(), short.class).invoke(null, message, (short) version);
    removeOmitted(json);
    return json;
  }

  private static void removeOmitted(JsonNode json) {
    if (json instanceof ObjectNode object) object.remove(OMITTED);
    json.forEach(RawRequests::removeOmitted);
  }

  private static Object convert(JsonNode json, Type type) throws Exception {
    if (json.isNull()) return null;
    if (type instanceof ParameterizedType list) return fill(new ArrayList<>(), json, list);
    Class<?> target = (Class<?>) type;
    if (target == Uuid.class) return Uuid.fromString(json.asText());
    if (target == BaseRecords.class) return MemoryRecords.readableRecords(ByteBuffer.wrap(json.binaryValue()));
    if (Collection.class.isAssignableFrom(target))
      return fill((Collection<?>) target.getConstructor().newInstance(), json, (ParameterizedType) target.getGenericSuperclass());
    if (!Message.class.isAssignableFrom(target)) return Json.MAPPER.treeToValue(json, target);
    Object message = target.getConstructor().newInstance();
    for (String field : new Args(json).keys()) {
      Method setter = Arrays.stream(target.getMethods())
          .filter(method -> method.getName().equalsIgnoreCase("set" + field))
          .findAny()
          .orElseThrow(() -> new DriverError(target.getSimpleName() + " has no field " + field));
      setter.invoke(message, convert(json.get(field), setter.getGenericParameterTypes()[0]));
    }
    return message;
  }

  @SuppressWarnings("unchecked")
  private static Collection<?> fill(Collection<?> items, JsonNode json, ParameterizedType type) throws Exception {
    for (JsonNode item : json) ((Collection<Object>) items).add(convert(item, type.getActualTypeArguments()[0]));
    return items;
  }
}
