// SPDX-License-Identifier: Apache-2.0
import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.SaslAuthenticateResponse;

/** Raw requests on a connection that stays open, as logins and share sessions need. */
final class ConnectionOperations {
  static void register(Operations ops) {
    ops.addAction("connect", (side, args) -> {
      Socket socket = RawRequests.connect(side.bootstrap);
      side.keep(args.text("client"), socket);
      if (args.has("user")) logIn(socket, args.text("user"), args.text("password"));
    });
    ops.add("requestOn", (side, args) -> {
      short version = (short) args.integer("version");
      return RawRequests.toJson(RawRequests.exchange(side.client(args, Socket.class), RawRequests.messageOf(args), version).data(), version);
    });
  }

  private static void logIn(Socket socket, String user, String password) throws IOException {
    RawRequests.exchange(socket, new SaslHandshakeRequestData().setMechanism("PLAIN"), (short) 1);
    byte[] credentials = ("\0" + user + "\0" + password).getBytes(StandardCharsets.UTF_8);
    var response = RawRequests.exchange(socket, new SaslAuthenticateRequestData().setAuthBytes(credentials), (short) 2);
    ((SaslAuthenticateResponse) response).error().maybeThrow();
  }
}
