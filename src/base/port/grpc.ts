// SPDX-License-Identifier: Apache-2.0
// Serves gRPC on a channel that a listener has accepted, so TLS, the PROXY protocol and connection limits stay with the listener.
import type { Channel, ChannelHandler } from './network.ts'

export type ServeGrpc = (channel: Channel, service: GrpcService, handler: GrpcHandler) => GrpcSession

export interface GrpcService {
  /** The fully qualified name. */
  readonly name: string
  /** Methods with one request, and one or more responses. */
  readonly methods: readonly string[]
  readonly bidirectionalMethods: readonly string[]
  /** Methods of either kind whose calls stay open while they wait. */
  readonly longLivedMethods: readonly string[]
  /** A larger request fails with RESOURCE_EXHAUSTED before it is read. */
  readonly requestBytesMax: number
  /** Concurrent calls per connection. Clients queue further ones. */
  readonly callsMax: number
}

export interface GrpcHandler {
  onCall(method: string, call: GrpcCall, request: Buffer): void
  /** `requests` ends when the client half-closes or the call is cancelled. A client that sends far ahead gets RESOURCE_EXHAUSTED. */
  onStream(method: string, call: GrpcCall, requests: AsyncIterable<Buffer>): void
  /** Reports a change in the bytes of incomplete or queued requests and unsent responses. */
  onBuffered(change: number): void
  /** While true, incomplete requests fail with RESOURCE_EXHAUSTED. */
  readonly isOverBudget: boolean
}

export interface GrpcCall {
  /** On the wall clock; Infinity for none. */
  readonly deadlineMs: number
  /** Whether the client has not yet taken earlier responses. */
  readonly isCongested: boolean
  readonly headerBytes: number
  header(name: string): string | undefined
  /** Called once, when the call has ended in any way. */
  onClose(listener: () => void): void
  /** Does nothing once the call has ended, like `end`. */
  write(response: Buffer): void
  /** Ends the call with the gRPC status OK. */
  end(): void
}

/** Receives the channel's events. */
export interface GrpcSession extends ChannelHandler {
  /** Sends GOAWAY, and closes the channel when the open calls have ended. */
  drain(): void
  /** Allows this many concurrent calls besides the long-lived ones that are open now, within `callsMax`. */
  limitCalls(count: number): void
}
