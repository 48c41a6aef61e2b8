// SPDX-License-Identifier: Apache-2.0
// Merges the local live feed with a stream from each remote node, reconnecting streams that fail.

import { LiveFeed } from '#base/async/live-feed'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import { parseJson } from '#base/text/json'
import type { Feed } from '#contract/client/cluster/cluster-queries'
import type { RpcSink, RpcSource, RpcStream, RpcStreamHandler } from '#contract/client/cluster/rpc'

/** Limits the values buffered for a slow reader. */
const BUFFERED_MAX = 1_000
const RETRY_MS = 2_000
/** How long opening the feed waits for the remote streams to start. */
const START_TIMEOUT_MS = 1_000

type OpenStream = (node: number, handler: RpcStreamHandler) => RpcStream

interface Source {
  stream: RpcStream | undefined
  /** The pending reconnect. */
  timer: Timer | undefined
  /** Whether the reader has been notified that this node is unreachable. */
  isUnreachable: boolean
}

export class MergedFeed<T> implements AsyncIterableIterator<T> {
  readonly #clock: Clock
  readonly #feed: Pick<Feed<never, T>, 'lost' | 'silent'>
  readonly #openStream: OpenStream
  readonly #merged: LiveFeed<T, T>
  readonly #sources = new Map<number, Source>()
  /** If there is a local feed, the merged feed ends with it. */
  readonly #hasLocal: boolean
  #isClosed = false
  /** Nodes whose stream has neither started nor failed yet. */
  readonly #starting: Set<number>
  readonly #sleeper: Sleeper

  /** `local` is undefined when only remote nodes are selected. */
  constructor(
    clock: Clock,
    feed: Pick<Feed<never, T>, 'lost' | 'silent'>,
    local: AsyncIterableIterator<T> | undefined,
    others: readonly number[],
    openStream: OpenStream,
  ) {
    this.#clock = clock
    this.#sleeper = new Sleeper(clock)
    this.#feed = feed
    this.#openStream = openStream
    this.#hasLocal = local !== undefined
    this.#merged = new LiveFeed<T, T>({
      sizeMax: BUFFERED_MAX,
      show: (value) => value,
      showLost: (count) => feed.lost(count),
      closed: () => {
        this.#close()
        void local?.return?.()
      },
    })
    if (local !== undefined) void this.#drain(local)
    this.#starting = new Set(others)
    for (const node of others) {
      const source: Source = { stream: undefined, timer: undefined, isUnreachable: false }
      this.#sources.set(node, source)
      this.#open(node, source)
    }
  }

  /** Resolves once every remote stream has started or failed, or after a timeout. */
  async started(): Promise<void> {
    if (this.#starting.size > 0) await this.#sleeper.sleep(START_TIMEOUT_MS)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<IteratorResult<T>> {
    return this.#merged.next()
  }

  return(): Promise<IteratorReturnResult<undefined>> {
    return this.#merged.return()
  }

  async #drain(local: AsyncIterableIterator<T>): Promise<void> {
    for await (const value of local) this.#merged.push(value)
    this.#end()
  }

  #end(): void {
    this.#close()
    this.#merged.end()
  }

  #close(): void {
    this.#isClosed = true
    for (const { stream, timer } of this.#sources.values()) {
      stream?.cancel()
      timer?.cancel()
    }
    this.#sources.clear()
  }

  #open(node: number, source: Source): void {
    source.stream = this.#openStream(node, {
      onMessage: (message) => {
        source.isUnreachable = false
        this.#markStarted(node)
        // An empty first message confirms that the remote feed is open.
        if (message.length === 0) return
        const value = parseJson(message)
        this.#merged.push(value === undefined ? this.#feed.lost(1) : (value as T))
      },
      onEnd: (error) => this.#ended(node, source, error),
    })
  }

  #markStarted(node: number): void {
    if (this.#starting.delete(node) && this.#starting.size === 0) this.#sleeper.wake()
  }

  #ended(node: number, source: Source, error: PlatformError | undefined): void {
    if (this.#isClosed) return
    source.stream = undefined
    this.#markStarted(node)
    if (error === undefined) {
      if (!this.#hasLocal) this.#end()
      return
    }
    if (!source.isUnreachable) this.#merged.push(this.#feed.silent(node))
    source.isUnreachable = true
    source.timer = this.#clock.after(RETRY_MS, () => this.#open(node, source))
  }
}

/** Streams a local feed to another node, with backpressure. `opening` is undefined if this node has no such feed. */
export function serveFeed(opening: Promise<AsyncIterableIterator<unknown>> | undefined, sink: RpcSink): RpcSource {
  let wake: (() => void) | undefined
  let feed: AsyncIterableIterator<unknown> | undefined
  let isCancelled = false
  const send = async (): Promise<void> => {
    feed = await opening
    if (isCancelled) await feed?.return?.()
    else sink.write(Buffer.alloc(0))
    if (feed === undefined || isCancelled) return
    for await (const value of feed) {
      if (isCancelled) return
      if (sink.write(Buffer.from(JSON.stringify(value)))) continue
      await new Promise<void>((resolve) => {
        wake = resolve
      })
    }
    if (!isCancelled) sink.end()
  }
  send().catch((error: unknown) => {
    if (!isCancelled) sink.end(isPlatformError(error) ? error : new PlatformError(ERROR_CODES.internal, 'a feed of this node has failed'))
  })
  return {
    onDrain: () => wake?.(),
    onCancel: () => {
      isCancelled = true
      wake?.()
      void feed?.return?.()
    },
  }
}
