// SPDX-License-Identifier: Apache-2.0
// The client's end of the feed from one engine. It keeps the engine's copy of the filters current, even while no log is taken from
// it, and detects a failed engine by its missing heartbeats.
import { Backoff } from '#base/async/backoff'
import { slicesOf } from '#base/collection/slices'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { Position } from '#contract/client/engine-client'
import { LOG_SERVICE } from '../append-stream.ts'
import { decodeFeedEvent, encodeFeedRequest, FEED_STREAM, FEED_TICK_MS, type FeedEvent, type FeedRequest } from './feed-wire.ts'

const REOPEN_BACKOFF = { initialMs: FEED_TICK_MS, maxMs: 1_000 }
/** Timeouts count ticks, so that a pause of this process does not look like a failure of the engine. */
const SILENT_TICKS = 10
/** An engine answers a barrier within two seconds, with or without a leader. */
const BARRIER_TICKS = 50
/** More input than this in one tick shows that records are arriving. Heartbeats and barriers wait behind them. */
const BUSY_BYTES = 512
/** Where the transport hides incomplete frames: a frame of this size may have held up the heartbeats behind it. */
const LARGE_FRAME_BYTES = 1024 * 1024
/** Bounds the work that one frame causes in an event loop turn. */
const FRAME_FILTERS_MAX = 1_000

export interface ConnectionOwner {
  filters(): Iterable<string>
  onEvent(event: Exclude<FeedEvent, { readonly kind: 'reached' }>): void
  onUp(): void
  /** The owner must abandon its cursors on this connection. */
  onDown(connection: FeedConnection): void
}

type Ends = readonly (Position | undefined)[]

export class FeedConnection implements DuplexListener {
  readonly node: NodeId
  readonly #client: Pick<RpcClient, 'duplex'>
  readonly #owner: ConnectionOwner
  readonly #backoff = new Backoff(REOPEN_BACKOFF)
  /** Unanswered barriers, oldest first. */
  readonly #barriers = new Map<number, { readonly sentAt: number; readonly resolve: (ends: Ends) => void }>()
  #stream: RpcDuplex | undefined
  #phase: 'closed' | 'opening' | 'up' | 'silent' = 'closed'
  #lastBarrier = 0
  #ticks = 0
  #heardAt = 0
  #busyAt = 0
  #receivedBytes = 0
  #reopenAt = 0
  /** Multiplies the timeouts on a link that has proved slow. */
  #timeoutFactor = 1

  constructor(client: Pick<RpcClient, 'duplex'>, node: NodeId, owner: ConnectionOwner) {
    this.node = node
    this.#client = client
    this.#owner = owner
  }

  get isUp(): boolean {
    return this.#phase === 'up'
  }

  /** Opens the stream, unless it is open or failed a moment ago. */
  connect(): void {
    if (this.#phase !== 'closed' || this.#ticks < this.#reopenAt) return
    this.#phase = 'opening'
    this.#stream = this.#client.duplex(this.node, `${LOG_SERVICE}/${FEED_STREAM}`, this)
  }

  close(): void {
    this.#stream?.end()
    this.onEnd()
  }

  tick(): void {
    this.#ticks++
    const receivedBytes = this.#stream?.receivedBytes ?? 0
    if (receivedBytes - this.#receivedBytes > BUSY_BYTES) this.#heardAt = this.#busyAt = this.#ticks
    this.#receivedBytes = receivedBytes
    const [oldest] = this.#barriers.values()
    const isSilent = this.#ticks - this.#heardAt > SILENT_TICKS * this.#timeoutFactor
    const isStuck = oldest !== undefined && this.#ticks - Math.max(oldest.sentAt, this.#busyAt) > BARRIER_TICKS * this.#timeoutFactor
    if (this.isUp && (isSilent || isStuck)) this.#goDown('silent')
  }

  send(request: FeedRequest): void {
    this.#stream?.write(encodeFeedRequest(request))
  }

  sendFilters(kind: 'adds' | 'drops', all: Iterable<string>): void {
    if (this.#phase === 'closed' || this.#phase === 'opening') return
    for (const filters of slicesOf(all, FRAME_FILTERS_MAX)) this.send({ kind, filters })
  }

  /**
   * Resolves with the committed end of each cursor's log, where the engine could confirm it. By then, either the engine applies all
   * filters sent before, or the cursors are abandoned.
   */
  barrier(cursors: readonly number[]): Promise<Ends> {
    const barrier = ++this.#lastBarrier
    this.send({ kind: 'barrier', barrier, cursors })
    return new Promise((resolve) => this.#barriers.set(barrier, { sentAt: this.#ticks, resolve }))
  }

  onMessage(frame: Buffer): void {
    const event = decodeFeedEvent(frame)
    this.#heardAt = this.#ticks
    // Otherwise a batch that takes longer than the timeout to arrive would be requested again forever.
    if (this.#phase === 'silent' && frame.length >= LARGE_FRAME_BYTES) this.#timeoutFactor *= 2
    if (!this.isUp) this.#goUp()
    if (event.kind !== 'reached') this.#owner.onEvent(event)
    else {
      this.#barriers.get(event.barrier)?.resolve(event.ends)
      this.#barriers.delete(event.barrier)
    }
  }

  onDrain(): void {}

  onEnd(): void {
    this.#stream = undefined
    this.#timeoutFactor = 1
    this.#reopenAt = this.#ticks + this.#backoff.next() / FEED_TICK_MS
    this.#goDown('closed')
  }

  #goUp(): void {
    const isNew = this.#phase === 'opening'
    this.#phase = 'up'
    this.#backoff.reset()
    if (isNew) this.sendFilters('adds', this.#owner.filters())
    this.#owner.onUp()
  }

  #goDown(phase: 'closed' | 'silent'): void {
    const wasUp = this.isUp
    this.#phase = phase
    if (wasUp) this.#owner.onDown(this)
    for (const { resolve } of this.#barriers.values()) resolve([])
    this.#barriers.clear()
  }
}
