// SPDX-License-Identifier: Apache-2.0
// Configures what grpc-js 1.14 has no option for, by reaching its HTTP/2 servers and calls through private fields.
import type { Http2Server, IncomingHttpHeaders, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { Server, ServerInterceptingCallInterface } from '@grpc/grpc-js'
import { must } from '#base/assert'

interface Internals {
  readonly http2Servers?: ReadonlyMap<Http2Server, unknown>
}

/** Call after the server is bound. */
export const http2ServersOf = (server: Server): Iterable<Http2Server> =>
  must((server as unknown as Internals).http2Servers, 'grpc-js names its HTTP/2 servers as in version 1.14').keys()

/**
 * Sets the stream and connection flow-control windows. The default of 64 KiB allows under 2 MiB/s at a 40 ms round trip, and the
 * option 'grpc-node.flow_control_window' affects only clients.
 */
export function widenWindows(server: Http2Server, bytes: number): void {
  server.on('session', (session: ServerHttp2Session) => {
    session.settings({ initialWindowSize: bytes })
    session.setLocalWindowSize(bytes)
  })
}

/** grpc-js sees a new stream only when `intercept` calls `serve`. */
export function interceptStreams(
  server: Http2Server,
  intercept: (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, serve: () => void) => void,
): void {
  const listener = must(server.listeners('stream')[0], 'grpc-js listens for streams')
  server.removeAllListeners('stream')
  server.on('stream', (stream: ServerHttp2Stream, headers) => intercept(stream, headers, () => listener(stream, headers)))
}

/** The layer below a call's Writable, which would wait for the socket after each message and before the status. */
export const transportOf = (call: object): ServerInterceptingCallInterface =>
  must((call as { readonly call?: ServerInterceptingCallInterface }).call, 'grpc-js names its calls as in version 1.14')
