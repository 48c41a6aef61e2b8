// SPDX-License-Identifier: Apache-2.0
// What was appended, where it is known to be, and what a reader must find therefore. A record is known by the number that its payload begins with.
import { matches } from '#base/topic-filter'
import type { LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { BRIEF_MS, kindOfTopic } from './topics.ts'
import { ArchiveViolation } from './violation.ts'

const ID_BYTES = 4
/** Records that are stored together have the time of the first of them. */
const CHUNK_MS = 100

export interface LedgerRecord {
  readonly id: number
  readonly topic: string
  readonly bytes: number
  /** By the wall clock of the nodes. It was appended then or later. */
  readonly sentMs: number
  /** Where it was acknowledged, or first read, and when. */
  place?: { readonly log: LogId; readonly position: Position; readonly knownMs: number }
}

/** Of a topic, by the wall clock. */
interface Removals {
  /** What was sent before may be gone. */
  mayReachMs: number
  /** What was known before must go. */
  doneMs: number
  underWay: number
}

export const payloadOf = ({ id, bytes }: LedgerRecord): Buffer => {
  const payload = Buffer.alloc(bytes, id % 251)
  payload.writeUInt32BE(id)
  return payload
}

export class Ledger {
  /** Records that readers have got. */
  reads = 0
  /** Series have ended and begun. Of what was removed before a series, a node may no longer know whose it was. */
  hasOtherSettings = false
  readonly #nowMs: () => number
  readonly #isPressed: boolean
  readonly #records: LedgerRecord[] = []
  /** By log and position. */
  readonly #logs = new Map<LogId, (LedgerRecord | undefined)[]>()
  readonly #removals = new Map<string, Removals>()

  /** `isPressed`: retention, or want of room, may remove whatever no archive has. */
  constructor(nowMs: () => number, isPressed: boolean) {
    this.#nowMs = nowMs
    this.#isPressed = isPressed
  }

  get logs(): readonly LogId[] {
    return [...this.#logs.keys()]
  }

  get placed(): number {
    return this.#records.filter(({ place }) => place !== undefined).length
  }

  recordsOf(log: LogId): readonly (LedgerRecord | undefined)[] {
    return this.#logs.get(log) ?? []
  }

  send(topic: string, bytes: number): LedgerRecord {
    const record = { id: this.#records.length, topic, bytes: Math.max(bytes, ID_BYTES), sentMs: this.#nowMs() }
    this.#records.push(record)
    return record
  }

  /** It was acknowledged there, or read. */
  place(record: LedgerRecord, log: LogId, position: Position): void {
    const records = this.#logs.get(log) ?? []
    this.#logs.set(log, records)
    if (records[position] === record) return
    if (record.place !== undefined) throw new ArchiveViolation('order', `${describe(record)} is at ${position} of log ${log} too`)
    const other = records[position]
    if (other !== undefined) throw new ArchiveViolation('content', `record ${record.id} is in the place of ${describe(other)}`)
    records[position] = record
    record.place = { log, position, knownMs: this.#nowMs() }
  }

  /** An operator begins to remove a topic. Call the returned function when that has been answered. */
  beginRemoval(topic: string): () => void {
    const removals = this.#removals.get(topic) ?? { mayReachMs: 0, doneMs: 0, underWay: 0 }
    const beganMs = this.#nowMs()
    this.#removals.set(topic, removals)
    removals.underWay++
    return () => {
      removals.underWay--
      removals.mayReachMs = this.#nowMs()
      removals.doneMs = Math.max(removals.doneMs, beganMs)
    }
  }

  /** Whether nothing has happened that may have removed it. */
  isOwed({ topic, sentMs }: LedgerRecord): boolean {
    const kind = kindOfTopic(topic)
    if (kind === 'brief') return this.#nowMs() - sentMs < BRIEF_MS - CHUNK_MS
    if (kind !== 'gone') return kind === 'kept' || !this.#isPressed
    const removals = this.#removals.get(topic)
    return removals === undefined || (removals.underWay === 0 && sentMs > removals.mayReachMs + CHUNK_MS)
  }

  /** Once all nodes have had time to follow: whether it was removed, or has expired. */
  isGone({ topic, place }: LedgerRecord, graceMs: number): boolean {
    if (place === undefined) return false
    if (kindOfTopic(topic) === 'brief') return this.#nowMs() - place.knownMs > BRIEF_MS + graceMs
    return place.knownMs < (this.#removals.get(topic)?.doneMs ?? 0)
  }

  /** Returns the records that were read. `who`: for the report. `topic`: of a log that has only this one. */
  checkRead(who: string, { log, from, filters }: ReadRequest, result: ReadResult, topic: string | undefined): readonly LedgerRecord[] {
    const isWanted = (name: string): boolean => filters.some((filter) => matches(filter, name))
    const what = `${who} reads ${filters} in log ${log} from ${from} to ${result.next}`
    if (result.next < from) throw new ArchiveViolation('order', `${what}: it is sent back`)
    const found = this.#take(what, log, result.batches, (position, name) => position >= from && position < result.next && isWanted(name))
    const passed = this.recordsOf(log).slice(from, result.next)
    this.#requireAll(what, found, passed, isWanted)
    const isWhole = filters.every((filter) => kindOfTopic(filter) === 'kept') && (topic === undefined || isWanted(topic))
    const isUnknown = this.hasOtherSettings && result.lost?.isExact === false
    if (isWhole && ((result.from > from && !isUnknown) || result.removed !== undefined))
      throw new ArchiveViolation('report', `${what}: it is told of a loss before ${result.from}, and of ${result.removed ?? 0} after that`)
    return found
  }

  checkFetch(who: string, log: LogId, positions: readonly Position[], batches: readonly RecordBatch[]): void {
    const what = `${who} fetches ${positions} of log ${log}`
    const found = this.#take(what, log, batches, (position) => positions.includes(position))
    const asked = positions.map((position) => this.recordsOf(log)[position])
    this.#requireAll(what, found, asked, () => true)
  }

  /** `end`: of the log on that node, when it was asked. */
  checkPositionAt(who: string, log: LogId, timeMs: number, position: Position, end: Position): void {
    const before = this.recordsOf(log).slice(0, Math.min(position, end))
    const missed = before.find((record) => record !== undefined && record.sentMs >= timeMs && this.isOwed(record))
    if (missed !== undefined)
      throw new ArchiveViolation('time', `${who} is told to begin at ${position} for the time ${timeMs}, and misses ${describe(missed)}`)
  }

  #take(
    what: string,
    log: LogId,
    batches: readonly RecordBatch[],
    isAsked: (position: Position, topic: string) => boolean,
  ): readonly LedgerRecord[] {
    const found: LedgerRecord[] = []
    const cursor = new RecordCursor()
    let last = -1
    for (const batch of batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        const { position } = cursor
        const payload = batch.bytes.subarray(cursor.payloadStart, cursor.end)
        const record = this.#records[payload.readUInt32BE()]
        if (record === undefined || record.topic !== batch.topics[cursor.topic] || !payload.equals(payloadOf(record)))
          throw new ArchiveViolation('content', `${what}: nobody has appended what it gets at ${position}`)
        this.place(record, log, position)
        if (position <= last || !isAsked(position, record.topic))
          throw new ArchiveViolation('order', `${what}: it gets ${describe(record)} after ${last}`)
        last = position
        found.push(record)
      }
    }
    this.reads += found.length
    return found
  }

  #requireAll(
    what: string,
    found: readonly LedgerRecord[],
    passed: readonly (LedgerRecord | undefined)[],
    isWanted: (topic: string) => boolean,
  ): void {
    const got = new Set(found)
    const lost = passed.find((record) => record !== undefined && !got.has(record) && isWanted(record.topic) && this.isOwed(record))
    if (lost !== undefined) throw new ArchiveViolation('lost', `${what}: it does not get ${describe(lost)}`)
  }
}

export const describe = ({ id, topic, sentMs, place }: LedgerRecord): string =>
  `record ${id} of ${topic} at ${place?.position} of log ${place?.log}, sent at ${sentMs}`
