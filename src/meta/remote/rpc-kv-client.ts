// SPDX-License-Identifier: Apache-2.0
// RPC client for one node's MetaKv service. It never retries; ClusterKvClient adds failover.
import { assert } from '#base/assert'
import { isPlatformError, type PlatformError } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient, RpcStream, RpcStreamHandler } from '#contract/client/cluster/rpc'
import type {
  KvCallOptions,
  KvClient,
  KvGetReply,
  KvRangeReply,
  KvRangeRequest,
  KvReadOptions,
  KvTransaction,
  KvTransactionReply,
  KvWatch,
  KvWatchMessage,
  KvWatchRequest,
  KvWriteOptions,
} from '#contract/client/kv-client'
import * as proto from '#contract/proto/generated/meta'
import { KvWrites } from '../kv-writes.ts'
import * as wire from '../wire/kv-wire.ts'

const DEADLINE_MS = 10_000
/** Messages buffered for the reader before backpressure applies. */
const QUEUE_MAX = 16

export class RpcKvClient extends KvWrites implements KvClient {
  readonly #rpc: RpcClient
  readonly #node: NodeId

  constructor(rpc: RpcClient, node: NodeId) {
    super()
    this.#rpc = rpc
    this.#node = node
  }

  async get(key: Buffer, options: KvReadOptions = {}): Promise<KvGetReply> {
    const request = proto.GetRequest.encode({ key, stale: options.consistency === 'stale' })
    return proto.GetReply.decode(await this.#call(wire.KV_METHOD.get, request, options))
  }

  async range(request: KvRangeRequest, options: KvReadOptions = {}): Promise<KvRangeReply> {
    const message = wire.encodeRangeRequest({ request, stale: options.consistency === 'stale' })
    return proto.RangeReply.decode(await this.#call(wire.KV_METHOD.range, message, options))
  }

  async transaction(transaction: KvTransaction, options: KvWriteOptions = {}): Promise<KvTransactionReply> {
    const request = wire.encodeTransactRequest({ transaction, attempt: options.attempt })
    return wire.decodeTransactReply(await this.#call(wire.KV_METHOD.transact, request, options))
  }

  watch(request: KvWatchRequest): KvWatch {
    return new RpcWatch((handler) =>
      this.#rpc.serverStream(this.#node, `${wire.KV_SERVICE}/${wire.KV_METHOD.watch}`, proto.WatchRequest.encode(request), handler),
    )
  }

  async openSession(options: KvCallOptions = {}): Promise<number> {
    return proto.OpenSessionReply.decode(await this.#call(wire.KV_METHOD.openSession, Buffer.alloc(0), options)).session
  }

  #call(method: string, request: Buffer, { deadlineMs = DEADLINE_MS }: KvCallOptions): Promise<Buffer> {
    return this.#rpc.unary(this.#node, `${wire.KV_SERVICE}/${method}`, request, deadlineMs)
  }
}

class RpcWatch implements KvWatch, RpcStreamHandler {
  readonly #stream: RpcStream
  readonly #queue: KvWatchMessage[] = []
  #paused = false
  #ended: { readonly error: PlatformError | undefined } | undefined
  #wake: (() => void) | undefined

  constructor(open: (handler: RpcStreamHandler) => RpcStream) {
    this.#stream = open(this)
  }

  async next(): Promise<KvWatchMessage | undefined> {
    assert(this.#wake === undefined, 'a watch has one reader')
    for (;;) {
      const message = this.#queue.shift()
      if (message !== undefined) {
        if (this.#paused && this.#queue.length === 0) this.#resume()
        return message
      }
      if (this.#ended !== undefined) {
        if (this.#ended.error !== undefined) throw this.#ended.error
        return undefined
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      this.#wake = undefined
    }
  }

  close(): void {
    if (this.#ended !== undefined) return
    this.#ended = { error: undefined }
    this.#queue.length = 0
    this.#stream.cancel()
    this.#wake?.()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<KvWatchMessage> {
    try {
      for (let message = await this.next(); message !== undefined; message = await this.next()) yield message
    } finally {
      this.close()
    }
  }

  onMessage(bytes: Buffer): void {
    if (this.#ended !== undefined) return
    try {
      this.#queue.push(wire.decodeWatchMessage(bytes))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#stream.cancel()
      this.onEnd(error)
      return
    }
    if (!this.#paused && this.#queue.length >= QUEUE_MAX) {
      this.#paused = true
      this.#stream.pause()
    }
    this.#wake?.()
  }

  onEnd(error: PlatformError | undefined): void {
    this.#ended ??= { error }
    this.#wake?.()
  }

  #resume(): void {
    this.#paused = false
    if (this.#ended === undefined) this.#stream.resume()
  }
}
