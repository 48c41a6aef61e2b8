// SPDX-License-Identifier: Apache-2.0
// What a handler of a MessagingService method sees. It fails by throwing a StatusError or a PlatformError.
import type { Access, ClientScope, Direction } from '#broker'
import type { Settings } from '#contract/proto/generated/rocketmq'
import type { MessageCodec, MessageInit } from '#contract/proto/message-codec'
import { decodeRequest } from './request-limits.ts'

/** One authenticated call. */
export interface Caller {
  readonly clientId: string
  /** Like `access`, throws a StatusError once the login is revoked. */
  readonly scope: ClientScope
  readonly access: Access
  /** The call's gRPC deadline on the wall clock; Infinity for none. */
  readonly deadlineMs: number
  /** Whether the client has cancelled the call or disconnected, or the node is stopping. */
  readonly isClosed: boolean
  /** Whether the call's connection must not be given more memory. */
  readonly isOverBudget: boolean
  /** Counts memory against the budget until the call ends, or releases it if negative. Throws a StatusError if there is no room. */
  readonly charge: (bytes: number) => void
  /** Offers a decoded request or response to the packet traces, and returns it. */
  readonly trace: <Body>(direction: Direction, body: Body) => Body
  /** Calls the listener when `isClosed` becomes true. Returns a function that removes it. */
  whenClosed(listener: () => void): () => void
}

export interface Method {
  readonly name: string
  /** Resolves with the encoded responses. */
  handle(request: Buffer, caller: Caller): Promise<readonly Buffer[]>
}

/** Answers the settings that a consumer sends on its telemetry stream. `caller` stays open as long as the stream. */
export type ConsumerSettings = (settings: Settings, caller: Caller) => Promise<MessageInit<Settings>>

const read = <Request>(codec: MessageCodec<Request>, bytes: Buffer, { trace, charge }: Caller): Request =>
  trace('in', decodeRequest(codec, bytes, charge))

export const unary = <Request, Response>(
  name: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
  handle: (request: Request, caller: Caller) => Promise<MessageInit<NoInfer<Response>>>,
): Method => ({
  name,
  handle: async (bytes, caller) => [response.encode(caller.trace('out', await handle(read(request, bytes, caller), caller)))],
})

/** A method with a response stream, which is sent at once. */
export const streaming = <Request, Response>(
  name: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
  handle: (request: Request, caller: Caller) => Promise<readonly MessageInit<NoInfer<Response>>[]>,
): Method => ({
  name,
  handle: async (bytes, caller) =>
    (await handle(read(request, bytes, caller), caller)).map((part) => response.encode(caller.trace('out', part))),
})
