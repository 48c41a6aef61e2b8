// SPDX-License-Identifier: Apache-2.0
// Makes a copy of a Kafka topic with the original's offsets. The copy is unfinished, and so closed to producers, until it is completed.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { batchBytesMaxOf, type KafkaContext } from '../context.ts'
import type { CopiedOffsets, GroupDirectory } from '../group/group-directory.ts'
import { Refusal } from '../topic/refusal.ts'
import { MODEL } from '../topic/setting/topic-settings.ts'
import type { Unfinished } from '../topic/topic.ts'
import type { KnownTopic, Topics } from '../topic/topics.ts'
import { PartitionWriter } from './partition-writer.ts'

export interface TopicWriterDeps {
  readonly context: KafkaContext
  readonly topics: Topics
  readonly groups: Pick<GroupDirectory, 'copyOffsets'>
}

export interface TopicCopy extends Pick<KnownTopic, 'partitionCount' | 'replicas' | 'settings' | 'held'> {
  readonly name: string
  /** New and random. The owner stores it before `create`, and finds its topic by it after a restart. */
  readonly id: string
  readonly unfinished: Unfinished
  /** Subscribers of other protocols start at the end of the copy. */
  readonly isHistory: boolean
}

/** Every method can be repeated, also by another writer of the same copy. */
export class TopicWriter {
  readonly #deps: TopicWriterDeps
  readonly #copy: TopicCopy
  readonly #partitions = new Map<number, PartitionWriter>()

  constructor(deps: TopicWriterDeps, copy: TopicCopy) {
    this.#deps = deps
    this.#copy = copy
  }

  /** As of this node's topics. */
  get isComplete(): boolean {
    const topic = this.#topic
    return topic !== undefined && topic.unfinished === undefined
  }

  get #topic(): KnownTopic | undefined {
    const topic = this.#deps.topics.stored(this.#copy.name)
    return topic?.id === this.#copy.id ? topic : undefined
  }

  /** The partitions are always independent, because shared ones have dense offsets from 0. Rejects with conflict if the topic is refused. */
  async create({ validateOnly = false } = {}): Promise<void> {
    const { context, topics } = this.#deps
    const { name, id, partitionCount, replicas, held, unfinished } = this.#copy
    context.compatibility.require('copiedTopics', 'Copying a Kafka topic')
    const isNamed = this.#copy.settings[MODEL] !== undefined || context.config().kafka.defaultModel !== 'independent'
    const values = Object.entries({ ...this.#copy.settings, ...(isNamed && { [MODEL]: 'independent' }) })
    const settings = values.map(([key, value]) => ({ name: key, operation: 'set', value }) as const)
    const copy = { id, unfinished, ...(held && { held }) }
    const outcome = await topics.changes.create({ name, partitionCount, replicationFactor: replicas, settings, copy }, { validateOnly })
    if (!(outcome instanceof Refusal) || (outcome.error === KAFKA_ERROR.topicAlreadyExists && this.#topic !== undefined)) return
    throw new PlatformError(ERROR_CODES.conflict, `the Kafka topic '${name}' cannot be created: ${outcome.message}`)
  }

  partition(index: number): PartitionWriter {
    const { context, topics } = this.#deps
    const open = async () => {
      const topic = this.#requireUnfinished()
      return topics.logOf(topic, index) ?? (await topics.createLog(topic, index))
    }
    const writer =
      this.#partitions.get(index) ??
      new PartitionWriter({
        clock: context.ports.clock,
        store: context.shared.messaging.store,
        partitions: context.partitions,
        topic: this.#copy.name,
        isHistory: this.#copy.isHistory,
        batchBytesMax: () => batchBytesMaxOf(context),
        open,
      })
    this.#partitions.set(index, writer)
    return writer
  }

  /** Caps each offset at the end of what `partition` has copied. Rejects like `GroupDirectory.copyOffsets`. */
  async setOffsets(group: string, { isShare, offsets }: Omit<CopiedOffsets, 'topic'>): Promise<void> {
    const { name, id, partitionCount } = this.#requireUnfinished()
    const capped: CopiedOffsets['offsets'][number][] = []
    for (const { partition, offset, metadata } of offsets.filter((one) => one.partition < partitionCount))
      capped.push({ partition, metadata, offset: offset <= 0 ? offset : Math.min(offset, await this.partition(partition).end()) })
    await this.#deps.groups.copyOffsets(group, { topic: { name, id }, isShare, offsets: capped })
  }

  async complete(): Promise<void> {
    const { name, id } = this.#copy
    if ((await this.#deps.topics.changes.complete(name, id)) instanceof Refusal) throw deleted(name)
  }

  #requireUnfinished(): KnownTopic {
    const topic = this.#topic
    if (topic === undefined) throw deleted(this.#copy.name)
    if (topic.unfinished === undefined)
      throw new PlatformError(ERROR_CODES.conflict, `the copy of the Kafka topic '${topic.name}' is complete`)
    return topic
  }
}

const deleted = (name: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `the Kafka topic '${name}' was deleted during its copy`)
