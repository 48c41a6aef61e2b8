// SPDX-License-Identifier: Apache-2.0
// What a handler of a MessagingService method sees. It fails by throwing a StatusError or a PlatformError.
import type { Access } from '#broker'
import type { Settings } from '#contract/proto/generated/rocketmq'
import type { MessageCodec, MessageInit } from '#contract/proto/message-codec'
import { StatusError } from './status.ts'

/** One authenticated call. */
export interface Caller {
  readonly clientId: string
  readonly access: Access
  /** The call's gRPC deadline on the wall clock; Infinity for none. */
  readonly deadlineMs: number
  /** Whether the client has cancelled the call or disconnected, or the node is stopping. */
  readonly isClosed: boolean
  /** Whether the call's connection must not be given more memory. */
  readonly isOverBudget: boolean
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

export function decodeRequest<Request>(codec: MessageCodec<Request>, bytes: Buffer): Request {
  try {
    return codec.decode(bytes)
  } catch {
    throw new StatusError('BAD_REQUEST', 'the request is not a valid Protobuf message of this method')
  }
}

export const unary = <Request, Response>(
  name: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
  handle: (request: Request, caller: Caller) => Promise<MessageInit<NoInfer<Response>>>,
): Method => ({ name, handle: async (bytes, caller) => [response.encode(await handle(decodeRequest(request, bytes), caller))] })

/** A method with a response stream, which is sent at once. */
export const streaming = <Request, Response>(
  name: string,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
  handle: (request: Request, caller: Caller) => Promise<readonly MessageInit<NoInfer<Response>>[]>,
): Method => ({ name, handle: async (bytes, caller) => (await handle(decodeRequest(request, bytes), caller)).map(response.encode) })
