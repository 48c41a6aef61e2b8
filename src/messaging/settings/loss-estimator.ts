// SPDX-License-Identifier: Apache-2.0
// Estimates how many stored messages a shorter retention deletes. It reads a bounded number of small pages, spread evenly over the old
// records of all logs, so its cost does not depend on the number of topics or messages (D-2720).

import { LoopShare } from '#base/async/loop-share'
import { ageCutoff } from '#base/clock-correction'
import { FilterList } from '#base/collection/filter-list'
import type { Clock } from '#base/port/clock'
import type { Effect } from '#contract/change/effect'
import type { EngineClient, LogDescription, Position } from '#contract/client/engine-client'
import { bestEffort, ESTIMATE_MS_MAX } from '#contract/http/preview'
import { RecordCursor } from '#contract/record/record-batch'
import { type AgeLoss, type TopicEffect, toEffect } from '#contract/topic/topic-effects'

const LOGS_MAX = 32
const PAGES = 32
/** A stride that is coprime to PAGES, so that sampling is spread out even if time ends it early. */
const PAGE_ORDER = Array.from({ length: PAGES }, (_, at) => (at * 13) % PAGES)
const PAGE = { bytesMax: 64 * 1024, recordsMax: 256, asStored: true }

type Logs = Pick<EngineClient, 'logs' | 'extent' | 'positionAt' | 'read' | 'confirm'>

/** The records of a log that are beyond the new age. */
interface Span {
  readonly log: LogDescription
  readonly from: Position
  readonly to: Position
  /** The number of logs that it stands for. */
  readonly weight: number
}

export class LossEstimator {
  readonly #clock: Clock
  readonly #logs: Logs
  readonly #share: LoopShare

  constructor(clock: Clock, logs: Logs) {
    this.#clock = clock
    this.#logs = logs
    this.#share = new LoopShare(clock)
  }

  /** Gives effects their public form. Those that are not estimated in time, or whose logs fail, have no estimate. */
  async describe(effects: readonly (Effect | TopicEffect)[], isDryRun: boolean): Promise<readonly Effect[]> {
    const deadlineMs = this.#clock.monotonic() + ESTIMATE_MS_MAX[isDryRun ? 'dryRun' : 'change']
    const described: Effect[] = []
    for (const effect of effects) {
      const leftMs = deadlineMs - this.#clock.monotonic()
      const estimate =
        'filters' in effect && leftMs > 0 ? await bestEffort(this.#clock, leftMs, this.#estimate(effect, deadlineMs)) : undefined
      described.push({ ...('filters' in effect ? toEffect(effect) : effect), ...(estimate && { estimate }) })
    }
    return described
  }

  async #estimate({ filters, loss }: TopicEffect, deadlineMs: number): Promise<Effect['estimate']> {
    if (loss === undefined) return undefined
    const spans = await this.#spansOf(
      filters,
      loss,
      Math.max(0, Math.floor(ageCutoff(this.#clock, this.#clock.realtime(), loss.olderThanMs))),
    )
    if (spans === undefined) return undefined
    const positions = spans.reduce((sum, { from, to }) => sum + to - from, 0)
    const total = { messages: 0, bytes: 0, isComplete: true }
    const step = Math.ceil(positions / PAGES)
    // Leaves time for the pages in flight.
    const stopMs = (this.#clock.monotonic() + deadlineMs) / 2
    const sampling = spans.map(async (span) => {
      const sampled = { positions: 0, messages: 0, bytes: 0 }
      for (const from of PAGE_ORDER.map((page) => span.from + page * step).filter((start) => start < span.to)) {
        const to = Math.min(from + step, span.to)
        const { messages, bytes, scale } = await this.#sample({ ...span, from, to }, filters, loss)
        sampled.positions += to - from
        sampled.messages += messages * scale
        sampled.bytes += bytes * scale
        total.isComplete &&= scale === 1
        if (this.#clock.monotonic() >= stopMs) break
      }
      const scale = (span.to - span.from) / Math.max(1, sampled.positions)
      total.messages += sampled.messages * scale
      total.bytes += sampled.bytes * scale
      total.isComplete &&= scale <= 1
    })
    await Promise.all(sampling)
    // A sample without a match does not show that there is none.
    const isUnknown = total.messages === 0 && !(total.isComplete && spans.every(({ weight }) => weight === 1))
    return isUnknown ? undefined : { messages: Math.round(total.messages), bytes: Math.round(total.bytes) }
  }

  /** Undefined if a log does not answer. */
  async #spansOf(filters: readonly string[], loss: AgeLoss, cutoffMs: number): Promise<readonly Span[] | undefined> {
    const logs = this.#logs
    const wanted = new FilterList(filters.map((filter) => ({ filter })))
    const stored = logs.logs().filter((log) => log.storage !== 'memory' && loss.logs === kindOf(log))
    const chosen = [
      ...spread(stored.filter(({ topic }) => topic === undefined)),
      ...spread(stored.filter(({ topic }) => topic !== undefined && wanted.first(topic) !== undefined)),
    ]
    const ids = chosen.map(({ log }) => log.id)
    if ([...(await logs.confirm(ids)).values()].some(({ kind }) => kind === 'stale' || kind === 'unknown')) return undefined
    const spans = chosen.map(async ({ log, weight }) => {
      const from = logs.extent(log.id).first
      return { log, weight, from, to: Math.max(from, await logs.positionAt(log.id, cutoffMs)) }
    })
    return await Promise.all(spans)
  }

  /** Counts the first page of a span. `scale` extrapolates to the rest. */
  async #sample({ log, from, to, weight }: Span, filters: readonly string[], { includes }: AgeLoss) {
    const { batches, next } = await this.#logs.read({ log: log.id, from, filters, ...PAGE })
    await this.#share.enter()
    const cursor = new RecordCursor()
    let [messages, bytes] = [0, 0]
    for (const batch of batches)
      for (cursor.reset(batch); cursor.next() && cursor.position < to; ) {
        const count = Math.min(cursor.position + cursor.count, to) - Math.max(cursor.position, from)
        if (count <= 0 || !includes(batch.topics[cursor.topic] as string)) continue
        messages += count
        bytes += ((cursor.end - cursor.payloadStart) * count) / cursor.count
      }
    return { messages, bytes, scale: (weight * (to - from)) / Math.max(1, Math.min(next, to) - from) }
  }
}

const kindOf = ({ partition, holdsPartitions }: LogDescription): AgeLoss['logs'] => (partition || holdsPartitions ? 'partitions' : 'others')

/** At most LOGS_MAX of the logs, evenly spaced. */
function spread(logs: readonly LogDescription[]): readonly Pick<Span, 'log' | 'weight'>[] {
  const chosen = logs.filter((_, at) => at % Math.ceil(logs.length / LOGS_MAX) === 0)
  return chosen.map((log) => ({ log, weight: logs.length / chosen.length }))
}
