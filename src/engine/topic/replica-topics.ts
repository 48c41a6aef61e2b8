// SPDX-License-Identifier: Apache-2.0
// What one replica's dictionary says about its topics. Results are JSON, because nodes that do not host the log ask for them.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isInternalTopic, matches } from '#base/topic-filter'
import type { StoredTopic, TopicSize, TopicSizes } from '#contract/client/directory/topic-directory'
import { type LastMessage, lastMessageOf, type TopicChild } from '#contract/client/directory/topic-level'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { FilterSet } from '../log/read/filter-set.ts'
import { payloadBytesOf } from '../log/read/payloads.ts'
import { lastOfReads } from '../log/search/last-match.ts'
import { AFTER_SEPARATOR, nameAfter } from '../log/store/topic-rows.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import type { TopicRow } from '../log/topic/topic.ts'
import type { TopicDictionary } from '../log/topic/topic-dictionary.ts'
import { sizeOfTopic } from '../log/topic/topic-size.ts'

/** Topics read together. */
const IDS_STEP = 1000
const TOPIC_ID_MAX = 2 ** 32 - 1
/** Limits the scan for the size of a topic's external payloads. */
const POINTER_SCAN = { pageBytes: 1024 * 1024, pagesMax: 32 } as const
/** A page of sizes ends after this many topics, or once they have this many messages. */
const SIZE_PAGE = { topicsMax: 256, messagesMax: 100_000 } as const

export type TopicInLog = Omit<StoredTopic, 'log'>

export interface LogTopicPage {
  readonly topics: readonly TopicInLog[]
  /** With `hasMore`, the first id that was not scanned. Otherwise `fromId` plus the number of topics scanned. */
  readonly nextId: number
  readonly hasMore: boolean
}

/** At most `limit` matching topics from `fromId` on. Looks at no more than `toId - fromId` topics, however sparse their ids are. */
export async function listTopics({ machine }: Stripe, filter: string, fromId: number, toId: number, limit: number): Promise<LogTopicPage> {
  const topics: TopicInLog[] = []
  let scanned = 0
  for (let nextId = fromId; nextId <= TOPIC_ID_MAX; ) {
    // A step of 0 only tells whether another page follows.
    const step = topics.length < limit ? Math.min(IDS_STEP, toId - fromId - scanned) : 0
    const read = (dictionary: TopicDictionary) => matchingFrom(dictionary, nextId, step, filter)
    const { found = [], count = 0, followingId } = (await machine.readTopics(read)) ?? {}
    const taken = found.filter((row) => hasRecords(machine, row)).slice(0, limit - topics.length)
    topics.push(...taken.map(topicOf))
    scanned += count
    if (step === 0 && followingId !== undefined) return { topics, nextId, hasMore: true }
    if (taken.length > 0 && topics.length === limit) nextId = (taken.at(-1) as TopicRow).id + 1
    else if (followingId === undefined) break
    else nextId = followingId
  }
  return { topics, nextId: fromId + scanned, hasMore: false }
}

export async function listLevel({ machine }: Stripe, parent: string, from: string, count: number): Promise<readonly TopicChild[]> {
  return (await machine.readTopics((dictionary) => dictionary.level({ parent, from, count }, (row) => hasRecords(machine, row)))) ?? []
}

/**
 * The last committed message of a topic; undefined if it is corrupt, or in an archive that fails. Rejects with notReady if the replica
 * lacks it.
 */
export async function readLastMessage(
  { machine }: Stripe,
  name: string,
  engine: Pick<EngineClient, 'read'>,
): Promise<LastMessage | undefined> {
  const row = await machine.findTopic(name)
  if (row === undefined || !hasRecords(machine, row)) return undefined
  const filters = new FilterSet([name])
  const read = (from: number, bytesMax: number, recordsMax: number) =>
    machine.catchUp.readMatching(filters, from, bytesMax, recordsMax, false)
  try {
    const end = await lastOfReads(read, { from: machine.first, to: row.last + 1 })
    if (end === undefined) return undefined
    const batch = await readAsClient(engine, machine.log, name, end - 1)
    if (batch === undefined) return undefined
    const record = new RecordCursor()
    record.reset(batch)
    record.next()
    return lastMessageOf(batch.appendTimeMs, record.qos, batch.bytes, record.payloadStart, record.end)
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.dataDamaged)) return undefined
    throw error
  }
}

/** Resolves a pointer, and waits like any read while a restored log repeats its removals. */
async function readAsClient(
  engine: Pick<EngineClient, 'read'>,
  log: LogId,
  topic: string,
  from: Position,
): Promise<RecordBatch | undefined> {
  try {
    return (await engine.read({ log, from, filters: [topic], bytesMax: 1, recordsMax: 1, withHistory: true })).batches[0]
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notReady)) return undefined
    throw error
  }
}

export async function findTopic({ machine }: Stripe, name: string): Promise<TopicInLog | undefined> {
  const row = await machine.findTopic(name)
  return row !== undefined && hasRecords(machine, row) ? topicOf(row) : undefined
}

/** Rejects with notReady if the replica is partial. */
export async function measureTopic({ machine }: Stripe, name: string): Promise<(TopicInLog & { readonly size: TopicSize }) | undefined> {
  const { stored } = machine
  const row = await machine.findTopic(name)
  if (stored === undefined || row === undefined || !hasRecords(machine, row)) return undefined
  machine.requireLocal(machine.start)
  const { scannedTo: _, ...size } = await sizeOfTopic(machine, stored, row)
  return { ...topicOf(row), size: await withExternalPayloads(machine, name, size) }
}

export interface TopicSizePage {
  readonly sizes: TopicSizes['largest']
  /** The name at which the next page begins; absent on the last. */
  readonly next?: string | undefined
}

/**
 * The sizes of the matching topics from a name on, in the order of their names, which is the same on every replica. The filter '' matches
 * all but internal topics. Rejects with notReady if the replica is partial.
 */
export async function measureTopics({ machine }: Stripe, filter: string, from: string): Promise<TopicSizePage> {
  const { stored } = machine
  if (stored === undefined) return { sizes: [] }
  machine.requireLocal(machine.start)
  const fixed = filter.replace(/(^|\/)[+#].*/s, '')
  const to = fixed === '' ? undefined : fixed + AFTER_SEPARATOR
  const rows = (await machine.readTopics((dictionary) => dictionary.byName(from || fixed, to, SIZE_PAGE.topicsMax))) ?? []
  let messagesLeft: number = SIZE_PAGE.messagesMax
  const sizes: TopicSizes['largest'][number][] = []
  for (const row of rows) {
    if (!hasRecords(machine, row) || (filter === '' ? isInternalTopic(row.name) : !matches(filter, row.name))) continue
    if (messagesLeft <= 0) return { sizes, next: row.name }
    const { scannedTo, ...counted } = await sizeOfTopic(machine, stored, row)
    const { messages, bytes, isMore } = await withExternalPayloads(machine, row.name, counted)
    messagesLeft -= messages
    const factor = counted.isMore ? Math.max(1, (row.last + 1 - machine.start) / Math.max(1, scannedTo - machine.start)) : 1
    sizes.push({ topic: row.name, messages: Math.round(messages * factor), bytes: Math.round(bytes * factor), isEstimate: isMore })
  }
  return { sizes, next: rows.length < SIZE_PAGE.topicsMax ? undefined : nameAfter(rows) }
}

/** A memory log has no dictionary, so its records are scanned. */
export async function measureInMemory({ machine }: Stripe, name: string): Promise<(TopicInLog & { readonly size: TopicSize }) | undefined> {
  const filters = new FilterSet([name])
  const record = new RecordCursor()
  const size = { messages: 0, bytes: 0, isMore: false }
  let lastOffset = -1
  for (let from = machine.first, { end } = machine; from < end; ) {
    const { batches, next, atEnd } = await machine.catchUp.readMatching(filters, from, POINTER_SCAN.pageBytes)
    for (const batch of batches)
      for (record.reset(batch); record.next(); lastOffset = record.position) {
        size.messages++
        size.bytes += record.end - record.start
      }
    from = atEnd ? end : next
  }
  return size.messages === 0 ? undefined : { topic: name, lastOffset, size }
}

/** Hides the topic's records in a memory log from all readers. */
export async function deleteInMemory(stripe: Stripe, name: string): Promise<void> {
  const { first, tables } = stripe.machine
  for (const [topic, before] of tables.topicDeletions.pending) if (before <= first) tables.topicDeletions.complete(topic)
  await stripe.removeTopic(name)
}

/** The index counts a pointer as it is stored. */
async function withExternalPayloads(machine: StripeMachine, name: string, size: TopicSize): Promise<TopicSize> {
  const filters = new FilterSet([name])
  const to = Math.min(machine.tables.intake.end, machine.tail.storedEnd)
  let { bytes } = size
  let from = machine.start
  for (let pages = 0; from < to && pages < POINTER_SCAN.pagesMax && !size.isMore; pages++) {
    const { batches, next } = await machine.catchUp.readMatching(filters, from, POINTER_SCAN.pageBytes)
    for (const batch of batches) if (batch.basePosition < to) bytes += payloadBytesOf(batch) - batch.bytes.length
    from = next
  }
  return { ...size, bytes, isMore: size.isMore || from < to }
}

export interface TopicPresence {
  readonly isStored: boolean
  /** Whether the log has unreleased publisher sequences. */
  readonly hasSequences: boolean
}

/** Undefined if the topic is neither in the dictionary nor covered by an archive. A fully archived topic has left the dictionary. */
export async function locateTopic(stripe: Stripe, name: string): Promise<TopicPresence | undefined> {
  const { archive, tables } = stripe.machine
  const isStored = (await findTopic(stripe, name)) !== undefined
  return isStored || archive.includes(name) ? { isStored, hasSequences: tables.sequences.size > 0 } : undefined
}

/** Looks at up to `countMax` topics from an id on, and returns those that match, by ascending id. `followingId` is that of the next topic. */
async function matchingFrom(
  dictionary: TopicDictionary,
  fromId: number,
  countMax: number,
  filter: string,
): Promise<{ readonly found: readonly TopicRow[]; readonly count: number; readonly followingId: number | undefined }> {
  const topics = await dictionary.fromId(fromId, countMax + 1)
  const scanned = topics.slice(0, countMax)
  const rows = await dictionary.findAll(scanned.map(({ name }) => name).filter((name) => matches(filter, name)))
  const found = scanned.flatMap(({ id, name }) => (rows.get(name)?.id === id ? (rows.get(name) ?? []) : []))
  return { found, count: scanned.length, followingId: topics[countMax]?.id }
}

/** An expired or deleted topic keeps its row until a later retention round. */
const hasRecords = ({ start, tables }: StripeMachine, { name, last }: TopicRow): boolean =>
  last >= Math.max(start, tables.topicDeletions.pending.get(name) ?? 0)

const topicOf = ({ name, last }: TopicRow): TopicInLog => ({ topic: name, lastOffset: last })
