// SPDX-License-Identifier: Apache-2.0
// Keeps the local copy of one topic in step with the source's partition count and configs.

import { must } from '#base/assert'
import type { Slicer } from '#base/async/slicer'
import { PlatformError } from '#base/error'
import type { MirrorHost, PartitionStatus } from '#contract/client/kafka-mirror'
import { responseError } from '../client/client-error.ts'
import type { KafkaClient, TopicMetadata } from '../client/kafka-client.ts'
import { listOffsets } from '../client/offsets.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { TopicWriter, type TopicWriterDeps } from '../copy/topic-writer.ts'
import type { PartitionReader } from '../fetch/partition-reader.ts'
import type { GroupDirectory } from '../group/group-directory.ts'
import type { KnownTopic } from '../topic/topics.ts'
import { firstDifference, readTail } from './log-tail.ts'
import { PartitionMirror } from './partition-mirror.ts'
import { type Problem, problemOf } from './problem.ts'
import { type CopiedConfigs, copiedConfigs, type SourceConfig } from './topic-plan.ts'

export interface MirrorDeps extends TopicWriterDeps {
  readonly groups: Pick<GroupDirectory, 'copyOffsets' | 'describe'>
  readonly reader: Pick<PartitionReader, 'read'>
}

export interface TopicMirrorDeps extends MirrorDeps {
  readonly mirror: string
  readonly client: KafkaClient
  readonly host: MirrorHost
  readonly slicer: Slicer
  onFailed(): void
}

const TAIL_READ_BYTES = 256 * 1024

export function configsOfCopy({ context, topics }: MirrorDeps, name: string, source: readonly SourceConfig[]): CopiedConfigs {
  const { settings = {}, replicas } = topics.stored(name) ?? {}
  const { effects } = topics
  return copiedConfigs(source, {
    config: context.config(),
    settings,
    ignoredOf: (one) => effects.ignoredOf({ name, settings: one, replicas }),
  })
}

/** The writer of a topic that the mirror has yet to create. */
export function newCopy(deps: MirrorDeps, mirror: string, source: TopicMetadata, { settings }: CopiedConfigs): TopicWriter {
  return new TopicWriter(deps, {
    name: source.name,
    id: deps.context.ports.random.bytes(16).toString('hex'),
    partitionCount: source.partitions.length,
    replicas: undefined,
    settings,
    unfinished: 'read-only',
    isHistory: false,
    mirror: { name: mirror, sourceId: source.id },
  })
}

export class TopicMirror {
  readonly name: string
  readonly id: string
  /** By index. */
  readonly partitions: PartitionMirror[] = []
  /** Applies to all partitions. */
  problem: Problem | undefined
  /** The source's overrides that the copy lacks. */
  omissions: readonly string[] = []
  isHalted = false
  readonly #deps: TopicMirrorDeps
  readonly #writer: TopicWriter

  constructor(deps: TopicMirrorDeps, local: KnownTopic) {
    this.name = local.name
    this.id = local.id
    this.#deps = deps
    this.#writer = new TopicWriter(deps, { ...local, unfinished: 'read-only', isHistory: false })
    this.#addPartitions()
  }

  /** Undefined unless the lag of every partition is known. */
  get lag(): number | undefined {
    return this.partitions.some(({ lag }) => lag === undefined) ? undefined : this.partitions.reduce((sum, { lag = 0 }) => sum + lag, 0)
  }

  get problems(): readonly Problem[] {
    return [this.problem, ...this.partitions.map(({ problem }) => problem)].filter((problem) => problem !== undefined)
  }

  get status(): readonly PartitionStatus[] {
    const { problem } = this
    return this.partitions.map(({ status }) => ({ ...status, ...(problem && { state: problem.state, problem: problem.reason }) }))
  }

  /** Without `configs`, only the partitions are brought up to date. Copying continues if a change fails. */
  async follow(source: TopicMetadata, configs: readonly SourceConfig[] | PlatformError | undefined): Promise<void> {
    try {
      await this.#writer.grow(source.partitions.length)
      if (configs instanceof PlatformError) throw configs
      if (configs !== undefined) await this.#configure(configs)
      this.problem = undefined
    } catch (error) {
      this.problem = problemOf(error)
    }
    this.#addPartitions()
    for (const partition of this.partitions) {
      const { leader, leaderEpoch = -1 } = source.partitions[partition.partition] ?? {}
      partition.setSource(leader && { leader, leaderEpoch, topicId: source.id })
      if (leader === undefined) partition.fail(responseError(KAFKA_ERROR.leaderNotAvailable, `reading ${this.name}-${partition.partition}`))
    }
  }

  /** Stops copying until the next `follow`. */
  suspend(problem: Problem): void {
    this.problem = problem
    for (const partition of this.partitions) partition.setSource(undefined)
  }

  async halt(): Promise<void> {
    this.isHalted = true
    await Promise.all(this.partitions.map((partition) => partition.halt()))
  }

  resume(): void {
    this.isHalted = false
    for (const partition of this.partitions) partition.resume()
  }

  /** Call `halt` first. */
  complete(): Promise<void> {
    return this.#writer.complete()
  }

  async #configure(configs: readonly SourceConfig[]): Promise<void> {
    const { settings, omissions } = configsOfCopy(this.#deps, this.name, configs)
    await this.#writer.configure(settings)
    for (const reason of omissions.filter((omission) => !this.omissions.includes(omission)))
      this.#deps.context.ports.logger.log('warn', 'a mirror leaves out a config of a topic', { topic: this.name, reason })
    this.omissions = omissions
  }

  #addPartitions(): void {
    const local = this.#deps.topics.byId(this.id)
    const diverged = new Set(local?.mirror?.diverged)
    for (let index = this.partitions.length; index < (local?.partitionCount ?? 0); index++)
      this.partitions.push(this.#newPartition(index, diverged.has(index)))
  }

  #newPartition(index: number, hasDiverged: boolean): PartitionMirror {
    const { context, topics, reader, client, host, slicer, onFailed } = this.#deps
    const { clock, compression } = context.ports
    const writer = this.#writer.partition(index)
    const key = { topic: this.name, partition: index }
    const isCompacted = (): boolean => topics.byId(this.id)?.rules.isCompacted === true
    const tail = async () => {
      const { topic, log } = await this.#writer.open(index)
      await context.partitions.catchUp([log])
      const { first, end } = context.partitions.offsetsOf(log)
      return await readTail((from) => reader.read({ topic, index }, log, from, TAIL_READ_BYTES), first, end)
    }
    return new PartitionMirror(
      this.name,
      index,
      {
        clock,
        host,
        writer,
        onFailed,
        readTail: tail,
        firstDifference: async (own, fetched) => await slicer.run(firstDifference(compression, own, fetched, isCompacted())),
        sourceOffset: async (bound) => must((await listOffsets(client, [key], bound)).get(key), 'every partition has an answer'),
        saveDivergence: () => this.#writer.markDiverged(index),
      },
      hasDiverged,
    )
  }
}
