// SPDX-License-Identifier: Apache-2.0
// Serves the partition of __consumer_offsets. A client gets only the records that OffsetFetch and DescribeGroups would show it.
import { SLICE_ITEMS, type Sliced, Slicer } from '#base/async/slicer'
import type { GeneratedPage, GeneratedPartition } from '../fetch/generated-partition.ts'
import type { TimedOffset } from '../fetch/time-search.ts'
import type { GroupDeps } from '../group/service/group-deps.ts'
import { encodeHeaders, KafkaBatchWriter } from '../record/kafka-batch-writer.ts'
import type { Caller } from '../service.ts'
import { noteViewLag } from '../topic/topic-notices.ts'
import { type OffsetsCollector, ROUND_PAUSE_MS } from './offsets-collector.ts'
import { OFFSETS_PER_MS, type OffsetRecord } from './offsets-log.ts'
import { encodeKey, encodeValue } from './record-format.ts'

const NO_HEADERS = encodeHeaders([])
const BATCH_BYTES_MAX = 1024 * 1024
/** The most that a record takes besides its key and value. */
const RECORD_OVERHEAD_BYTES = 32
const OFFSET_DELTA_MAX = 2 ** 31 - 1
/** A consumer that comes from a broker whose clock is ahead by less than this waits. Sarama never recovers from OFFSET_OUT_OF_RANGE. */
const CLOCK_SKEW_MS_MAX = 300_000

export class OffsetsReader implements GeneratedPartition {
  readonly pollMs = ROUND_PAUSE_MS
  readonly #deps: GroupDeps
  readonly #collector: OffsetsCollector
  readonly #slicer: Slicer
  readonly #warned = new WeakSet<Caller>()

  constructor(deps: GroupDeps, collector: OffsetsCollector) {
    this.#deps = deps
    this.#collector = collector
    this.#slicer = new Slicer(deps.ports.clock)
  }

  async read(caller: Caller, offset: number, bytesMax: number): Promise<GeneratedPage | undefined> {
    const log = await this.#collector.current(offset)
    if (offset < 0 || offset > Math.max(log.end, (this.#deps.ports.clock.realtime() + CLOCK_SKEW_MS_MAX) * OFFSETS_PER_MS)) return undefined
    const { isCut, ...page } = await this.#slicer.run(this.#pageOf(caller, log.from(offset), offset, Math.min(bytesMax, BATCH_BYTES_MAX)))
    return isCut ? { ...page, end: log.end } : page
  }

  /** Follows the caller's last record, because monitors wait until they have read up to it. */
  async end(caller: Caller): Promise<number> {
    const last = await this.#slicer.run(this.#find(caller, (await this.#collector.current()).newestFirst(), 0))
    return last === undefined ? 0 : last.offset + 1
  }

  async firstSince(caller: Caller, timeMs: number): Promise<TimedOffset | undefined> {
    return await this.#slicer.run(this.#find(caller, (await this.#collector.current()).from(0), timeMs))
  }

  *#find(caller: Caller, records: Iterable<OffsetRecord>, sinceMs: number): Sliced<TimedOffset | undefined> {
    let count = 0
    for (const record of records) {
      if (record.timeMs >= sinceMs && this.#maySee(caller, record)) return { offset: record.offset, timeMs: record.timeMs }
      if (++count % SLICE_ITEMS === 0) yield
    }
    return undefined
  }

  *#pageOf(caller: Caller, records: Iterable<OffsetRecord>, from: number, bytesMax: number): Sliced<GeneratedPage & { isCut: boolean }> {
    const writer = new KafkaBatchWriter()
    let [count, end, isCut] = [0, from, false]
    let base: number | undefined
    for (const record of records) {
      if (++count % SLICE_ITEMS === 0) yield
      if (!this.#maySee(caller, record)) continue
      const { offset, timeMs, group, row, isTombstone } = record
      const [key, value] = [encodeKey(group, row), isTombstone ? null : encodeValue(row)]
      const bytes = writer.size + key.length + (value?.length ?? 0) + RECORD_OVERHEAD_BYTES
      isCut = base !== undefined && (bytes > bytesMax || offset - base > OFFSET_DELTA_MAX)
      if (isCut) break
      writer.add(offset, timeMs, key, value, NO_HEADERS)
      base ??= offset
      end = offset + 1
    }
    return { messages: writer.count, batch: base === undefined ? undefined : writer.finish(false), end, isCut }
  }

  #maySee(caller: Caller, { group, row }: OffsetRecord): boolean {
    const { permissions } = caller
    const topic = 'topic' in row ? this.#deps.topics.byName(row.topic) : undefined
    const isAllowed =
      permissions.can('describe', 'group', group) && ('members' in row || permissions.can('describe', 'topic', row.topic, topic?.filter))
    if (isAllowed && topic?.filter !== undefined) noteViewLag(caller, topic)
    if (!isAllowed && !this.#warned.has(caller)) {
      this.#warned.add(caller)
      caller.refused('a reader of __consumer_offsets does not get the groups and topics that it may not describe', { group })
    }
    return isAllowed
  }
}
