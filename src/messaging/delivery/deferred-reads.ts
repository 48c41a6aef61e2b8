// SPDX-License-Identifier: Apache-2.0
// Reads deferred packed records for QoS 0 subscribers, which have no cursor of their own. A backlog is a position in a log, so it holds no messages (D-995).

import { sleep } from '#base/async/sleep'
import { isPlatformError, messageOf } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'

const PAGE_BYTES = 256 * 1024
/** Pages of one log before the next log is served. Switching more often would evict unpacked records before they are used. */
const PAGES_EACH = 32
const BACKPRESSURE_MS = 5

export interface DeferredSink {
  readonly topics: readonly string[]
  isWanted(): boolean
  isCongested(): boolean
  deliver(batch: RecordBatch): void
}

interface Backlog {
  next: Position
  readonly sink: DeferredSink
}

type ReadPorts = Pick<Ports, 'clock' | 'logger'>

export class DeferredReads {
  readonly #ports: ReadPorts
  readonly #store: Pick<EngineClient, 'read' | 'extent'>
  /** In round-robin order. */
  readonly #backlogs = new Map<LogId, Backlog>()
  #isReading = false

  constructor(ports: ReadPorts, store: Pick<EngineClient, 'read' | 'extent'>) {
    this.#ports = ports
    this.#store = store
  }

  has(log: LogId): boolean {
    return this.#backlogs.has(log)
  }

  /** Reads from `from` until it reaches the end of the log. Does nothing if the log is being read already. */
  add(log: LogId, from: Position, sink: DeferredSink): void {
    if (this.has(log) || !sink.isWanted()) return
    this.#backlogs.set(log, { next: from, sink })
    if (!this.#isReading) void this.#readAll()
  }

  async #readAll(): Promise<void> {
    this.#isReading = true
    for (const [log, backlog] of this.#backlogs) {
      const hasFailed = !(await this.#readSome(log, backlog))
      this.#backlogs.delete(log)
      if (!hasFailed && this.#isPending(log, backlog)) this.#backlogs.set(log, backlog)
    }
    this.#isReading = false
  }

  /** False when the log cannot be read. */
  async #readSome(log: LogId, backlog: Backlog): Promise<boolean> {
    const { clock, logger } = this.#ports
    const { sink } = backlog
    try {
      for (let left = PAGES_EACH; left > 0 && this.#isPending(log, backlog); left--) {
        const { batches, next } = await this.#store.read({ log, from: backlog.next, filters: sink.topics, bytesMax: PAGE_BYTES })
        for (const batch of batches) sink.deliver(batch)
        backlog.next = next
        await new Promise<void>((resolve) => clock.endOfTurn(resolve))
        while (sink.isCongested()) await sleep(clock, BACKPRESSURE_MS)
      }
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      logger.log('warn', 'QoS 0 subscribers miss messages of a partition that cannot be read', { log, reason: messageOf(error) })
      return false
    }
  }

  #isPending(log: LogId, { next, sink }: Backlog): boolean {
    return next < this.#store.extent(log).end && sink.isWanted()
  }
}
