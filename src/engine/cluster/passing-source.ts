// SPDX-License-Identifier: Apache-2.0
// Another node, which passes on to this one what its clients publish and nobody stores. It is told which topics are wanted here: all filters when the stream begins, then each change.
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { LOG_SERVICE } from './append-stream.ts'
import { decodePassed, encodeChange, type FilterChange } from './passing-wire.ts'

export const PASSING_STREAM = 'pass'

const REOPEN_MS_MIN = 50
const REOPEN_MS_MAX = 1_000
/** Whoever subscribes waits so long for a node that does not answer. */
const PATIENCE_MS = 1_000
/** Filters in one frame: what one turn of the loop should read. */
const FRAME_FILTERS_MAX = 1_000

interface Waiter {
  readonly change: number
  readonly done: () => void
}

export interface PassingSink {
  /** Filters that are wanted now. */
  wanted(): Iterable<string>
  take(log: LogId, batch: RecordBatch): void
}

export class PassingSource implements DuplexListener {
  readonly #client: RpcClient
  readonly #node: NodeId
  readonly #clock: Clock
  readonly #sink: PassingSink
  #stream: RpcDuplex | undefined
  #timer: Timer | undefined
  #reopenMs = REOPEN_MS_MIN
  #change = 0
  #waiters: Waiter[] = []
  /** Since when the node has not answered; undefined while it does. */
  #silentSinceMs: number | undefined
  #isClosed = false

  constructor(client: RpcClient, node: NodeId, clock: Clock, sink: PassingSink) {
    this.#client = client
    this.#node = node
    this.#clock = clock
    this.#sink = sink
    this.#silentSinceMs = clock.monotonic()
    this.#open()
  }

  get answers(): boolean {
    return this.#silentSinceMs === undefined
  }

  /** The node is to pass more, or less. */
  tell(kind: FilterChange['kind'], filters: readonly string[]): void {
    if (this.#stream === undefined) return
    for (let from = 0; from < filters.length; from += FRAME_FILTERS_MAX) {
      this.#change++
      this.#stream.write(encodeChange({ kind, change: this.#change, filters: filters.slice(from, from + FRAME_FILTERS_MAX) }))
    }
  }

  /** Resolves when the node knows all that it was told, or has been silent for too long to be waited for. */
  known(): Promise<void> {
    const silentMs = this.#silentSinceMs === undefined ? 0 : this.#clock.monotonic() - this.#silentSinceMs
    if (silentMs >= PATIENCE_MS) return Promise.resolve()
    return new Promise((resolve) => {
      const done = (): void => {
        late.cancel()
        resolve()
      }
      const waiter: Waiter = { change: this.#change, done }
      const late = this.#clock.after(PATIENCE_MS - silentMs, () => {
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
    const passed = decodePassed(frame)
    if (passed.kind === 'batch') {
      this.#sink.take(passed.log, passed.batch)
      return
    }
    this.#silentSinceMs = undefined
    this.#reopenMs = REOPEN_MS_MIN
    const known = this.#waiters.filter(({ change }) => change <= passed.change)
    this.#waiters = this.#waiters.filter(({ change }) => change > passed.change)
    for (const { done } of known) done()
  }

  onDrain(): void {}

  onEnd(): void {
    this.#stream = undefined
    this.#silentSinceMs ??= this.#clock.monotonic()
    if (this.#isClosed) return
    this.#timer = this.#clock.after(this.#reopenMs, () => this.#open())
    this.#reopenMs = Math.min(2 * this.#reopenMs, REOPEN_MS_MAX)
  }

  /** Whoever waited for the stream before waits for this one: its first frames tell all. */
  #open(): void {
    this.#change = 0
    this.#stream = this.#client.duplex(this.#node, `${LOG_SERVICE}/${PASSING_STREAM}`, this)
    const filters = [...this.#sink.wanted()]
    this.tell('adds', filters)
    // An answer is needed also where nothing is wanted yet.
    if (filters.length === 0) this.#stream.write(encodeChange({ kind: 'adds', change: ++this.#change, filters }))
    this.#waiters = this.#waiters.map(({ done }) => ({ change: this.#change, done }))
  }
}
