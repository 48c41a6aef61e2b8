// SPDX-License-Identifier: Apache-2.0
// Resolves and authorizes the partitions in a consumer's request.
import { SLICE_ITEMS, type Sliced, type Slicer } from '#base/async/slicer'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import { NO_UUID } from '../codec/field.ts'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { Caller, Operation } from '../service.ts'
import type { PartitionHomes } from '../topic/memory/partition-homes.ts'
import { hasPartition, isHostedElsewhere, type KafkaTopic, type KafkaTopics } from '../topic/topic.ts'
import { codeOfFailure } from './read-failure.ts'

/** A topic in a request: by its id, or without one by its name. */
export interface NamedTopic<Partition extends { readonly index: number } = { readonly index: number }> {
  readonly name: string
  readonly id?: string
  readonly partitions: readonly Partition[]
}

export type FoundTopics = Pick<KafkaTopics, 'byName' | 'byId' | 'upToDate' | 'logOf'> & { readonly homes: Pick<PartitionHomes, 'claim'> }

/** Whether Metadata names this broker as the partition's leader. */
type Leads = (topic: KafkaTopic, index: number) => boolean

/** librdkafka asks for the offsets of one partition at a time, and would time out if each of thousands took a commit of its own. */
const CLAIM_BLOCK = 256

export class PartitionLookup {
  readonly #slicer: Slicer
  readonly #topics: FoundTopics
  readonly #liveness: Pick<ClusterLiveness, 'hasMetadata'> | undefined
  readonly #leads: Leads

  constructor(topics: FoundTopics, liveness: Pick<ClusterLiveness, 'hasMetadata'> | undefined, slicer: Slicer, leads: Leads) {
    this.#leads = leads
    this.#slicer = slicer
    this.#topics = topics
    this.#liveness = liveness
  }

  /** Whether this node has lost the meta service and may serve stale data. */
  get isCutOff(): boolean {
    return this.#liveness?.hasMetadata === false
  }

  /** Maps each requested partition through `found` or `refused`, in request order. */
  async find<Partition extends { readonly index: number }, Result>(
    named: readonly NamedTopic<Partition>[],
    caller: Caller,
    found: (topic: KafkaTopic, partition: Partition) => Result,
    refused: (error: KafkaError, partition: Partition) => Result,
    operation: Operation = 'read',
  ): Promise<readonly (readonly Result[])[]> {
    let failure: KafkaError | undefined = this.isCutOff ? KAFKA_ERROR.notLeaderOrFollower : undefined
    const isKnown = (one: NamedTopic): boolean => one.partitions.every(({ index }) => hasPartition(this.#topicOf(one), index))
    if (failure === undefined && !named.every(isKnown))
      failure = await this.#topics.upToDate().then(
        () => undefined,
        (error: unknown) => codeOfFailure(error, caller),
      )
    if (failure === undefined && named.some((one) => this.#topicOf(one)?.isInMemory)) await this.#claim(named, caller, operation)
    return await this.#slicer.run(
      mapPartitions(named, (one) => {
        const topic = this.#topicOf(one)
        const refusal = this.#refusalOf(one, topic, caller, operation, failure)
        return (partition) => {
          if (refusal !== undefined || !hasPartition(topic, partition.index))
            return refused(refusal ?? failure ?? KAFKA_ERROR.unknownTopicOrPartition, partition)
          return isHostedElsewhere(this.#topics, topic, partition.index)
            ? refused(KAFKA_ERROR.notLeaderOrFollower, partition)
            : found(topic, partition)
        }
      }),
    )
  }

  /** Makes this broker the home of the memory partitions that have none. A failure leaves them without one. */
  async #claim(named: readonly NamedTopic[], caller: Caller, operation: Operation): Promise<void> {
    const claims = named.flatMap((one) => {
      const topic = this.#topicOf(one)
      if (!topic?.isInMemory || !caller.permissions.can(operation, 'topic', topic.name)) return []
      const indexes = one.partitions.flatMap(({ index }) => (hasPartition(topic, index) ? index : []))
      return this.#topics.homes.claim(topic, [...indexes, ...this.#neighboursOf(topic, indexes)]) ?? []
    })
    await Promise.all(claims).catch((error: unknown) => codeOfFailure(error, caller))
  }

  /** In a wide topic, the partitions that clients will ask this broker for, in the blocks of those that it has yet to claim. */
  #neighboursOf(topic: KafkaTopic, indexes: readonly number[]): readonly number[] {
    if (topic.partitionCount <= CLAIM_BLOCK) return []
    const unclaimed = indexes.filter((index) => this.#topics.logOf(topic, index) === undefined && this.#leads(topic, index))
    return [...new Set(unclaimed.map((index) => index - (index % CLAIM_BLOCK)))]
      .flatMap((first) => Array.from({ length: Math.min(CLAIM_BLOCK, topic.partitionCount - first) }, (_, at) => first + at))
      .filter((index) => this.#leads(topic, index))
  }

  /** An unauthorized client does not learn whether a topic exists. */
  #refusalOf(
    named: NamedTopic,
    topic: KafkaTopic | undefined,
    { permissions }: Caller,
    operation: Operation,
    failure: KafkaError | undefined,
  ): KafkaError | undefined {
    if (topic === undefined && isById(named)) return failure ?? KAFKA_ERROR.unknownTopicId
    if (!permissions.may(operation, 'topic', topic?.name ?? named.name, topic?.filter)) return KAFKA_ERROR.topicAuthorizationFailed
    return this.isCutOff ? KAFKA_ERROR.notLeaderOrFollower : undefined
  }

  #topicOf(named: NamedTopic): KafkaTopic | undefined {
    return isById(named) ? this.#topics.byId(named.id) : this.#topics.byName(named.name)
  }
}

const isById = (named: NamedTopic): named is NamedTopic & { readonly id: string } => named.id !== undefined && named.id !== NO_UUID

function* mapPartitions<Partition extends { readonly index: number }, Result>(
  named: readonly NamedTopic<Partition>[],
  mapperOf: (topic: NamedTopic) => (partition: Partition) => Result,
): Sliced<Result[][]> {
  const results: Result[][] = []
  let count = 0
  for (const topic of named) {
    const map = mapperOf(topic)
    const ofTopic: Result[] = []
    for (const partition of topic.partitions) {
      ofTopic.push(map(partition))
      if (++count % SLICE_ITEMS === 0) yield
    }
    if (results.push(ofTopic) % SLICE_ITEMS === 0) yield
  }
  return results
}
