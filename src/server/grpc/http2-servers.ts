// SPDX-License-Identifier: Apache-2.0
// What grpc-js 1.14 has no option for is done to its servers of HTTP/2, which are found by way of a private field.
import type { Http2Server, ServerHttp2Session } from 'node:http2'
import type { Server } from '@grpc/grpc-js'
import { must } from '#base/assert'

interface Internals {
  readonly http2Servers?: ReadonlyMap<Http2Server, unknown>
}

/** To be called when the server listens. */
export const http2ServersOf = (server: Server): Iterable<Http2Server> =>
  must((server as unknown as Internals).http2Servers, 'grpc-js names its HTTP/2 servers as in version 1.14').keys()

/**
 * Lets callers send more than 64 KiB before this node has answered that it took them: on a connection with 40 ms of round trip that is less than 2 MiB a second. The option
 * 'grpc-node.flow_control_window' holds in clients only. `bytes` is for each stream of a connection, and for the connection.
 */
export function widenWindows(server: Http2Server, bytes: number): void {
  server.on('session', (session: ServerHttp2Session) => {
    session.settings({ initialWindowSize: bytes })
    session.setLocalWindowSize(bytes)
  })
}
