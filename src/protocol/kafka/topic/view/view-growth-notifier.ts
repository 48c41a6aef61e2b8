// SPDX-License-Identifier: Apache-2.0
// Decides when a reader, which is a connection or a group, is made to discover the partitions that a view has gained (D-2824).
import type { Clock } from '#base/port/clock'
import type { KafkaTopic } from '../topic.ts'

/** Time for the other brokers to learn of the partitions, because a consumer may ask any of them. */
const DELAY_MS = 2_000
/** Each notice can rebalance a group, and a view of independent topics may grow all the time. */
const INTERVAL_MS_MIN = 30_000

interface Notice {
  partitionCount: number
  /** When the notice is due, or was sent. */
  atMs: number
  isPending: boolean
}

export class ViewGrowthNotifier<Reader extends object> {
  readonly #clock: Pick<Clock, 'monotonic'>
  /** The latest notice, by reader and topic id. */
  readonly #notices = new WeakMap<Reader, Map<string, Notice>>()

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** True once for each notice. `initialCount` is the number of partitions that the reader knew before the first call. */
  shouldNotify(reader: Reader, topic: Pick<KafkaTopic, 'id' | 'filter' | 'partitionCount'>, initialCount = topic.partitionCount): boolean {
    if (topic.filter === undefined) return false
    const notice = this.#noticeOf(reader, topic.id, initialCount)
    const nowMs = this.#clock.monotonic()
    if (!notice.isPending && topic.partitionCount > notice.partitionCount) {
      notice.partitionCount = topic.partitionCount
      notice.atMs = Math.max(nowMs + DELAY_MS, notice.atMs + INTERVAL_MS_MIN)
      notice.isPending = true
    }
    if (!notice.isPending || nowMs < notice.atMs) return false
    notice.atMs = nowMs
    notice.isPending = false
    return true
  }

  #noticeOf(reader: Reader, topicId: string, partitionCount: number): Notice {
    const notices = this.#notices.get(reader) ?? new Map<string, Notice>()
    const known = notices.get(topicId)
    if (known !== undefined) return known
    const notice = { partitionCount, atMs: Number.NEGATIVE_INFINITY, isPending: false }
    this.#notices.set(reader, notices.set(topicId, notice))
    return notice
  }
}
