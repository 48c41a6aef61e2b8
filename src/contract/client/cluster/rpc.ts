// SPDX-License-Identifier: Apache-2.0
// RPC between nodes. Calls are named `service/method` and carry opaque bytes. Handlers only see authenticated peers from the same
// cluster.
import type { Gathered } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'

export interface RpcPeer {
  readonly nodeId: NodeId
  /** Increases each time the peer starts. */
  readonly bootEpoch: number
}

/** A rejection with a PlatformError reaches the caller with its code and message; anything else reaches it as `internal`. */
export type UnaryHandler = (request: Buffer, peer: RpcPeer) => Promise<Buffer>

/** The writing end of a server stream. */
export interface RpcSink {
  /** Queues a message, which must not be modified afterwards. False signals backpressure: wait for `onDrain`. */
  write(message: Buffer): boolean
  /** Ends the stream after the queued messages, optionally with an error. */
  end(error?: PlatformError): void
}

/** Callbacks for a stream's producer. None follows `onCancel` or the sink's `end`. */
export interface RpcSource {
  onDrain(): void
  /** The caller cancelled or disconnected; no more writes are possible. */
  onCancel(): void
}

/** May throw a PlatformError, which ends the stream. */
export type ServerStreamHandler = (request: Buffer, sink: RpcSink, peer: RpcPeer) => RpcSource

/** Either end of a bidirectional stream. */
export interface RpcDuplex {
  /** Grows while a frame is still arriving, if the transport can tell. */
  readonly receivedBytes?: number
  /**
   * Queues a frame, which must not be modified afterwards. Frames written while connecting are sent in order. False means backpressure
   * (wait for `onDrain`) or an ended stream. Throws `tooLarge` for an oversized frame.
   */
  write(frame: Gathered): boolean
  /** Ends the stream after the queued frames, optionally with an error. Idempotent. The local listener gets no further calls. */
  end(error?: PlatformError): void
  /** Stops delivery until `resume`. The peer can write a few more megabytes before it sees backpressure. */
  pause(): void
  resume(): void
}

/** Receives a bidirectional stream's events, never before the opening call returns or after `end`. */
export interface DuplexListener {
  /**
   * Frames arrive in order and belong to the listener. Small ones may pin a shared buffer of up to 256 KiB, so copy any that are kept.
   * Throwing a PlatformError ends the stream on both sides, locally through `onEnd`.
   */
  onMessage(frame: Buffer): void
  onDrain(): void
  /**
   * The last call, with the peer's error if any. `notReady`: no handler is registered. `unreachable`: the connection failed, and
   * recent frames in either direction may be lost. A silent peer is detected within seconds.
   */
  onEnd(error: PlatformError | undefined): void
}

/** Accepts an incoming stream. Throwing a PlatformError ends it. */
export type DuplexHandler = (stream: RpcDuplex, peer: RpcPeer) => DuplexListener

export interface RpcService {
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly serverStream: ReadonlyMap<string, ServerStreamHandler>
  readonly duplex?: ReadonlyMap<string, DuplexHandler>
}

export interface RpcServer {
  /** `name` must be unique and alphanumeric: 'MetaKv'. */
  register(name: string, service: RpcService): void
}

export interface RpcStreamHandler {
  /** The bytes belong to the handler. */
  onMessage(message: Buffer): void
  /** The last call; errors are those of `unary`. Not called after `cancel`. */
  onEnd(error: PlatformError | undefined): void
}

export interface RpcStream {
  /** Applies backpressure to the server. A few in-flight messages may still arrive. */
  pause(): void
  resume(): void
  cancel(): void
}

export interface RpcClient {
  /**
   * Rejects with the service's error, with `unreachable` if the request was not sent, or with `outcomeUnknown` if it was sent and then
   * timed out or lost its connection. `to` must not be the local node.
   */
  unary(to: NodeId, call: string, request: Buffer, deadlineMs: number): Promise<Buffer>
  /** A broken connection ends the stream with `unreachable`. The handler is never called before this returns. */
  serverStream(to: NodeId, call: string, request: Buffer, handler: RpcStreamHandler): RpcStream
  /**
   * Opens a long-lived stream on a dedicated connection. It ends immediately if the node is known to be unreachable, so back off
   * before retrying.
   */
  duplex(to: NodeId, call: string, listener: DuplexListener): RpcDuplex
}
