// SPDX-License-Identifier: Apache-2.0
// Brings back a Kafka topic from a backup. The topic stays hidden until it has its records and its groups their offsets.
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { listNames } from '#contract/change/name-list'
import type { Position } from '#contract/client/engine-client'
import type { Move } from '#contract/client/move'
import { type DefiningRow, type PreparedRescue, type Rescue, type RescueKind, type RescueRequest, targetOf } from '#contract/client/rescue'
import { TOPIC_TABLE } from '../topic/topic-table.ts'
import { rangeOf, storedBatches } from './copied-records.ts'
import { type PageSize, type RestoredTopic, type RestoredTopicDeps, type RestoredTopics, restoredTopics } from './restored-topics.ts'
import { TopicWriter, type TopicWriterDeps } from './topic-writer.ts'

/** A partition that has ever had records. */
interface PlannedPartition {
  readonly index: number
  readonly first: Position
  readonly end: Position
  readonly pages: readonly PageSize[]
}

const CONCURRENT_PARTITIONS = 8

export class TopicRescue implements RescueKind<RestoredTopics> {
  readonly kind = 'kafka-topic'
  readonly source: RestoredTopics
  readonly #deps: TopicWriterDeps

  constructor(deps: TopicWriterDeps & RestoredTopicDeps) {
    this.#deps = deps
    this.source = restoredTopics(deps)
  }

  async rowOf({ name }: RescueRequest): Promise<DefiningRow> {
    const { topics } = this.#deps
    await topics.upToDate()
    return { table: TOPIC_TABLE, key: name, idMember: 'id', liveId: topics.stored(name)?.id }
  }

  /** The saved state is the id of the new topic. */
  async checkTarget(request: RescueRequest, unfinished: Pick<Rescue<RestoredTopics>, 'saved'> | undefined): Promise<boolean> {
    const { topics } = this.#deps
    const name = targetOf(request)
    if (request.isMerge)
      throw new PlatformError(ERROR_CODES.invalid, 'a Kafka topic keeps its offsets, so it cannot be merged; use --as NAME')
    if (!KAFKA_TOPIC_NAME.test(name)) throw new PlatformError(ERROR_CODES.invalid, `'${name}' is not a valid name for a Kafka topic`)
    await topics.upToDate()
    const existing = topics.stored(name) ?? topics.byName(name)
    if (existing === undefined || existing.id === unfinished?.saved) return existing !== undefined
    const problem =
      existing.unfinished === 'hidden'
        ? `another rescue of the Kafka topic '${name}' is unfinished; repeat its command, or run robustmq ctl kafka-topics delete ${name}`
        : `the Kafka topic '${name}' exists; delete it if a client has recreated it, or rescue with --as NAME`
    throw new PlatformError(ERROR_CODES.conflict, problem)
  }

  async prepare({ request, source, saved, save }: Rescue<RestoredTopics>): Promise<PreparedRescue> {
    const { context, topics } = this.#deps
    const name = targetOf(request)
    const restored = await source.describe(request.name)
    const existing = topics.stored(name)?.id
    const id = existing !== undefined && existing === saved ? existing : context.ports.random.bytes(16).toString('hex')
    const writer = new TopicWriter(this.#deps, { ...restored.topic, name, id, unfinished: 'hidden', isHistory: true, mirror: undefined })
    await writer.create({ validateOnly: true })
    const partitions = await planOf(source, request.name, restored)
    const sumOf = (figure: 'messages' | 'bytes'): number =>
      partitions.reduce((sum, { pages }) => pages.reduce((part, page) => part + page[figure], sum), 0)
    const copy = async (move: Move): Promise<void> => {
      if (writer.isComplete) return move.onMoved(sumOf('messages'))
      await save(id)
      await new TopicTransfer(source, request.name, writer, move).run(partitions, restored.groups)
    }
    return { total: sumOf('messages'), bytes: sumOf('bytes'), notes: notesOf(restored), copy }
  }
}

/** Reads the topic once, because offsets tell neither the messages nor the size of what is compacted, aborted or archived. */
async function planOf(source: RestoredTopics, name: string, { partitions }: RestoredTopic): Promise<readonly PlannedPartition[]> {
  const planned: PlannedPartition[] = []
  for (const [index, { first, end }] of partitions.entries()) {
    const pages: PageSize[] = []
    for (let from = first; from < end; ) {
      const page = await source.measure(name, index, from)
      if (page.next <= from) throw unreadable(index, from)
      from = page.next
      pages.push(page)
    }
    if (end > 0) planned.push({ index, first, end, pages })
  }
  return planned
}

const unreadable = (index: number, offset: Position): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `partition ${index} of the backup cannot be read from offset ${offset} on`)

function notesOf({ topic, groups, abortedTransactions }: RestoredTopic): readonly string[] {
  return [
    ...(groups.length > 0 ? [`the offsets of these groups come back: ${listNames(groups.map(({ name }) => name))}`] : []),
    ...(topic.shared === undefined ? [] : ['the topic had shared partitions, and comes back with independent ones']),
    ...(abortedTransactions > 0 ? [`transactions that were open in the backup count as aborted: ${abortedTransactions}`] : []),
  ]
}

class TopicTransfer {
  readonly #source: RestoredTopics
  readonly #name: string
  readonly #writer: TopicWriter
  readonly #move: Move
  #hasStopped = false

  /** `name` is the topic's in the backup. */
  constructor(source: RestoredTopics, name: string, writer: TopicWriter, move: Move) {
    this.#source = source
    this.#name = name
    this.#writer = writer
    this.#move = move
  }

  async run(partitions: readonly PlannedPartition[], groups: RestoredTopic['groups']): Promise<void> {
    const writer = this.#writer
    await this.#attempt(() => writer.create())
    const waiting = partitions.values()
    const work = async (): Promise<void> => {
      for (const partition of waiting) await this.#copy(partition)
    }
    for (const outcome of await Promise.allSettled(Array.from({ length: CONCURRENT_PARTITIONS }, work)))
      if (outcome.status === 'rejected') throw outcome.reason
    for (const { name, ...offsets } of groups) await this.#attempt(() => writer.setOffsets(name, offsets).catch(this.#skipGroup))
    await this.#attempt(() => writer.complete())
  }

  /** A group that has changed its type must not keep the topic from all others. */
  readonly #skipGroup = (error: unknown): void => {
    if (!isPlatformError(error, ERROR_CODES.conflict)) throw error
    this.#move.onSkipped(0, `${error.message}, so it does not get its offsets back`)
  }

  async #copy({ index, first, end, pages }: PlannedPartition): Promise<void> {
    const writer = this.#writer.partition(index)
    const stored = (await this.#attempt(() => writer.end())) ?? 0
    let from = first
    for (const page of pages) {
      const to = Math.min(page.next, end)
      // A second read may end elsewhere than the first.
      while (from < to && stored < to) {
        const fetched = await this.#attempt(() => this.#source.read(this.#name, index, from))
        if (fetched !== undefined && fetched.next <= from) throw unreadable(index, from)
        const next =
          fetched &&
          (await this.#attempt(() => writer.append(rangeOf(from, storedBatches(fetched.records), Math.min(fetched.next, end)), first)))
        if (next === undefined) return
        from = next
      }
      from = Math.max(from, to)
      this.#move.onMoved(page.messages)
    }
    // Sets the start of an empty partition, and of one whose earlier attempt was interrupted before its trim.
    await this.#attempt(() => writer.append(rangeOf(end, [], end), first))
  }

  /** Undefined once the rescue has stopped. */
  async #attempt<Result>(step: () => Promise<Result>): Promise<Result | undefined> {
    while (!this.#hasStopped && !this.#move.isInterrupted)
      try {
        return await step()
      } catch (error) {
        if (isPlatformError(error) && error.code.retry !== 'never' && (await this.#move.mayRetry('unavailable'))) continue
        this.#hasStopped = true
        throw error
      }
    return undefined
  }
}
