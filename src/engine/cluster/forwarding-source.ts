// SPDX-License-Identifier: Apache-2.0
// Receives unstored messages from one peer. Sends the peer all local filters when the stream opens, and then each change.

import { Backoff } from '#base/async/backoff'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { LOG_SERVICE } from './append-stream.ts'
import {
  confirmedChange,
  decodeForwarderFrame,
  encodeChange,
  encodeProbing,
  encodeSyncing,
  type FilterChange,
  type Syncing,
} from './forwarding-wire.ts'

export const FORWARDING_STREAM = 'pass'

const REOPEN_BACKOFF = { initialMs: 50, maxMs: 1_000 }
/** How long a new subscription waits for an unresponsive peer. */
const CONFIRM_TIMEOUT_MS = 1_000
/** Bounds the work that one frame causes in an event loop turn. */
const FRAME_FILTERS_MAX = 1_000

interface Waiter {
  readonly change: number
  readonly done: () => void
}

export interface ForwardingSink {
  /** The filters with local subscribers. */
  wanted(): Iterable<string>
  take(source: ForwardingSource, log: LogId, batch: RecordBatch): void
  /** Calls `done` when every batch received so far is committed. */
  whenCommitted(done: () => void): void
  /** Resolves when this node has delivered what a stored log has committed, or on timeout. */
  catchUp(log: LogId): Promise<unknown>
}

export class ForwardingSource implements DuplexListener {
  readonly #client: RpcClient
  readonly #node: NodeId
  readonly #clock: Clock
  readonly #sink: ForwardingSink
  readonly #counterStart: number
  #stream: RpcDuplex | undefined
  #timer: Timer | undefined
  readonly #backoff = new Backoff(REOPEN_BACKOFF)
  #change = 0
  /** The last change that the node has confirmed. */
  #confirmedChange = 0
  #waiters: Waiter[] = []
  /** Undefined while the peer is responsive. */
  #silentSinceMs: number | undefined
  #isClosed = false
  #probe = 0
  /** For each topic, the probe whose echo marks the end of its overtaken messages. */
  readonly #overtaken = new Map<string, number>()

  constructor(client: RpcClient, node: NodeId, clock: Clock, sink: ForwardingSink, counterStart: number) {
    this.#client = client
    this.#node = node
    this.#clock = clock
    this.#sink = sink
    this.#counterStart = counterStart
    this.#silentSinceMs = clock.monotonic()
    this.#open()
  }

  get isResponsive(): boolean {
    return this.#silentSinceMs === undefined
  }

  /** The qualified topics whose forwarded messages must be dropped to preserve order. */
  get overtaken(): Pick<ReadonlySet<string>, 'size' | 'has'> {
    return this.#overtaken
  }

  /** Called when the peer's stored messages on these topics are delivered. Its forwarded messages still in flight are older. */
  overtake(topics: readonly string[]): void {
    const probe = ++this.#probe
    for (const topic of topics) this.#overtaken.set(topic, probe)
    if (this.#stream === undefined) this.#forgetOvertaken(probe)
    else this.#stream.write(encodeProbing('probe', probe))
  }

  sendFilters(kind: FilterChange['kind'], filters: readonly string[]): void {
    if (this.#stream === undefined) return
    for (let from = 0; from < filters.length; from += FRAME_FILTERS_MAX) {
      this.#change++
      this.#stream.write(encodeChange({ kind, change: this.#change, filters: filters.slice(from, from + FRAME_FILTERS_MAX) }))
    }
  }

  /** Resolves when the peer has confirmed all filter changes, or on timeout. */
  confirmed(): Promise<void> {
    if (this.isResponsive && this.#confirmedChange === this.#change) return Promise.resolve()
    const silentMs = this.#silentSinceMs === undefined ? 0 : this.#clock.monotonic() - this.#silentSinceMs
    if (silentMs >= CONFIRM_TIMEOUT_MS) return Promise.resolve()
    return new Promise((resolve) => {
      const done = (): void => {
        timeout.cancel()
        resolve()
      }
      const waiter: Waiter = { change: this.#change, done }
      const timeout = this.#clock.after(CONFIRM_TIMEOUT_MS - silentMs, () => {
        this.#waiters = this.#waiters.filter((other) => other !== waiter)
        resolve()
      })
      this.#waiters.push(waiter)
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#stream?.end()
    for (const { done } of this.#waiters.splice(0)) done()
  }

  onMessage(frame: Buffer): void {
    const message = decodeForwarderFrame(frame)
    if (message.kind === 'batch') this.#sink.take(this, message.log, message.batch)
    else if (message.kind === 'wanted') this.#onConfirmed(confirmedChange(message.change, this.#change))
    else if (message.kind === 'probe') this.#echo(message.number)
    else if ('log' in message) void this.#sync(message)
    else this.#forgetOvertaken(message.number)
  }

  onDrain(): void {}

  onEnd(): void {
    this.#stream = undefined
    this.#forgetOvertaken(this.#probe)
    this.#silentSinceMs ??= this.#clock.monotonic()
    if (this.#isClosed) return
    this.#timer = this.#clock.after(this.#backoff.next(), () => this.#open())
  }

  #onConfirmed(upToChange: number): void {
    this.#confirmedChange = upToChange
    this.#silentSinceMs = undefined
    this.#backoff.reset()
    const confirmed = this.#waiters.filter(({ change }) => change <= upToChange)
    this.#waiters = this.#waiters.filter(({ change }) => change > upToChange)
    for (const { done } of confirmed) done()
  }

  async #sync({ number, log }: Syncing): Promise<void> {
    const stream = this.#stream
    await this.#sink.catchUp(log)
    if (this.#stream === stream && !this.#isClosed) stream?.write(encodeSyncing({ kind: 'synced', number, log }))
  }

  #echo(probe: number): void {
    const stream = this.#stream
    this.#sink.whenCommitted(() => {
      if (this.#stream === stream && !this.#isClosed) stream?.write(encodeProbing('echo', probe))
    })
  }

  #forgetOvertaken(upToProbe: number): void {
    if (this.#overtaken.size === 0) return
    this.#sink.whenCommitted(() => {
      for (const [topic, probe] of this.#overtaken) if (probe <= upToProbe) this.#overtaken.delete(topic)
    })
  }

  /** Waiters carry over to the new stream, whose first frames contain all filters. */
  #open(): void {
    this.#change = this.#counterStart
    this.#stream = this.#client.duplex(this.#node, `${LOG_SERVICE}/${FORWARDING_STREAM}`, this)
    const filters = [...this.#sink.wanted()]
    this.sendFilters('adds', filters)
    // A confirmation is needed even without filters.
    if (filters.length === 0) this.#stream.write(encodeChange({ kind: 'adds', change: ++this.#change, filters }))
    this.#waiters = this.#waiters.map(({ done }) => ({ change: this.#change, done }))
  }
}
