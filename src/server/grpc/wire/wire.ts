// SPDX-License-Identifier: Apache-2.0
// A wire is the ordered, bidirectional message transport under a long-lived stream: a dedicated socket, or a gRPC call as the fallback
// (D-148).
import type { Gathered } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'

export interface WireListener {
  /** Client only: the server has accepted the stream. */
  onAccepted?(): void
  /** The bytes belong to the listener. */
  onMessage(message: Buffer): void
  /** The peer has ended its direction and all its messages were delivered. This side must still call `end`. */
  onEnd(): void
  /** Both directions are closed, with the peer's error or with `unreachable` if the connection broke. */
  onBreak(error: PlatformError): void
}

export interface Wire {
  /** All input so far, including incomplete messages. Absent where gRPC reads the socket. */
  readonly receivedBytes?: number
  /** Call once, before yielding to the event loop. Callbacks are never synchronous, and at most one of `onEnd` and `onBreak` fires. */
  listen(listener: WireListener): void
  /** Returns true if the message was sent and more may follow. Otherwise calls `written` when that is so, unless the wire breaks first. */
  write(message: Gathered, written: () => void): boolean
  /** Suspends `onMessage` until `resume`. `onBreak` may still fire. */
  pause(): void
  resume(): void
  /** Ends this direction after pending writes. */
  end(): void
}

export interface ClientWire extends Wire {
  /** The other node has missed a keepalive. Absent where gRPC handles keepalives. */
  readonly isSilent?: boolean
  /** Aborts the stream without further callbacks. */
  cancel(): void
}

export interface ServerWire extends Wire {
  accept(): void
  /** Aborts the stream and sends the error to the client, without further callbacks. */
  fail(error: PlatformError): void
}
