// SPDX-License-Identifier: Apache-2.0
// The topics of a mirror. Their owner is recorded in the topic table, so a new run finds them even while the source is down.
import { Semaphore } from '#base/async/semaphore'
import { PlatformError } from '#base/error'
import type { PartitionStatus } from '#contract/client/kafka-mirror'
import { outage } from '../client/client-error.ts'
import type { TopicMetadata } from '../client/kafka-client.ts'
import { listOffsets } from '../client/offsets.ts'
import type { KnownTopic, Topics } from '../topic/topics.ts'
import type { NamePatterns } from './name-patterns.ts'
import type { PartitionMirror } from './partition-mirror.ts'
import { type Problem, problemOf } from './problem.ts'
import { hiddenTopics, sourceConfigs, sourceTopics } from './source-topics.ts'
import { configsOfCopy, newCopy, TopicMirror, type TopicMirrorDeps } from './topic-mirror.ts'
import { planTopic, type SourceConfig } from './topic-plan.ts'

export const topicsOf = (topics: Topics, mirror: string): readonly KnownTopic[] =>
  topics.all().filter((topic) => topic.mirror?.name === mirror)

export class MirroredTopics {
  /** The selected topics that are read-only here. */
  readonly copies = new Map<string, TopicMirror>()
  /** The selected topics that could not be created, and the patterns that the source may not list in full. */
  uncopied: ReadonlyMap<string, Problem> = new Map()
  readonly #deps: TopicMirrorDeps
  readonly #patterns: NamePatterns
  readonly #refreshes = new Semaphore(1)

  constructor(deps: TopicMirrorDeps, patterns: NamePatterns) {
    this.#deps = deps
    this.#patterns = patterns
  }

  get partitions(): readonly PartitionMirror[] {
    return [...this.copies.values()].flatMap(({ partitions }) => partitions)
  }

  get problems(): readonly Problem[] {
    return [...this.uncopied.values(), ...[...this.copies.values()].flatMap(({ problems }) => problems)]
  }

  get status(): readonly PartitionStatus[] {
    const rows = [...this.uncopied].map(([topic, { state, reason }]): PartitionStatus => ({ topic, state, problem: reason }))
    for (const { name, unfinished } of topicsOf(this.#deps.topics, this.#deps.mirror)) {
      const state = unfinished === undefined ? 'promoted' : this.#patterns.matches(name) ? 'starting' : 'stopped'
      for (const row of this.copies.get(name)?.status ?? [{ topic: name, state } as const]) rows.push(row)
    }
    return rows.sort((a, b) => (a.topic === b.topic ? 0 : a.topic < b.topic ? -1 : 1))
  }

  isPromoted(name: string): boolean {
    const topic = this.#deps.topics.byName(name)
    return topic?.mirror?.name === this.#deps.mirror && topic.unfinished === undefined
  }

  /** Takes up the local topics that the mirror has created, and drops those that were deleted or promoted. */
  async load(): Promise<void> {
    await this.#deps.topics.upToDate()
    this.#adopt()
  }

  /** Follows the source's topics and leaders. Without `withConfigs`, only new and troubled topics get their configs. */
  refresh(withConfigs: boolean): Promise<void> {
    return this.#refreshes.run(async () => {
      const { client, topics, mirror } = this.#deps
      await this.load()
      const sources = await sourceTopics(client, this.#patterns, [...this.copies.keys()])
      const plans = sources.map((source) => ({
        source,
        plan: planTopic(mirror, source, topics.stored(source.name) ?? topics.byName(source.name)),
      }))
      const described = plans.filter(
        ({ source, plan }) =>
          plan === 'create' || (plan === 'follow' && (withConfigs || this.copies.get(source.name)?.problem !== undefined)),
      )
      const configs = await sourceConfigs(
        client,
        described.map(({ source }) => source.name),
      )
      const uncopied = new Map(await hiddenTopics(client, this.#patterns))
      const creations = plans.filter(({ plan }) => plan === 'create')
      await Promise.all(
        creations.map(({ source }) =>
          this.#create(source, configs.get(source.name)).catch((error) => uncopied.set(source.name, problemOf(error))),
        ),
      )
      this.#adopt()
      const updates = plans.map(async ({ source, plan }) => {
        const copy = this.copies.get(source.name)
        if (typeof plan === 'string') await copy?.follow(source, configs.get(source.name))
        else if (copy === undefined) uncopied.set(source.name, plan)
        else copy.suspend(plan)
      })
      await Promise.all(updates)
      this.uncopied = uncopied
    })
  }

  /** Asks the source for the present bounds of partitions. */
  async measure(partitions: readonly PartitionMirror[]): Promise<void> {
    const { client } = this.#deps
    if (partitions.length === 0) return
    const starts = await listOffsets(client, partitions, 'earliest')
    for (const [partition, end] of await listOffsets(client, partitions, 'latest')) partition.observe(starts.get(partition) ?? 0, end)
  }

  async #create(source: TopicMetadata, configs: readonly SourceConfig[] | PlatformError | undefined): Promise<void> {
    if (configs === undefined) throw outage(`the source has not described the configs of the topic '${source.name}'`)
    if (configs instanceof PlatformError) throw configs
    await newCopy(this.#deps, this.#deps.mirror, source, configsOfCopy(this.#deps, source.name, configs)).create()
  }

  #adopt(): void {
    const { topics, mirror } = this.#deps
    for (const [name, copy] of this.copies) {
      if (topics.byId(copy.id)?.unfinished !== undefined) continue
      void copy.halt()
      this.copies.delete(name)
    }
    for (const topic of topicsOf(topics, mirror))
      if (topic.unfinished !== undefined && this.#patterns.matches(topic.name) && !this.copies.has(topic.name))
        this.copies.set(topic.name, new TopicMirror(this.#deps, topic))
  }
}
