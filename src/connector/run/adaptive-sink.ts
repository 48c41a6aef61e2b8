// SPDX-License-Identifier: Apache-2.0
// Keeps a slow sink from timing out on the same batch for ever. Client libraries report no progress, so a write that fails after a long
// time halves the batch size. A write that cannot shrink gets a longer timeout instead, within what its size justifies (D-2876).
import { waitAtMost } from '#base/async/deadline'
import type { Sink, SinkRecord, SinkServices, SinkType, WriteOutcome } from '../sink/sink.ts'

/** A failure after this long may be due to the batch's size even within the timeout: a gateway gave up, or the link broke. */
const SLOW_FAILURE_MS = 5_000
/** A library's timer may fire slightly early by this clock. */
const TIMER_ACCURACY = 0.95
/** The growth of the batch size after a slow success. A quick one doubles it. */
const CAUTIOUS_GROWTH = 1.03
/** About 16 kbit/s. A write that is slower counts as hung. */
const BYTES_PER_MS_MIN = 2
/** The configured timeout returns once no write has needed more for this long. */
const EXTENSION_TTL_MS = 600_000
const CLOSE_MS_MAX = 5_000

/** A sink without a `timeout` setting is opened as it is: it is local, or a link, which measures its own progress. */
export function openAdaptive(type: SinkType, settings: unknown, services: SinkServices): Sink {
  const { timeout } = (settings ?? {}) as { readonly timeout?: number }
  if (timeout === undefined) return type.open(settings, services)
  const open = (timeoutMs: number): Sink => type.open({ ...(settings as object), timeout: timeoutMs }, services)
  return new AdaptiveSink(services, { open, timeoutMs: timeout, mayShrink: type.deduplicatesBatches !== true })
}

interface AdaptiveOptions {
  readonly open: (timeoutMs: number) => Sink
  /** As configured. */
  readonly timeoutMs: number
  readonly mayShrink: boolean
}

class AdaptiveSink implements Sink {
  recordsMax = Number.POSITIVE_INFINITY
  readonly reach?: () => Promise<WriteOutcome>
  readonly #services: SinkServices
  readonly #options: AdaptiveOptions
  readonly #writes = new Set<Promise<unknown>>()
  #sink: Sink
  #timeoutMs: number
  /** How long the last slow failure took. */
  #failedAfterMs = 0
  /** Monotonic. */
  #extendedUntilMs = 0
  #reopening: Promise<void> | undefined
  #isClosed = false

  constructor(services: SinkServices, options: AdaptiveOptions) {
    this.#services = services
    this.#options = options
    this.#timeoutMs = options.timeoutMs
    this.#sink = options.open(options.timeoutMs)
    // Only called before the first write, and so before any reopening.
    if (this.#sink.reach !== undefined) this.reach = this.#sink.reach.bind(this.#sink)
  }

  checkTogether(records: readonly SinkRecord[]): void {
    this.#sink.checkTogether?.(records)
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    if (this.#reopening !== undefined) {
      await this.#reopening
      // The caller checks again that this node still owns the connector.
      return { kind: 'retry', reason: `reconnecting with a timeout of ${this.#timeoutMs} ms`, afterMs: 0 }
    }
    const { clock } = this.#services
    const startMs = clock.monotonic()
    const writing = this.#sink.write(records)
    let outcome: WriteOutcome | undefined
    this.#writes.add(writing)
    try {
      outcome = await writing
      return outcome
    } finally {
      this.#writes.delete(writing)
      const elapsedMs = clock.monotonic() - startMs
      if (outcome?.kind === 'done') this.#onWritten(records.length, elapsedMs)
      else if (outcome === undefined || (outcome.kind === 'retry' && outcome.taken === undefined)) this.#onFailed(records, elapsedMs)
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (this.#reopening ?? this.#sink.close())
  }

  #onWritten(count: number, elapsedMs: number): void {
    const { timeoutMs } = this.#options
    const nowMs = this.#services.clock.monotonic()
    this.recordsMax = Math.max(this.recordsMax * CAUTIOUS_GROWTH, elapsedMs < this.#failedAfterMs / 3 ? 2 * count : 0)
    if (elapsedMs > timeoutMs) this.#extendedUntilMs = nowMs + EXTENSION_TTL_MS
    else if (this.#timeoutMs > timeoutMs && nowMs >= this.#extendedUntilMs) this.#reopening ??= this.#reopen(timeoutMs)
  }

  #onFailed(records: readonly SinkRecord[], elapsedMs: number): void {
    const { clock, logger, name: connector } = this.#services
    const isTimeout = elapsedMs >= TIMER_ACCURACY * this.#timeoutMs
    if (!isTimeout && elapsedMs < SLOW_FAILURE_MS) return
    if (records.length > 1 && this.#options.mayShrink) {
      this.#failedAfterMs = elapsedMs
      this.recordsMax = Math.min(this.recordsMax, Math.ceil(records.length / 2))
      logger.log('info', 'a sink is slow; its batches shrink', { connector, records: Math.floor(this.recordsMax) })
      return
    }
    const bytes = records.reduce((sum, { id, topic, payload }) => sum + id.length + topic.length + payload.length, 0)
    if (!isTimeout || this.#timeoutMs >= bytes / BYTES_PER_MS_MIN || this.#reopening !== undefined) return
    logger.log('warn', 'a sink is too slow for a large write; its timeout doubles', { connector, bytes, timeoutMs: 2 * this.#timeoutMs })
    this.#extendedUntilMs = clock.monotonic() + EXTENSION_TTL_MS
    this.#reopening = this.#reopen(2 * this.#timeoutMs)
  }

  /** Client libraries take their timeouts when they connect. */
  async #reopen(timeoutMs: number): Promise<void> {
    await Promise.allSettled(this.#writes)
    await waitAtMost(this.#services.clock, CLOSE_MS_MAX, this.#sink.close())
    if (this.#isClosed) return
    this.#sink = this.#options.open(timeoutMs)
    this.#timeoutMs = timeoutMs
    this.#reopening = undefined
  }
}
