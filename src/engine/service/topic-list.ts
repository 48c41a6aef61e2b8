// SPDX-License-Identifier: Apache-2.0
// Lists stored topics by log and topic id, so that the cost of a page is independent of the number of topics.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasWildcard, matches } from '#base/topic-filter'
import type { StoredTopic, TopicDirectory, TopicPage, TopicSize } from '#contract/client/directory/topic-directory'
import type { LogDescription, LogId, StorageType } from '#contract/client/engine-client'
import type { TopicRow } from '../log/topic/topic.ts'
import type { TopicDictionary } from '../log/topic/topic-dictionary.ts'
import { sizeOfTopic } from '../log/topic/topic-size.ts'
import type { LogTable } from './log-table.ts'

/** Bounds the ids scanned per page when few of them match. */
const SCANNED_MAX = 50_000
/** Ids looked up together. */
const IDS_STEP = 1000

/** The next topic to scan. */
interface PageCursor {
  readonly log: LogId
  readonly topicId: number
}

export class TopicList implements TopicDirectory {
  readonly #table: LogTable
  readonly #remove: (storage: StorageType, topic: string) => Promise<boolean>

  constructor(table: LogTable, remove: (storage: StorageType, topic: string) => Promise<boolean>) {
    this.#table = table
    this.#remove = remove
  }

  async topicPage(after: string | undefined, limit: number, filter: string): Promise<TopicPage> {
    if (!hasWildcard(filter)) return { topics: await this.#find(filter), next: undefined }
    const topics: StoredTopic[] = []
    const start = after === undefined ? { log: 0, topicId: 0 } : parseCursor(after)
    let scanned = 0
    for (const log of [...this.#table.descriptions]) {
      const machine = this.#table.get(log.id)?.machine
      if (machine === undefined || log.id < start.log) continue
      const endId = (await machine.readTopics(async ({ nextId }) => nextId)) ?? 0
      for (let topicId = log.id === start.log ? start.topicId : 0; topicId < endId; ) {
        if (topics.length === limit || scanned >= SCANNED_MAX) return { topics, next: formatCursor({ log: log.id, topicId }) }
        const ids = Array.from({ length: Math.min(IDS_STEP, endId - topicId) }, (_, at) => topicId + at)
        const found = (await machine.readTopics((dictionary) => matchingOf(dictionary, ids, filter))) ?? []
        // An expired topic can keep its row for several retention rounds.
        const taken = found.filter(({ last }) => last >= machine.start).slice(0, limit - topics.length)
        for (const topic of taken) topics.push(storedTopic(topic, log))
        topicId = topics.length === limit ? (taken.at(-1) as TopicRow).id + 1 : topicId + ids.length
        scanned += ids.length
      }
    }
    return { topics, next: undefined }
  }

  /** Rejects with notReady if a log of the topic has only a partial replica here. */
  async measureTopic(name: string): Promise<readonly (StoredTopic & { readonly size: TopicSize })[]> {
    const locations = await this.#locations(name)
    for (const { machine } of locations) machine.requireLocal(machine.start)
    return Promise.all(
      locations.map(async ({ machine, store, topic, log }) => ({
        ...storedTopic(topic, log),
        size: await sizeOfTopic(machine, store, topic),
      })),
    )
  }

  /** Never deletes partitions, which their creator manages. Rejects with conflict if the topic has only partitions. */
  async deleteTopic(name: string): Promise<boolean> {
    const storages = new Set((await this.#find(name)).flatMap(({ log }) => (log.partition === undefined ? [log.storage] : [])))
    // A fully archived topic is no longer in the index.
    for (const { machine } of this.#table.matching(name))
      if (machine.archive.includes(name) && this.#table.describe(machine.log)?.partition === undefined) storages.add(machine.storage)
    if (storages.size === 0 && this.#table.hasPartitions(name))
      throw new PlatformError(
        ERROR_CODES.conflict,
        `'${name}' has its messages in partitions, which go only when the topic that has them is deleted`,
      )
    const removed = await Promise.all([...storages].map((storage) => this.#remove(storage, name)))
    return removed.includes(true)
  }

  async #find(name: string): Promise<readonly StoredTopic[]> {
    return (await this.#locations(name)).map(({ topic, log }) => storedTopic(topic, log))
  }

  async #locations(name: string) {
    const lookups = this.#table.matching(name).map(async ({ machine }) => {
      const store = machine.stored
      const topic = await machine.findTopic(name)
      const log = this.#table.describe(machine.log)
      if (store === undefined || topic === undefined || log === undefined || topic.last < machine.start) return []
      return [{ machine, store, topic, log }]
    })
    return (await Promise.all(lookups)).flat()
  }
}

/** The topics with these ids that match a filter, by ascending id. */
async function matchingOf(dictionary: TopicDictionary, ids: readonly number[], filter: string): Promise<readonly TopicRow[]> {
  const names = await dictionary.namesOf(ids)
  const topics = await dictionary.findAll([...names.values()].filter((name) => matches(filter, name)))
  return [...topics.values()].filter(({ id }) => names.has(id)).sort((a, b) => a.id - b.id)
}

const storedTopic = ({ name, last }: TopicRow, log: LogDescription): StoredTopic => ({ topic: name, log, lastOffset: last })

const formatCursor = ({ log, topicId }: PageCursor): string => `${log}-${topicId}`

function parseCursor(text: string): PageCursor {
  const [, log, topicId] = /^(\d{1,9})-(\d{1,15})$/.exec(text) ?? []
  if (topicId === undefined) throw new PlatformError(ERROR_CODES.invalid, '`after` is not the `next` of an earlier page')
  return { log: Number(log), topicId: Number(topicId) }
}
