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
  /** Only the lag on a view can be an estimate. */
  readonly isLagEstimated?: true | undefined
}

/** A committed offset, the start of a view's added partition, or the start offset of a share group. */
interface GroupPosition extends Lag {
  readonly offset: number
  readonly committedAtMs?: number
}

/** Computes lag for many groups, reading each topic's offsets once. Methods reject if a log read fails. */
export class LagCalculator {
  readonly #topics: KafkaTopics
  readonly #ends: Pick<PartitionEnds, 'of' | 'count'>
  readonly #shares: ShareState
  readonly #budget: ScanBudget | undefined
  readonly #known = new Map<KafkaTopic, Promise<readonly Ends[]>>()

  constructor(topics: KafkaTopics, ends: Pick<PartitionEnds, 'of' | 'count'>, shares: ShareState, budget?: ScanBudget) {
    this.#budget = budget
    this.#shares = shares
    this.#topics = topics
    this.#ends = ends
  }

  /** By partition. */
  endsOf(topic: KafkaTopic): Promise<readonly Ends[]> {
    const ends =
      this.#known.get(topic) ??
      Promise.all(Array.from({ length: topic.partitionCount }, (_, index) => this.#ends.of(topic, index, this.#budget)))
    this.#known.set(topic, ends)
    return ends
  }

  /** Messages removed by retention do not count as lag. */
  async lagOf(topic: KafkaTopic, index: number, offset: number): Promise<Lag> {
    const { first = 0, end = 0 } = (await this.endsOf(topic))[index] ?? {}
    const from = Math.max(first, offset)
    if (from >= end) return { lag: 0 }
    const { messages, isEstimate } = await this.#ends.count(topic, index, from, end, this.#budget)
    return { lag: messages, ...(isEstimate && { isLagEstimated: true }) }
  }

  /** By partition. A share group's lag leaves out the acknowledged records after its start offset. */
  async positionsOf(group: LoadedGroup, topic: KafkaTopic): Promise<ReadonlyMap<number, GroupPosition>> {
    const positions = new Map<number, GroupPosition>()
    for (const [index, { offset, committedAtMs }] of group.offsets.topics.get(topic.id) ?? [])
      positions.set(index, { offset, committedAtMs, ...(await this.lagOf(topic, index, offset)) })
    for (let index = topic.firstAddedPartition ?? topic.partitionCount; index < topic.partitionCount; index++)
      if (!positions.has(index) && startsAtZero(group, topic, index))
        positions.set(index, { offset: 0, ...(await this.lagOf(topic, index, 0)) })
    for (let index = 0; group.members.type === 'share' && index < topic.partitionCount; index++) {
      const progress = await this.#shares.progressOf(group.id, { topic, index })
      if (progress !== undefined)
        positions.set(index, {
          offset: progress.start,
          ...sumOf([{ lag: progress.unsettled }, await this.lagOf(topic, index, progress.next)]),
        })
    }
    return positions
  }

  /** By the name of each topic for which the group has offsets. */
  async lagByTopic(group: LoadedGroup): Promise<ReadonlyMap<string, Lag>> {
    const lags = new Map<string, Lag>()
    for (const id of group.topicIds) {
      const topic = this.#topics.byId(id)
      if (topic !== undefined) lags.set(topic.name, sumOf([...(await this.positionsOf(group, topic)).values()]))
    }
    return lags
  }
}

export const sumOf = (lags: readonly Lag[]): Lag => ({
  lag: lags.reduce((sum, { lag }) => sum + lag, 0),
  ...(lags.some(({ isLagEstimated }) => isLagEstimated) && { isLagEstimated: true }),
})
