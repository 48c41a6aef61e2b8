// SPDX-License-Identifier: Apache-2.0
// The committed state of a log's queues, as decided by the leader's dispatcher (engine/queue).
//
//   row     := 'u' uid u64 | row kind u8 | id u64 -> change      uid 0 has the header and the sessions
//   command := change *                                          in a control record, or in the last record of a batch
//
// Each store write saves all changed rows, so the stored table is always one version, which may be ahead of the applied index. Entries
// up to that version are skipped. Messages share rows by position, and a lease that ends between two writes never reaches the store.
import { writeUint64 } from '#base/binary/bytes'
import { decode, encode } from '#base/binary/codec'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import type { QueueSettings } from '#contract/client/queue-client'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { corruptLog, keysOfKind, PREFIX_BYTES } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry } from './control-record.ts'
import {
  type BacklogRow,
  CHANGE,
  CHANGES,
  CHANGES_TOPIC,
  type Change,
  type ChangeOf,
  type MessageRow,
  parseQueueTopic,
} from './queue-changes.ts'
import type { ReplicatedTable, TableHost, WrittenEntry } from './replicated-table.ts'

export const QUEUE_COMMAND = 10

/** A queue's settings sort first, because loading them creates the queue. */
const ROW = {
  header: 0,
  session: 1,
  settings: 2,
  progress: 3,
  page: 4,
  consumer: 5,
  origin: 6,
  rangeQueue: 7,
  range: 8,
  parking: 9,
} as const
const PAGE_POSITIONS = 256
/** Stands for a message's headers and framing, which the table does not count. */
const MESSAGE_OVERHEAD_BYTES = 256
const NO_HEADER: ChangeOf<'header'> = { kind: 'header', version: 0, lastSession: 0 }

/** The maps are created on first use, because most queues of a large deployment are idle. */
export interface StoredQueue {
  readonly uid: number
  settings: QueueSettings
  progress: ChangeOf<'progress'> | undefined
  pages: Map<number, Page> | undefined
  consumers: Map<number, ChangeOf<'consumer'>> | undefined
  origins: Map<number, ChangeOf<'origin'>> | undefined
}

export interface StoredRangeQueue {
  readonly row: ChangeOf<'rangeQueue'>
  /** By first position, in no particular order. */
  readonly ranges: Map<Position, ChangeOf<'range' | 'rangeMessage'>>
  /** By ordering key. */
  readonly parkings: Map<number, ChangeOf<'rangeParking'>>
}

type RangeChange = ChangeOf<`range${string}` & Change['kind']>

const isRangeChange = (change: Change): change is RangeChange => change.kind.startsWith('range')

interface Page {
  readonly queue: StoredQueue
  readonly index: number
  readonly messages: Map<Position, MessageRow>
  isStored: boolean
}

interface Dirty {
  readonly rows: Map<string, DirtyRow>
  readonly pages: Set<Page>
}

interface DirtyRow {
  readonly uid: number
  readonly kind: number
  readonly id: number
  /** Undefined deletes the row. */
  readonly change: Change | undefined
}

/** About the size of a backlog's records in the log. */
export const storedSizeOf = ({ bytes, headerBytes, count }: BacklogRow): number => bytes + headerBytes + count * MESSAGE_OVERHEAD_BYTES

/** In no particular order. */
export function* unsettledOf({ pages }: StoredQueue): Iterable<MessageRow> {
  for (const { messages } of pages?.values() ?? []) yield* messages.values()
}

export class QueueTable implements ReplicatedTable<Change, readonly Change[]> {
  static readonly keyKind = 'u'
  static readonly commandKinds = [QUEUE_COMMAND]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  header = NO_HEADER
  readonly sessions = new Map<number, ChangeOf<'session'>>()
  readonly queues = new Map<number, StoredQueue>()
  readonly rangeQueues = new Map<number, StoredRangeQueue>()
  readonly #isStored: boolean
  /** The index behind `queuesLargerThan`, from its first call on. */
  #large: { readonly bytesMin: number; readonly queues: Set<StoredQueue> } | undefined
  /** What the next write stores. Allocated on demand, because every partition has this table and never changes it. */
  #dirty: Dirty | undefined

  constructor(log: LogId, { isStored }: Pick<TableHost, 'isStored'>) {
    this.range = keysOfKind(log, QueueTable.keyKind)
    this.#isStored = isStored
  }

  /** Whether a record of the topic in [from, to) may still be read. An unbounded range includes the queue's future records. */
  needs(topic: string, from: Position, to: Position): boolean {
    const { uid, priority } = parseQueueTopic(topic)
    const queue = this.queues.get(uid)
    if (queue === undefined) return false
    if (to === Number.POSITIVE_INFINITY) return true
    if (queue.progress?.backlogs.some((backlog) => backlog.priority === priority && backlog.next < to && backlog.end > from)) return true
    for (const { messages } of pagesIn(queue, from, to))
      for (const row of messages.values()) if (row.priority === priority && row.position >= from && row.position < to) return true
    return false
  }

  /** The queues with a backlog over this size, by `storedSizeOf`. Visits all queues only if the size differs from that of the last call. */
  queuesLargerThan(bytesMin: number): ReadonlySet<StoredQueue> {
    if (this.#large?.bytesMin !== bytesMin) {
      this.#large = { bytesMin, queues: new Set() }
      for (const queue of this.queues.values()) this.#indexSize(queue)
    }
    return this.#large.queues
  }

  /** The number of unsettled messages in all queues, without range queues. */
  countMessages(): number {
    let count = 0
    for (const { progress, pages } of this.queues.values()) {
      for (const backlog of progress?.backlogs ?? []) count += backlog.count
      for (const { messages } of pages?.values() ?? []) count += messages.size
    }
    return count
  }

  decodeRow({ value }: KvPair): Change {
    return decode(CHANGE, value, (reason) => corruptLog(`a row of its queue table ${reason}`))
  }

  load(rows: readonly Change[]): void {
    this.header = NO_HEADER
    this.sessions.clear()
    this.queues.clear()
    this.#large = undefined
    this.rangeQueues.clear()
    for (const row of rows) this.#apply(row)
    for (const page of this.#dirty?.pages ?? []) page.isStored = true
    this.#dirty = undefined
  }

  decodeCommand({ items }: ControlRecord, isForwarded: boolean): readonly Change[] {
    if (isForwarded) throw corruptEntry('only the leader changes queues')
    return decodeChanges(items)
  }

  applyCommand(changes: readonly Change[]): void {
    const [header] = changes
    if (header?.kind !== 'header' || header.version <= this.header.version) return
    for (const change of changes) this.#apply(change)
    if (!this.#isStored) this.write([], [])
  }

  applyBatch(batch: RecordBatch): undefined {
    if (batch.topics[batch.topics.length - 1] !== CHANGES_TOPIC) return
    const cursor = new RecordCursor()
    for (cursor.reset(batch); cursor.next(); )
      if (cursor.attributes & ATTRIBUTE.command) this.applyCommand(decodeChanges(batch.bytes.subarray(cursor.payloadStart, cursor.end)))
  }

  write(_entries: readonly WrittenEntry[], operations: KvOperation[]): void {
    if (this.#dirty === undefined) return
    const { rows, pages } = this.#dirty
    for (const page of pages) this.#savePage(page)
    for (const { uid, kind, id, change } of rows.values()) {
      const key = Buffer.allocUnsafe(PREFIX_BYTES + 17)
      key.set(this.range.gte)
      writeUint64(key, uid, PREFIX_BYTES)
      key[PREFIX_BYTES + 8] = kind
      writeUint64(key, id, PREFIX_BYTES + 9)
      operations.push({ key, value: change && encode(CHANGE, change) })
    }
    this.#dirty = undefined
  }

  #markDirty(): Dirty {
    this.#dirty ??= { rows: new Map(), pages: new Set() }
    return this.#dirty
  }

  #apply(change: Change): void {
    if (change.kind === 'header') {
      this.header = change
      this.#save(0, ROW.header, 0, change)
    } else if (change.kind === 'session') this.#set(this.sessions, 0, ROW.session, change.id, change)
    else if (change.kind === 'sessionEnded') this.#set(this.sessions, 0, ROW.session, change.id, undefined)
    else if (change.kind === 'created') {
      const { uid, settings } = change
      this.queues.set(uid, { uid, settings, progress: undefined, pages: undefined, consumers: undefined, origins: undefined })
      this.#save(uid, ROW.settings, 0, change)
    } else if (isRangeChange(change)) this.#applyToRangeQueue(change)
    else {
      const queue = this.queues.get(change.uid)
      if (queue !== undefined) this.#applyTo(queue, change)
    }
  }

  #applyTo(queue: StoredQueue, change: Exclude<Change, RangeChange | ChangeOf<'header' | 'session' | 'sessionEnded' | 'created'>>): void {
    switch (change.kind) {
      case 'configured':
        queue.settings = change.settings
        this.#save(queue.uid, ROW.settings, 0, { ...change, kind: 'created' })
        break
      case 'progress':
        queue.progress = change
        this.#indexSize(queue)
        this.#save(queue.uid, ROW.progress, 0, change)
        break
      case 'messages':
        for (const position of change.settled) this.#changePage(queue, position).delete(position)
        for (const row of change.rows) this.#changePage(queue, row.position).set(row.position, row)
        break
      case 'consumer':
      case 'consumerEnded':
        queue.consumers ??= new Map()
        this.#set(queue.consumers, queue.uid, ROW.consumer, change.serial, change.kind === 'consumer' ? change : undefined)
        break
      case 'origin':
      case 'originEvicted':
        queue.origins ??= new Map()
        this.#set(queue.origins, queue.uid, ROW.origin, change.id, change.kind === 'origin' ? change : undefined)
        break
      case 'deleted':
        this.#delete(queue)
    }
  }

  #applyToRangeQueue(change: RangeChange): void {
    const { uid } = change
    const { ranges, parkings }: Omit<StoredRangeQueue, 'row'> = this.rangeQueues.get(uid) ?? { ranges: new Map(), parkings: new Map() }
    if (change.kind === 'rangeQueue') {
      this.rangeQueues.set(uid, { row: change, ranges, parkings })
      this.#save(uid, ROW.rangeQueue, 0, change)
    } else if (change.kind === 'rangeQueueDeleted') {
      this.rangeQueues.delete(uid)
      this.#save(uid, ROW.rangeQueue, 0, undefined)
      for (const from of ranges.keys()) this.#save(uid, ROW.range, from, undefined)
      for (const key of parkings.keys()) this.#save(uid, ROW.parking, key, undefined)
    } else if (change.kind === 'rangeParking')
      this.#set(parkings, uid, ROW.parking, change.key, change.from < change.to ? change : undefined)
    else this.#set(ranges, uid, ROW.range, change.from, change.kind === 'rangeSettled' ? undefined : change)
  }

  #indexSize(queue: StoredQueue): void {
    if (this.#large === undefined) return
    const { bytesMin, queues } = this.#large
    for (const backlog of queue.progress?.backlogs ?? []) if (storedSizeOf(backlog) > bytesMin) return void queues.add(queue)
    queues.delete(queue)
  }

  #delete(queue: StoredQueue): void {
    const { uid, pages, consumers, origins } = queue
    this.queues.delete(uid)
    this.#large?.queues.delete(queue)
    this.#save(uid, ROW.settings, 0, undefined)
    this.#save(uid, ROW.progress, 0, undefined)
    for (const serial of consumers?.keys() ?? []) this.#save(uid, ROW.consumer, serial, undefined)
    for (const id of origins?.keys() ?? []) this.#save(uid, ROW.origin, id, undefined)
    for (const page of pages?.values() ?? []) {
      this.#dirty?.pages.delete(page)
      if (page.isStored) this.#save(uid, ROW.page, page.index, undefined)
    }
  }

  #changePage(queue: StoredQueue, position: Position): Page['messages'] {
    const index = pageIndexOf(position)
    queue.pages ??= new Map()
    let page = queue.pages.get(index)
    if (page === undefined) {
      page = { queue, index, messages: new Map(), isStored: false }
      queue.pages.set(index, page)
    }
    this.#markDirty().pages.add(page)
    return page.messages
  }

  #savePage(page: Page): void {
    const { queue, index, messages } = page
    if (messages.size > 0) {
      if (!this.#isStored) return
      page.isStored = true
      this.#save(queue.uid, ROW.page, index, { kind: 'messages', uid: queue.uid, rows: [...messages.values()], settled: [] })
      return
    }
    if (page.isStored) this.#save(queue.uid, ROW.page, index, undefined)
    queue.pages?.delete(index)
    if (queue.pages?.size === 0) queue.pages = undefined
  }

  #set<Row extends Change>(rows: Map<number, Row>, uid: number, kind: number, id: number, row: Row | undefined): void {
    if (row === undefined) rows.delete(id)
    else rows.set(id, row)
    this.#save(uid, kind, id, row)
  }

  #save(uid: number, kind: number, id: number, change: Change | undefined): void {
    if (this.#isStored) this.#markDirty().rows.set(`${uid}/${kind}/${id}`, { uid, kind, id, change })
  }
}

const pageIndexOf = (position: Position): number => Math.floor(position / PAGE_POSITIONS)

/** May include other pages: the range of a pack can span millions of indexes, and it is then cheaper to visit all pages. */
function* pagesIn({ pages }: StoredQueue, from: Position, to: Position): Iterable<Page> {
  const [first, last] = [pageIndexOf(from), pageIndexOf(to - 1)]
  if (pages === undefined || last - first > pages.size) return yield* pages?.values() ?? []
  for (let index = first; index <= last; index++) {
    const page = pages.get(index)
    if (page !== undefined) yield page
  }
}

const decodeChanges = (bytes: Buffer): readonly Change[] => decode(CHANGES, bytes, (reason) => corruptEntry(`a queue command ${reason}`))
