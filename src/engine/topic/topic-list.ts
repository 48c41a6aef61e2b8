// SPDX-License-Identifier: Apache-2.0
// The directory of a tenant's stored topics, assembled from one replica of each log. Topics are listed by log and topic id, so that the
// cost of a page is independent of their number.

import type { Measured } from '#base/async/measurement'
import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isCount, isString } from '#base/text/json-shape'
import { hasWildcard, isInternalTopic } from '#base/topic-filter'
import type { LocalTopics, MeasuredTopic, StoredTopic, TopicPage, TopicSizes } from '#contract/client/directory/topic-directory'
import { childOf, type LevelRange, mergeChildren, type TopicChild } from '#contract/client/directory/topic-level'
import type { EngineClient, LogDescription, LogId, StorageType } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import type { LogQueries, LogQuery } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import {
  deleteInMemory,
  findTopic,
  listLevel,
  listTopics,
  locateTopic,
  measureInMemory,
  measureTopic,
  measureTopics,
  readLastMessage,
} from './replica-topics.ts'
import { sumTopics, TopicMeasurements } from './topic-sizes.ts'

/** Bounds the topics scanned per page when few of them match. */
const SCANNED_MAX = 50_000
/** A topic can have thousands of partitions. */
const CONCURRENT_QUERIES_MAX = 64

/** The next topic to scan. */
interface PageCursor {
  readonly log: LogId
  readonly topicId: number
}

interface ListedEngine {
  logsOf(filter: string): readonly LogDescription[]
  removeTopic(storage: StorageType, topic: string): Promise<boolean>
}

/** `catchUp` waits for a limited time, and resolves with whether the local replica has everything committed before the call. */
export const defineTopicQueries = (queries: LogQueries, engine: Pick<EngineClient, 'read'>, catchUp: (log: LogId) => Promise<boolean>) => ({
  list: queries.define('listTopics', [isString, isCount, isCount, isCount], listTopics),
  level: queries.define('listLevel', [isString, isString, isCount], listLevel),
  last: queries.define('readLastMessage', [isString], (stripe, name: string) => readLastMessage(stripe, name, engine)),
  find: queries.define('findTopic', [isString], findTopic),
  measure: queries.define('measureTopic', [isString], measureTopic),
  sizes: queries.define('measureTopics', [isString, isString], measureTopics),
  locate: queries.define('locateTopic', [isString], async (stripe, name: string) => {
    const { log } = stripe.machine
    const isCurrent = await catchUp(log)
    const presence = await locateTopic(stripe, name)
    if (presence !== undefined || isCurrent) return presence
    throw new PlatformError(ERROR_CODES.notReady, `log ${log} may have the topic, but has no leader or is still catching up; try again`)
  }),
})

export type TopicQueries = ReturnType<typeof defineTopicQueries>

/** Methods reject with notReady instead of omitting the topics of a log that has no reachable replica. */
export class TopicList implements LocalTopics {
  readonly #tenant: TenantId
  readonly #table: LogTable
  readonly #queries: TopicQueries
  readonly #engine: ListedEngine
  readonly #sizes: TopicMeasurements

  constructor(clock: Clock, tenant: TenantId, table: LogTable, queries: TopicQueries, engine: ListedEngine) {
    this.#tenant = tenant
    this.#table = table
    this.#queries = queries
    this.#engine = engine
    const logsOf = (filter: string) => (filter === '' ? table.topicLogsOf(tenant) : engine.logsOf(filter)).filter(isDurable)
    this.#sizes = new TopicMeasurements(clock, (filter) => sumTopics(logsOf(filter), queries.sizes, filter))
  }

  async topicPage(after: string | undefined, limit: number, filter: string): Promise<TopicPage> {
    const logs = this.#engine.logsOf(filter)
    if (!hasWildcard(filter)) return { topics: await queryAll(logs, this.#queries.find, filter), next: undefined }
    const topics: StoredTopic[] = []
    const start = after === undefined ? { log: 0, topicId: 0 } : parseCursor(after)
    let scansLeft = SCANNED_MAX
    for (const log of logs.filter(({ id }) => id >= start.log)) {
      const fromId = log.id === start.log ? start.topicId : 0
      const page = await this.#queries.list(log.id, filter, fromId, fromId + scansLeft, limit - topics.length)
      if (page === undefined) continue
      for (const topic of page.topics) topics.push({ ...topic, log })
      if (page.hasMore) return { topics, next: formatCursor({ log: log.id, topicId: page.nextId }) }
      scansLeft -= page.nextId - fromId
    }
    return { topics, next: undefined }
  }

  async topicLevel(range: LevelRange): Promise<readonly TopicChild[]> {
    const { parent } = range
    const children = await this.#childrenOf(range)
    const sources = children.flatMap((child) =>
      this.#engine
        .logsOf(parent + child.name)
        .filter(isDurable)
        .map(({ id }) => ({ child, id })),
    )
    const found = [...children]
    for (const slice of slicesOf(sources, CONCURRENT_QUERIES_MAX)) {
      const reads = slice.map(async ({ child, id }) => ({ ...child, last: await this.#queries.last(id, parent + child.name) }))
      found.push(...(await Promise.all(reads)))
    }
    return mergeChildren(found, range)
  }

  async stores(log: LogId, topic: string): Promise<boolean> {
    return (await this.#queries.find(log, topic)) !== undefined
  }

  measureTopic(name: string): Promise<readonly MeasuredTopic[]> {
    return queryAll(this.#engine.logsOf(name), this.#queries.measure, name)
  }

  topicSizes(filter: string): Promise<Measured<TopicSizes>> {
    return this.#sizes.read(filter)
  }

  async inMemory(name: string, deletes: boolean): Promise<readonly MeasuredTopic[]> {
    const found: MeasuredTopic[] = []
    // A split reroutes memory topics without a trace, so every shared log is searched.
    for (const log of this.#table.topicLogsOf(this.#tenant)) {
      const stripe = isDurable(log) || (log.topic ?? name) !== name ? undefined : this.#table.get(log.id)
      const measured = stripe && (await measureInMemory(stripe, name))
      if (stripe === undefined || measured === undefined) continue
      found.push({ ...measured, log })
      if (deletes) await deleteInMemory(stripe, name)
    }
    return found
  }

  /** Never deletes partitions, which their creator manages. Rejects with conflict if the topic has only partitions. */
  async deleteTopic(name: string): Promise<boolean> {
    const logs = this.#engine.logsOf(name).filter(({ partition }) => partition === undefined)
    const located = await queryAll(logs, this.#queries.locate, name)
    const found = located.filter(({ log }) => !log.holdsPartitions)
    if (found.length === 0 && (located.length > 0 || this.#table.hasPartitions(this.#tenant, name)))
      throw new PlatformError(
        ERROR_CODES.conflict,
        `'${name}' has its messages in partitions, which go only when the topic that has them is deleted`,
      )
    const storages = new Set(found.map(({ log }) => log.storage))
    const removed = await Promise.all([...storages].map((storage) => this.#engine.removeTopic(storage, name)))
    // A removal that was retried finds nothing left.
    return removed.includes(true) || found.some(({ isStored }) => isStored)
  }

  /** Only shared logs are scanned. The catalogue names the topic of every other log. */
  async #childrenOf(range: LevelRange): Promise<readonly TopicChild[]> {
    const { parent, from, count } = range
    const logs = (parent === '' ? this.#table.topicLogsOf(this.#tenant) : this.#engine.logsOf(`${parent}#`)).filter(isDurable)
    const dedicated = logs.flatMap(({ topic }) => (topic?.startsWith(parent) ? [childOf(parent, topic)] : []))
    // One more, because the branch of the internal topics is dropped.
    const scans = logs.filter(({ topic }) => topic === undefined).map(({ id }) => this.#queries.level(id, parent, from, count + 1))
    const shared = (await Promise.all(scans)).flatMap((children) => children ?? [])
    const visible = [...dedicated, ...shared].filter(({ name }) => !isInternalTopic(`${parent}${name}/`))
    return mergeChildren(visible, range)
  }
}

const isDurable = ({ storage }: LogDescription): boolean => storage !== 'memory'

/** The defined results, each with its log. */
async function queryAll<Result extends object>(
  logs: readonly LogDescription[],
  query: LogQuery<[string], Result | undefined>,
  topic: string,
): Promise<readonly (Result & { readonly log: LogDescription })[]> {
  const found: (Result & { readonly log: LogDescription })[] = []
  for (const slice of slicesOf(logs, CONCURRENT_QUERIES_MAX)) {
    const answers = await Promise.all(slice.map(async (log) => ({ log, result: await query(log.id, topic) })))
    for (const { log, result } of answers) if (result !== undefined) found.push({ ...result, log })
  }
  return found
}

const formatCursor = ({ log, topicId }: PageCursor): string => `${log}-${topicId}`

function parseCursor(text: string): PageCursor {
  const [, log, topicId] = /^(\d{1,9})-(\d{1,15})$/.exec(text) ?? []
  if (topicId === undefined) throw new PlatformError(ERROR_CODES.invalid, '`after` is not the `next` of an earlier page')
  return { log: Number(log), topicId: Number(topicId) }
}
