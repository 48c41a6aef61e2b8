// SPDX-License-Identifier: Apache-2.0
// Lists stored topics by log and topic id, so that the cost of a page is independent of the number of topics.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasWildcard, matches } from '#base/topic-filter'
import type { StoredTopic, TopicDirectory, TopicPage, TopicSize } from '#contract/client/directory/topic-directory'
import type { LogDescription, LogId, StorageType } from '#contract/client/engine-client'
import type { Topic } from '../log/topic/topic.ts'
import { sizeOfTopic } from '../log/topic/topic-size.ts'
import type { LogTable } from './log-table.ts'

/** Bounds the ids scanned per page when few of them match. */
const SCANNED_MAX = 50_000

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
    if (!hasWildcard(filter)) return { topics: this.#find(filter), next: undefined }
    const topics: StoredTopic[] = []
    const start = after === undefined ? { log: 0, topicId: 0 } : parseCursor(after)
    let scanned = 0
    for (const log of this.#table.descriptions) {
      const dictionary = this.#table.get(log.id)?.machine.stored?.dictionary
      if (dictionary === undefined || log.id < start.log) continue
      for (let topicId = log.id === start.log ? start.topicId : 0; topicId < dictionary.nextId; topicId++, scanned++) {
        if (topics.length === limit || scanned === SCANNED_MAX) return { topics, next: formatCursor({ log: log.id, topicId }) }
        const topic = dictionary.byId(topicId)
        if (topic !== undefined && matches(filter, topic.name)) topics.push(storedTopic(topic, log))
      }
    }
    return { topics, next: undefined }
  }

  /** Rejects with notReady if a log of the topic has only a partial replica here. */
  async measureTopic(name: string): Promise<readonly (StoredTopic & { readonly size: TopicSize })[]> {
    for (const { machine } of this.#locations(name)) machine.requireLocal(machine.start)
    return Promise.all(
      this.#locations(name).map(async ({ machine, store, topic, log }) => ({
        ...storedTopic(topic, log),
        size: await sizeOfTopic(machine, store, topic),
      })),
    )
  }

  /** Never deletes partitions, which their creator manages. Rejects with conflict if the topic has only partitions. */
  async deleteTopic(name: string): Promise<boolean> {
    const storages = new Set(this.#find(name).flatMap(({ log }) => (log.partition === undefined ? [log.storage] : [])))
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

  #find(name: string): readonly StoredTopic[] {
    return this.#locations(name).map(({ topic, log }) => storedTopic(topic, log))
  }

  #locations(name: string) {
    return this.#table.matching(name).flatMap(({ machine }) => {
      const store = machine.stored
      const topic = store?.dictionary.byName(name)
      const log = this.#table.describe(machine.log)
      return store === undefined || topic === undefined || log === undefined ? [] : [{ machine, store, topic, log }]
    })
  }
}

const storedTopic = ({ name, last }: Topic, log: LogDescription): StoredTopic => ({ topic: name, log, lastOffset: last })

const formatCursor = ({ log, topicId }: PageCursor): string => `${log}-${topicId}`

function parseCursor(text: string): PageCursor {
  const [, log, topicId] = /^(\d{1,9})-(\d{1,15})$/.exec(text) ?? []
  if (topicId === undefined) throw new PlatformError(ERROR_CODES.invalid, '`after` is not the `next` of an earlier page')
  return { log: Number(log), topicId: Number(topicId) }
}
