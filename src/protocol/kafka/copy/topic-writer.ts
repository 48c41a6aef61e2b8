// SPDX-License-Identifier: Apache-2.0
// Makes a copy of a Kafka topic with the original's offsets. The copy is unfinished, and so closed to producers, until it is completed.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { batchBytesMaxOf, type KafkaContext } from '../context.ts'
import type { CopiedOffsets, GroupDirectory } from '../group/group-directory.ts'
import { Refusal } from '../topic/refusal.ts'
import { MODEL, type SettingChange, type TopicOverrides } from '../topic/setting/topic-settings.ts'
import type { Unfinished } from '../topic/topic.ts'
import type { TopicEntry } from '../topic/topic-index.ts'
import type { KnownTopic, Topics } from '../topic/topics.ts'
import { PartitionWriter } from './partition-writer.ts'

export interface TopicWriterDeps {
  readonly context: KafkaContext
  readonly topics: Topics
  readonly groups: Pick<GroupDirectory, 'copyOffsets'>
}

export interface TopicCopy extends Pick<KnownTopic, 'partitionCount' | 'replicas' | 'settings' | 'held' | 'mirror'> {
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
    const { name, id, partitionCount, replicas, held, unfinished, mirror } = this.#copy
    context.compatibility.require('copiedTopics', 'Copying a Kafka topic')
    const isNamed = this.#copy.settings[MODEL] !== undefined || context.config().kafka.defaultModel !== 'independent'
    const settings = changesTo({ ...this.#copy.settings, ...(isNamed && { [MODEL]: 'independent' }) })
    const copy = { id, unfinished, ...(held && { held }), ...(mirror && { mirror }) }
    const outcome = await topics.changes.create({ name, partitionCount, replicationFactor: replicas, settings, copy }, { validateOnly })
    if (!(outcome instanceof Refusal) || (outcome.error === KAFKA_ERROR.topicAlreadyExists && this.#topic !== undefined)) return
    throw new PlatformError(ERROR_CODES.conflict, `the Kafka topic '${name}' cannot be created: ${outcome.message}`)
  }

  /** Does nothing if the topic has that many partitions. Rejects with conflict if the change is refused. */
  async grow(partitionCount: number): Promise<void> {
    const { name, id, partitionCount: before } = this.#requireUnfinished()
    if (partitionCount > before) requireChanged(name, await this.#deps.topics.changes.grow(name, partitionCount, { copyId: id }))
  }

  /** Sets these configs, and keeps the others. Rejects like `grow`. */
  async configure(settings: TopicOverrides): Promise<void> {
    const { name, id, settings: before } = this.#requireUnfinished()
    const changes = changesTo(settings).filter((change) => before[change.name] !== change.value)
    if (changes.length > 0) requireChanged(name, await this.#deps.topics.changes.alter(name, changes, { copyId: id }))
  }

  async markDiverged(index: number): Promise<void> {
    const { name, id } = this.#requireUnfinished()
    requireChanged(name, await this.#deps.topics.changes.markDiverged(name, id, index))
  }

  /** Gets or creates a partition's log. Rejects once the topic may no longer be written. */
  async open(index: number): Promise<{ readonly topic: KnownTopic; readonly log: LogId }> {
    const { topics } = this.#deps
    const topic = this.#requireUnfinished()
    return { topic, log: topics.logOf(topic, index) ?? (await topics.createLog(topic, index)) }
  }

  partition(index: number): PartitionWriter {
    const { context } = this.#deps
    const open = async () => (await this.open(index)).log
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

const changesTo = (settings: TopicOverrides): readonly SettingChange[] =>
  Object.entries(settings).map(([name, value]) => ({ name, operation: 'set', value }))

function requireChanged(name: string, outcome: TopicEntry | Refusal): void {
  if (outcome instanceof Refusal)
    throw new PlatformError(ERROR_CODES.conflict, `the Kafka topic '${name}' cannot be changed: ${outcome.message}`)
}

const deleted = (name: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `the Kafka topic '${name}' was deleted during its copy`)
