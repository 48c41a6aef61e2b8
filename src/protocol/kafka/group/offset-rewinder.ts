// SPDX-License-Identifier: Apache-2.0
// Moves a group's offsets back when their records are lost. New records get those offsets again, and the group would skip them (D-3942).
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { SharedPartitionClient } from '#contract/client/shared-partition-client'
import type { PartitionEnds, TopicPartition } from '../fetch/partition-ends.ts'
import type { LeaderEpochs } from '../topic/leader-epochs.ts'
import { type KafkaTopic, type KafkaTopics, partitionOf } from '../topic/topic.ts'
import type { CommittedOffset, OffsetBlock } from './core/offset-table.ts'
import type { LoadedGroup } from './loaded-group.ts'

type PartitionOffset = OffsetBlock['offsets'][number]

export interface RewinderDeps {
  readonly topics: Pick<KafkaTopics, 'byId' | 'logOf'>
  readonly epochs: Pick<LeaderEpochs, 'current' | 'keptAfter'>
  readonly ends: Pick<PartitionEnds, 'catchUp' | 'ofLog'>
  readonly shared: Pick<SharedPartitionClient, 'offsetAt'>
}

/** Methods reject with a retriable code. */
export class OffsetRewinder {
  readonly #deps: RewinderDeps

  constructor(deps: RewinderDeps) {
    this.#deps = deps
  }

  get epoch(): number {
    return this.#deps.epochs.current
  }

  /** The blocks that a restore has marked, with each offset at most where its partition ended then. */
  async clamp<Block extends OffsetBlock>(blocks: readonly Block[]): Promise<readonly Block[]> {
    const { topics, ends } = this.#deps
    // A view may only be missing from this node's file. Its blocks then stay as they are stored, with their marks.
    const marked = blocks.flatMap((block) => {
      const [topic, epoch] = [topics.byId(block.topicId), block.restoredEpoch]
      return topic === undefined || epoch === undefined ? [] : { block, topic, epoch }
    })
    // With split roles, the engine begins the epoch at its first start.
    if (marked.some(({ epoch }) => epoch >= this.epoch))
      throw new PlatformError(ERROR_CODES.notReady, 'the restored logs have not joined the cluster yet')
    const uncertain = marked
      .flatMap(({ block, topic }) => block.offsets.map(({ partition }) => ({ topic, index: partition })))
      .filter(({ topic, index }) => topic.shared !== undefined || topics.logOf(topic, index) === undefined)
    if (uncertain.length > 0) await ends.catchUp(uncertain)
    const clamped: Block[] = []
    for (const { block, topic, epoch } of marked)
      clamped.push({ ...block, offsets: await Promise.all(block.offsets.map((one) => this.#clampOne(topic, one, epoch))) })
    return clamped
  }

  /** Restarts the partitions whose log has been discarded and replaced since their commit. Undefined if there are none. */
  restartReplaced(group: LoadedGroup, partitions: readonly TopicPartition[]): Promise<void> | undefined {
    const { topics, ends } = this.#deps
    const outdated = ({ topic, index }: TopicPartition): CommittedOffset | undefined => {
      const committed = group.offsets.get(topic.id, index)
      return committed?.log !== undefined && (topics.logOf(topic, index) ?? 0) > committed.log ? committed : undefined
    }
    const replaced = partitions.filter(outdated)
    if (replaced.length === 0) return undefined
    const restart = ({ topic, index }: TopicPartition): void => {
      const committed = outdated({ topic, index })
      const start = { offset: ends.ofLog(topic, index).first, leaderEpoch: -1, log: topics.logOf(topic, index) }
      if (committed !== undefined) group.offsets.set(topic.id, index, { ...committed, ...start })
    }
    return ends.catchUp(replaced).then(() => group.step(() => replaced.forEach(restart)))
  }

  async #clampOne(topic: KafkaTopic, committed: PartitionOffset, epoch: number): Promise<PartitionOffset> {
    const { topics, epochs, shared } = this.#deps
    // A memory partition never reuses an offset.
    if (topic.isInMemory) return committed
    const log = topics.logOf(topic, committed.partition)
    if (log === undefined) return { ...committed, offset: Math.min(committed.offset, 0), log }
    const position = epochs.keptAfter(log, epoch)
    const end = topic.shared === undefined ? position : await shared.offsetAt(log, partitionOf(topic, committed.partition), position)
    return { ...committed, offset: Math.min(committed.offset, end), log }
  }
}
