// SPDX-License-Identifier: Apache-2.0
// ListOffsets and OffsetForLeaderEpoch. A response reflects every write acknowledged before the request, on any node.

import type { LoopShare } from '#base/async/loop-share'
import { SLICE_ITEMS } from '#base/async/slicer'
import type { SharedPartitionClient } from '#contract/client/shared-partition-client'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { Call, Caller } from '../service.ts'
import type { EpochStarts, LeaderEpochs } from '../topic/leader-epochs.ts'
import { firstOffsetOfEpoch } from '../topic/memory/partition-homes.ts'
import { isHostedElsewhere, type KafkaTopic, type KafkaTopics, partitionOf } from '../topic/topic.ts'
import { type LIST_OFFSETS, type OFFSET_FOR_LEADER_EPOCH, READ_COMMITTED } from './fetch-api.ts'
import type { GeneratedPartition } from './generated-partition.ts'
import type { PartitionEnds } from './partition-ends.ts'
import type { NamedTopic, PartitionLookup } from './partition-lookup.ts'
import { codeOfFailure } from './read-failure.ts'
import type { TimedOffset, TimeSearch } from './time-search.ts'

export interface OffsetDeps {
  readonly topics: Pick<KafkaTopics, 'logOf'>
  readonly shared: Pick<SharedPartitionClient, 'offsetAt'>
  readonly lookup: PartitionLookup
  readonly epochs: LeaderEpochs
  readonly ends: PartitionEnds
  readonly search: TimeSearch
  readonly share: LoopShare
  readonly generated: GeneratedPartition
}

/** Sentinel timestamps of ListOffsets. -5 (latest tiered) and -6 (earliest pending upload) find nothing, as without tiered storage. */
const TIMESTAMP = { latest: -1, earliest: -2, newest: -3, earliestLocal: -4 } as const
/** The first version of ListOffsets that has each sentinel, from -1 down. */
const SENTINEL_VERSIONS = [0, 0, 7, 8, 9, 11]

const isKnownIn = (version: number, timeMs: number): boolean =>
  timeMs >= 0 || version >= (SENTINEL_VERSIONS[-1 - timeMs] ?? Number.POSITIVE_INFINITY)

/** Only a search by time yields a time. */
type FoundOffset = Pick<TimedOffset, 'offset'> & Partial<TimedOffset>

interface Outcome {
  readonly index: number
  readonly error: KafkaError
}

export class OffsetService {
  readonly #deps: OffsetDeps

  constructor(deps: OffsetDeps) {
    this.#deps = deps
  }

  async list(
    { topics, isolation }: RequestOf<typeof LIST_OFFSETS>,
    { caller, version }: Pick<Call, 'caller' | 'version'>,
  ): Promise<ResponseOf<typeof LIST_OFFSETS>> {
    const { epochs } = this.#deps
    return {
      topics: await this.#answerEach(
        topics,
        caller,
        ({ leaderEpoch, timeMs }) => (isKnownIn(version, timeMs) ? epochs.check(leaderEpoch, caller) : KAFKA_ERROR.unsupportedVersion),
        async (topic, { index, timeMs, offsetsMax }) => {
          const withList = (found: FoundOffset | undefined) => found && { ...found, offsets: offsetsMax > 0 ? [found.offset] : [] }
          if (topic.isInternal) return withList(await this.#generatedOffsetAt(caller, timeMs))
          const isStable = isolation === READ_COMMITTED && topic.filter === undefined
          const found = await (isStable ? this.#stableOffsetAt(topic, index, timeMs) : this.#offsetAt(topic, index, timeMs))
          return found && { ...withList(found), leaderEpoch: epochs.at(await this.#epochStartsOf(topic, index), found.offset) }
        },
      ),
    }
  }

  async endOfEpoch(
    { topics }: RequestOf<typeof OFFSET_FOR_LEADER_EPOCH>,
    caller: Caller,
  ): Promise<ResponseOf<typeof OFFSET_FOR_LEADER_EPOCH>> {
    const { epochs, ends } = this.#deps
    return {
      topics: await this.#answerEach(
        topics,
        caller,
        ({ currentEpoch }) => epochs.check(currentEpoch, caller),
        async (topic, { index, leaderEpoch }) =>
          epochs.endOf(await this.#epochStartsOf(topic, index), leaderEpoch, ends.ofLog(topic, index).end),
      ),
    }
  }

  async #answerEach<Partition extends { readonly index: number }, Found extends object>(
    named: readonly NamedTopic<Partition>[],
    caller: Caller,
    errorOf: (partition: Partition) => KafkaError | undefined,
    find: (topic: KafkaTopic, partition: Partition) => Promise<Found | undefined>,
  ): Promise<readonly { readonly name: string; readonly partitions: readonly (Outcome | (Outcome & Found))[] }[]> {
    const { lookup, ends } = this.#deps
    const byTopic = await lookup.find<Partition, Outcome | { topic: KafkaTopic; index: number; partition: Partition }>(
      named,
      caller,
      (topic, partition) => {
        const error = errorOf(partition)
        return error === undefined ? { topic, index: partition.index, partition } : { index: partition.index, error }
      },
      (error, { index }) => ({ index, error }),
      'describeOffsets',
    )
    const known = byTopic.flat().filter((one) => 'topic' in one)
    const failures = await ends.catchUpEach(known, caller)
    const topics = []
    let answered = 0
    for (const [at, { name }] of named.entries()) {
      const partitions: Outcome[] = []
      for (const one of byTopic[at] ?? []) {
        if (++answered % SLICE_ITEMS === 0) await this.#deps.share.enter()
        // A stopping node still sends the response, which must cover every partition.
        const isRefused = caller.isClosed || ('topic' in one && isHostedElsewhere(this.#deps.topics, one.topic, one.index))
        const error = isRefused ? KAFKA_ERROR.notLeaderOrFollower : undefined
        const found =
          'error' in one
            ? one.error
            : (error ?? failures.get(one) ?? (await find(one.topic, one.partition).catch((cause: unknown) => codeOfFailure(cause, caller))))
        partitions.push({ index: one.index, ...(typeof found === 'number' ? { error: found } : { error: KAFKA_ERROR.none, ...found }) })
      }
      topics.push({ name, partitions })
    }
    return topics
  }

  #epochStartsOf(topic: KafkaTopic, index: number): EpochStarts | Promise<EpochStarts> {
    const { topics, epochs, shared } = this.#deps
    if (topic.isInMemory) return epochs.startsBy(firstOffsetOfEpoch)
    const log = topics.logOf(topic, index)
    if (log === undefined || topic.shared === undefined) return log
    return epochs.startsIn(log, (position) => shared.offsetAt(log, partitionOf(topic, index), position))
  }

  async #generatedOffsetAt(caller: Caller, timeMs: number): Promise<FoundOffset | undefined> {
    const { generated } = this.#deps
    if (timeMs === TIMESTAMP.earliest || timeMs === TIMESTAMP.earliestLocal) return { offset: 0 }
    if (timeMs === TIMESTAMP.latest) return { offset: await generated.end(caller) }
    return timeMs < 0 ? undefined : await generated.firstSince(caller, timeMs)
  }

  /** A search by time finds nothing at or after the last stable offset. */
  async #stableOffsetAt(topic: KafkaTopic, index: number, timeMs: number): Promise<FoundOffset | undefined> {
    const { stableEnd } = this.#deps.ends.ofLog(topic, index)
    if (timeMs === TIMESTAMP.latest) return { offset: stableEnd }
    const found = await this.#offsetAt(topic, index, timeMs)
    return found?.timeMs !== undefined && found.offset >= stableEnd ? undefined : found
  }

  async #offsetAt(topic: KafkaTopic, index: number, timeMs: number): Promise<FoundOffset | undefined> {
    const { topics, ends, search } = this.#deps
    if (timeMs === TIMESTAMP.earliest || timeMs === TIMESTAMP.earliestLocal) return { offset: ends.ofLog(topic, index).first }
    if (timeMs === TIMESTAMP.latest) return { offset: (await ends.of(topic, index)).end }
    const log = topics.logOf(topic, index)
    if (log === undefined) return undefined
    if (timeMs === TIMESTAMP.newest) return await search.newest({ topic, index }, log)
    return timeMs < 0 || timeMs > Number.MAX_SAFE_INTEGER ? undefined : await search.firstSince({ topic, index }, log, timeMs)
  }
}
