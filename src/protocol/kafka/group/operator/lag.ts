// SPDX-License-Identifier: Apache-2.0
// Consumer lag.
import type { ScanBudget } from '#messaging'
import type { Ends, PartitionEnds } from '../../fetch/partition-ends.ts'
import type { KafkaTopic, KafkaTopics } from '../../topic/topic.ts'
import { startsAtZero } from '../added-partitions.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import type { ShareState } from '../share-state.ts'

export interface Lag {
  readonly lag: number
  /** Only the lag on a view, an unavailable log or a partition without a committed offset can be an estimate. */
  readonly isLagEstimated?: true | undefined
}

/** A committed offset, the start of a view's added partition, or the start offset of a share group. */
interface GroupPosition extends Lag {
  readonly offset: number
  readonly committedAtMs?: number
}

type LagEnds = Pick<PartitionEnds, 'of' | 'count' | 'ofUnavailable'>

const indexesOf = ({ partitionCount }: KafkaTopic): readonly number[] => [...new Array(partitionCount).keys()]

/** Computes lag for many groups, reading each partition's offsets once. Methods reject if a log read fails. */
export class LagCalculator {
  readonly #topics: KafkaTopics
  readonly #ends: LagEnds
  readonly #shares: ShareState
  readonly #budget: ScanBudget | undefined
  readonly #known = new Map<KafkaTopic, Promise<Ends>[]>()

  constructor(topics: KafkaTopics, ends: LagEnds, shares: ShareState, budget?: ScanBudget) {
    this.#budget = budget
    this.#shares = shares
    this.#topics = topics
    this.#ends = ends
  }

  /** By partition. */
  endsOf(topic: KafkaTopic): Promise<readonly Ends[]> {
    return Promise.all(indexesOf(topic).map((index) => this.#endsAt(topic, index)))
  }

  #endsAt(topic: KafkaTopic, index: number): Promise<Ends> {
    const stale = this.#ends.ofUnavailable(topic, index)
    if (stale !== undefined) return Promise.resolve(stale)
    const known = this.#known.get(topic) ?? []
    this.#known.set(topic, known)
    known[index] ??= this.#ends.of(topic, index, this.#budget)
    return known[index]
  }

  #isUnavailable(topic: KafkaTopic, index: number): boolean {
    return this.#ends.ofUnavailable(topic, index) !== undefined
  }

  /** Messages removed by retention do not count as lag. */
  async lagOf(topic: KafkaTopic, index: number, offset: number): Promise<Lag> {
    const { first, end } = await this.#endsAt(topic, index)
    const from = Math.max(first, offset)
    if (this.#isUnavailable(topic, index)) return { lag: Math.max(0, end - from), isLagEstimated: true }
    if (from >= end) return { lag: 0 }
    const { messages, isEstimate } = await this.#ends.count(topic, index, from, end, this.#budget)
    return { lag: messages, ...(isEstimate && { isLagEstimated: true }) }
  }

  /** By partition. A share group's lag leaves out the acknowledged records after its start offset. */
  async positionsOf(group: LoadedGroup, topic: KafkaTopic, indexes = indexesOf(topic)): Promise<ReadonlyMap<number, GroupPosition>> {
    const positions = new Map<number, GroupPosition>()
    await Promise.all(indexes.map((index) => this.#endsAt(topic, index)))
    for (const index of indexes) {
      const committed = group.offsets.topics.get(topic.id)?.get(index)
      if (committed !== undefined) {
        const { offset, committedAtMs } = committed
        positions.set(index, { offset, committedAtMs, ...(await this.lagOf(topic, index, offset)) })
      } else if (startsAtZero(group, topic, index)) positions.set(index, { offset: 0, ...(await this.lagOf(topic, index, 0)) })
      if (group.members.type !== 'share' || this.#isUnavailable(topic, index)) continue
      const progress = await this.#shares.progressOf(group.id, { topic, index })
      if (progress !== undefined)
        positions.set(index, {
          offset: progress.start,
          ...sumOf([{ lag: progress.unsettled }, await this.lagOf(topic, index, progress.next)]),
        })
    }
    return positions
  }

  /**
   * `positionsOf`, and a consumer group's partitions without an offset. They count from their start, as an estimate, because a consumer with
   * auto.offset.reset=latest skips what was there when it began.
   */
  async lagsOf(group: LoadedGroup, topic: KafkaTopic): Promise<ReadonlyMap<number, Lag & Partial<GroupPosition>>> {
    const lags = new Map<number, Lag & Partial<GroupPosition>>(await this.positionsOf(group, topic))
    if (group.members.type === 'share') return lags
    for (const index of indexesOf(topic).filter((one) => !lags.has(one))) {
      const { lag } = await this.lagOf(topic, index, 0)
      if (lag > 0) lags.set(index, { lag, isLagEstimated: true })
    }
    return lags
  }

  /** By topic name. */
  async lagByTopic(group: LoadedGroup, topicIds: Iterable<string>): Promise<ReadonlyMap<string, Lag>> {
    const lags = new Map<string, Lag>()
    for (const id of topicIds) {
      const topic = this.#topics.byId(id)
      if (topic === undefined) continue
      const lag = sumOf([...(await this.lagsOf(group, topic)).values()])
      const isPartial = indexesOf(topic).some((index) => this.#isUnavailable(topic, index))
      lags.set(topic.name, isPartial ? { ...lag, isLagEstimated: true } : lag)
    }
    return lags
  }
}

export const sumOf = (lags: readonly Lag[]): Lag => ({
  lag: lags.reduce((sum, { lag }) => sum + lag, 0),
  ...(lags.some(({ isLagEstimated }) => isLagEstimated) && { isLagEstimated: true }),
})
