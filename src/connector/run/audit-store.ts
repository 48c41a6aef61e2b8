// SPDX-License-Identifier: Apache-2.0
// Presents the audit log to a sink connector as a few logs with the one topic '$audit'. The entries never enter a message log, where
// clients could reach them.
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import { AUDIT_FILTER, type AuditExtent, type AuditFeed } from '#contract/client/audit'
import {
  type Extent,
  type LogDescription,
  type LogId,
  PROVISIONAL_LOGS,
  type ReadRequest,
  type ReadResult,
} from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { PUBLISHER_NONE } from '#contract/record/record-batch'
import type { Offsets } from '../link/cursor.ts'
import type { ReadStore } from './log-reader.ts'

const REFRESH_MS = 500
const QOS_1 = 1
const NO_HEADERS = Buffer.alloc(0)

/** Counts down from the highest id that a log can have, so that saved offsets are never taken for those of a real log. */
const logOf = (stream: number): LogId => PROVISIONAL_LOGS - 1 - stream
const streamOf = logOf

export async function auditOffsets(feed: AuditFeed, start: 'latest' | 'earliest'): Promise<Offsets> {
  return (await feed.extents()).map(({ first, end }, stream) => [logOf(stream), start === 'earliest' ? first : end])
}

/** A recovery can leave a stream shorter than its offset. It is then exported again, because its positions are reused. */
export async function withinAudit(feed: AuditFeed, places: Offsets): Promise<Offsets> {
  const extents = await feed.extents()
  return places.map(([log, next]) => {
    const extent = extents[streamOf(log)]
    return [log, extent !== undefined && next > extent.end ? extent.first : next]
  })
}

export class AuditStore implements ReadStore {
  readonly idlePollMs = REFRESH_MS
  readonly #feed: AuditFeed
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #logs: readonly LogDescription[]
  #extents: readonly AuditExtent[] = []
  #nextRefreshMs = Number.NEGATIVE_INFINITY
  #onGrown: (() => void) | undefined

  constructor(feed: AuditFeed, clock: Pick<Clock, 'monotonic'>) {
    this.#feed = feed
    this.#clock = clock
    this.#logs = Array.from({ length: feed.streamCount }, (_, stream) => ({
      id: logOf(stream),
      storage: 'rocksdb',
      model: 'independent',
      topic: AUDIT_FILTER,
    }))
  }

  /** The reader calls this for every poll, which drives the refresh. */
  logs(): readonly LogDescription[] {
    if (this.#clock.monotonic() >= this.#nextRefreshMs) void this.#refresh()
    return this.#logs
  }

  describe(log: LogId): LogDescription | undefined {
    return this.#logs[streamOf(log)]
  }

  extent(log: LogId): Extent {
    return this.#extents[streamOf(log)] ?? { first: 0, end: 0 }
  }

  onceGrown(listener: () => void): void {
    this.#onGrown = listener
  }

  async read({ log, from: position }: ReadRequest): Promise<ReadResult> {
    const { from, next, entries } = await this.#feed.read(streamOf(log), position)
    const batches = entries.map(({ position, timeMs, json }) => {
      const builder = new RecordBatchBuilder()
      builder.append(builder.topic(AUDIT_FILTER), QOS_1, PUBLISHER_NONE, 0, -1, NO_HEADERS, json, 0, json.length)
      const batch = builder.build()
      batch.stamp(position, timeMs, 0)
      return batch
    })
    return { batches, from, next, atEnd: next >= this.extent(log).end }
  }

  async #refresh(): Promise<void> {
    this.#nextRefreshMs = Number.POSITIVE_INFINITY
    const before = this.#extents
    this.#extents = (await this.#feed.extents().catch(ignoreFailure)) ?? before
    this.#nextRefreshMs = this.#clock.monotonic() + REFRESH_MS / 2
    if (this.#extents.every(({ end }, stream) => end === before[stream]?.end)) return
    const listener = this.#onGrown
    this.#onGrown = undefined
    listener?.()
  }
}
