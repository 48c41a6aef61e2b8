// SPDX-License-Identifier: Apache-2.0
// Merges the local live feed with a stream from each remote node, reconnecting streams that fail.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { LiveFeed } from '#base/pace/live-feed'
import { Sleeper } from '#base/pace/sleep'
import type { Clock, Timer } from '#base/port/clock'
import { parseJson } from '#base/text/json'
import type { Feed } from '#contract/client/cluster/every-node'
import type { RpcSink, RpcSource, RpcStream, RpcStreamHandler } from '#contract/client/cluster/rpc'

/** Limits the values buffered for a slow reader. */
const WAITING_MAX = 1_000
const RETRY_MS = 2_000
/** How long opening the feed waits for the remote streams to start. */
const BEGIN_MS = 1_000

type Follow = (node: number, handler: RpcStreamHandler) => RpcStream

interface Source {
  stream: RpcStream | undefined
  /** The pending reconnect. */
  timer: Timer | undefined
  /** Whether the reader has been notified that this node is unreachable. */
  isSilent: boolean
}

export class JoinedFeed<T> implements AsyncIterableIterator<T> {
  readonly #clock: Clock
  readonly #feed: Pick<Feed<never, T>, 'lost' | 'silent'>
  readonly #follow: Follow
  readonly #joined: LiveFeed<T, T>
  readonly #sources = new Map<number, Source>()
  /** If there is a local feed, the merged feed ends with it. */
  readonly #hasOwn: boolean
  #isClosed = false
  /** Nodes whose stream has neither started nor failed yet. */
  readonly #beginning: Set<number>
  readonly #sleeper: Sleeper

  /** `local` is undefined when only remote nodes are selected. */
  constructor(
    clock: Clock,
    feed: Pick<Feed<never, T>, 'lost' | 'silent'>,
    own: AsyncIterableIterator<T> | undefined,
    others: readonly number[],
    follow: Follow,
  ) {
    this.#clock = clock
    this.#sleeper = new Sleeper(clock)
    this.#feed = feed
    this.#follow = follow
    this.#hasOwn = own !== undefined
    this.#joined = new LiveFeed<T, T>({
      sizeMax: WAITING_MAX,
      show: (value) => value,
      showLost: (count) => feed.lost(count),
      closed: () => {
        this.#close()
        void own?.return?.()
      },
    })
    if (own !== undefined) void this.#drain(own)
    this.#beginning = new Set(others)
    for (const node of others) {
      const source: Source = { stream: undefined, timer: undefined, isSilent: false }
      this.#sources.set(node, source)
      this.#open(node, source)
    }
  }

  /** Resolves once every remote stream has started or failed, or after a timeout. */
  async begun(): Promise<void> {
    if (this.#beginning.size > 0) await this.#sleeper.sleep(BEGIN_MS)
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<IteratorResult<T>> {
    return this.#joined.next()
  }

  return(): Promise<IteratorReturnResult<undefined>> {
    return this.#joined.return()
  }

  async #drain(own: AsyncIterableIterator<T>): Promise<void> {
    for await (const value of own) this.#joined.push(value)
    this.#end()
  }

  #end(): void {
    this.#close()
    this.#joined.end()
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
    source.stream = this.#follow(node, {
      onMessage: (message) => {
        source.isSilent = false
        this.#hasBegun(node)
        // An empty first message confirms that the remote feed is open.
        if (message.length === 0) return
        const value = parseJson(message)
        this.#joined.push(value === undefined ? this.#feed.lost(1) : (value as T))
      },
      onEnd: (error) => this.#ended(node, source, error),
    })
  }

  #hasBegun(node: number): void {
    if (this.#beginning.delete(node) && this.#beginning.size === 0) this.#sleeper.wake()
  }

  #ended(node: number, source: Source, error: PlatformError | undefined): void {
    if (this.#isClosed) return
    source.stream = undefined
    this.#hasBegun(node)
    if (error === undefined) {
      if (!this.#hasOwn) this.#end()
      return
    }
    if (!source.isSilent) this.#joined.push(this.#feed.silent(node))
    source.isSilent = true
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
