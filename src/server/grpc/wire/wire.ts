// SPDX-License-Identifier: Apache-2.0
// What carries the messages of a stream that lasts, both ways and in order: a socket of its own, or a call of gRPC where a node cannot be reached that way (D-148).
import type { Gathered } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'

export interface WireListener {
  /** To a caller: the other node has said that it wants messages. */
  onAccepted?(): void
  /** The bytes belong to the listener. */
  onMessage(message: Buffer): void
  /** The other side has ended, and all its messages were told. This side still has to end. */
  onEnd(): void
  /** Nothing goes either way any more: the other node has named this failure, or the connection broke, which is `unreachable`. */
  onBreak(error: PlatformError): void
}

export interface Wire {
  /** To be called once, in the job that got the wire. The listener is told nothing within a call of the wire, and at most one of `onEnd` and `onBreak`. */
  listen(listener: WireListener): void
  /** True when the message has left and the reader has room for more. Else `written` is called once that is so; never, if the wire breaks before. */
  write(message: Gathered, written: () => void): boolean
  /** No message is told until `resume`. A break is. */
  pause(): void
  resume(): void
  /** Ends this direction, after what was written. */
  end(): void
}

export interface CallerWire extends Wire {
  /** The other node has missed a keepalive. Absent where gRPC handles keepalives. */
  readonly isSilent?: boolean
  /** Breaks it off. The listener is told nothing more. */
  cancel(): void
}

export interface ServedWire extends Wire {
  accept(): void
  /** Breaks it off, and tells the caller why. The listener is told nothing more. */
  fail(error: PlatformError): void
}
