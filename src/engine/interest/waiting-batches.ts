// SPDX-License-Identifier: Apache-2.0
// Keeps live delivery in order while payloads come from an archive. A log's batches wait from its first unresolved one on, as pointers.
// Other logs are not affected (D-2012). The batches of a moved topic wait here too, until those in its former log are delivered.
import { must } from '#base/assert'
import { Backoff } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import { Ring } from '#base/collection/ring'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { LogId, Position, StripeLineage } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { type Payloads, payloadBytesOf } from '../log/read/payloads.ts'

const MIB = 1024 * 1024
/** For all logs together. Beyond it, subscribers read a log themselves, as they do when a feed falls behind. */
const WAITING_BYTES_MAX = 32 * MIB
/** The estimated memory overhead of a batch's objects. */
const BATCH_OVERHEAD_BYTES = 512
/** The payloads that one log resolves at a time. */
const WINDOW_BYTES = 4 * MIB
const RETRY = { initialMs: 50, maxMs: 1_000 }

export type WaitingPorts = Pick<Ports, 'clock' | 'probe' | 'crash'>

export interface WaitingSink {
  /** `liveEnd` has passed the batch already. */
  deliver(log: LogId, batch: RecordBatch): void
  /** The records from `from` on will not be delivered. */
  skip(log: LogId, from: Position): void
}

/** The order of live delivery across splits and handovers. */
export interface LiveOrder extends Pick<StripeLineage, 'pause'> {
  holds(log: LogId, batch: RecordBatch): boolean
}

export class WaitingBatches {
  order: LiveOrder | undefined
  readonly #ports: WaitingPorts
  readonly #payloads: Payloads
  readonly #sink: WaitingSink
  readonly #bytesMax: number
  /** No queue is empty. */
  readonly #queues = new Map<LogId, Ring<RecordBatch>>()
  #bytes = 0

  constructor(ports: WaitingPorts, payloads: Payloads, sink: WaitingSink, bytesMax = WAITING_BYTES_MAX) {
    this.#ports = ports
    this.#payloads = payloads
    this.#sink = sink
    this.#bytesMax = bytesMax
  }

  has(log: LogId): boolean {
    return this.#queues.size > 0 && this.#queues.has(log)
  }

  /** The start of the first waiting batch; undefined if none waits. */
  liveEnd(log: LogId): Position | undefined {
    return this.#queues.size === 0 ? undefined : this.#queues.get(log)?.at(0)?.basePosition
  }

  add(log: LogId, batch: RecordBatch): void {
    if (this.#bytes + sizeOf(batch) > this.#bytesMax) {
      this.#skip(log, batch.basePosition)
      return
    }
    const queue = this.#queues.get(log) ?? new Ring<RecordBatch>()
    // A batch from a feed is a view of a larger frame.
    queue.push(batch.copy())
    this.#bytes += sizeOf(batch)
    if (queue.size > 1) return
    this.#queues.set(log, queue)
    this.#ports.probe.reached(batch.hasPointers ? 'engine.external.live-held' : 'stripe-split.live-held')
    this.#drain(log, queue).catch((error: Error) => this.#ports.crash(error))
  }

  /** Discards a log's batches, because subscribers are about to read it from `from` on. Returns where they must start instead. */
  discard(log: LogId, from: Position): Position {
    const queue = this.#queues.get(log)
    if (queue === undefined) return from
    const first = Math.min(from, this.liveEnd(log) ?? from)
    while (queue.size > 0) this.#shift(log, queue)
    return first
  }

  clear(): void {
    for (const log of this.#queues.keys()) this.discard(log, 0)
  }

  async #drain(log: LogId, queue: Ring<RecordBatch>): Promise<void> {
    const backoff = new Backoff(RETRY)
    // The batches that are committed in one turn form one window.
    await undefined
    while (queue.size > 0) {
      const window = windowOf(queue, (batch) => this.order?.holds(log, batch) === true)
      if (window.length === 0) {
        await this.order?.pause()
        continue
      }
      try {
        for (const batch of await this.#payloads.resolve(window)) {
          if (queue.size === 0) return
          this.#shift(log, queue)
          this.#sink.deliver(log, batch)
        }
        backoff.reset()
      } catch (error) {
        if (isPlatformError(error, ERROR_CODES.stopping)) return
        if (isPlatformError(error, ERROR_CODES.notReady)) await sleep(this.#ports.clock, backoff.next())
        else if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
        // Reads find the pack that has replaced the object, or report the corruption to each subscriber.
        else if (queue.size > 0) this.#skip(log, Number.POSITIVE_INFINITY)
      }
    }
  }

  #skip(log: LogId, from: Position): void {
    this.#ports.probe.reached('engine.external.live-skipped')
    this.#sink.skip(log, this.discard(log, from))
  }

  #shift(log: LogId, queue: Ring<RecordBatch>): void {
    this.#bytes -= sizeOf(must(queue.shift(), 'no queue is empty'))
    if (queue.size === 0) this.#queues.delete(log)
  }
}

const sizeOf = ({ bytes }: RecordBatch): number => bytes.length + BATCH_OVERHEAD_BYTES

function windowOf(queue: Ring<RecordBatch>, isHeld: (batch: RecordBatch) => boolean): readonly RecordBatch[] {
  const window: RecordBatch[] = []
  for (let bytes = 0; bytes < WINDOW_BYTES && window.length < queue.size; ) {
    const batch = queue.at(window.length) as RecordBatch
    if (isHeld(batch)) break
    window.push(batch)
    bytes += payloadBytesOf(batch)
  }
  return window
}
