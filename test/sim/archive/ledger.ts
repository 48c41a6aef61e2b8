// SPDX-License-Identifier: Apache-2.0
// Tracks appended records and their positions, and so what a reader must find. A record is identified by the number that starts its
// payload.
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
  /** The send time on the nodes' wall clock: a lower bound of the append time. */
  readonly sentMs: number
  /** The position and time at which the record was acknowledged or first read. */
  place?: { readonly log: LogId; readonly position: Position; readonly knownMs: number }
}

/** The wall-clock times of a topic's deletions. */
interface Removals {
  /** Records sent before this time may have been deleted. */
  mayReachMs: number
  /** Records known to be stored before this time must be deleted. */
  doneMs: number
  underWay: number
}

export const payloadOf = ({ id, bytes }: LedgerRecord): Buffer => {
  const payload = Buffer.alloc(bytes, id % 251)
  payload.writeUInt32BE(id)
  return payload
}

export class Ledger {
  /** The number of records read. */
  reads = 0
  /** Whether a settings change has ended one series and begun another. A node may then not know the topic of records removed earlier. */
  hasOtherSettings = false
  readonly #nowMs: () => number
  readonly #isUnderPressure: boolean
  readonly #records: LedgerRecord[] = []
  /** Records by log and position. */
  readonly #logs = new Map<LogId, (LedgerRecord | undefined)[]>()
  readonly #removals = new Map<string, Removals>()

  /** `isUnderPressure`: retention, or lack of space, may remove unarchived records. */
  constructor(nowMs: () => number, isUnderPressure: boolean) {
    this.#nowMs = nowMs
    this.#isUnderPressure = isUnderPressure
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

  /** Records the position at which a record was acknowledged or read. */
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

  /** Whether the record must still exist. */
  mustExist({ topic, sentMs }: LedgerRecord): boolean {
    const kind = kindOfTopic(topic)
    if (kind === 'brief') return this.#nowMs() - sentMs < BRIEF_MS - CHUNK_MS
    if (kind !== 'gone') return kind === 'kept' || !this.#isUnderPressure
    const removals = this.#removals.get(topic)
    return removals === undefined || (removals.underWay === 0 && sentMs > removals.mayReachMs + CHUNK_MS)
  }

  /** Whether the record must be gone, by deletion or expiry, once all nodes have caught up. */
  isGone({ topic, place }: LedgerRecord, graceMs: number): boolean {
    if (place === undefined) return false
    if (kindOfTopic(topic) === 'brief') return this.#nowMs() - place.knownMs > BRIEF_MS + graceMs
    return place.knownMs < (this.#removals.get(topic)?.doneMs ?? 0)
  }

  /** Returns the records that were read. `who` names the reader in failures. `topic` is set for a per-topic log. */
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

  /** `end` is the end of the log on that node at the time of the request. */
  checkPositionAt(who: string, log: LogId, timeMs: number, position: Position, end: Position): void {
    const before = this.recordsOf(log).slice(0, Math.min(position, end))
    const missed = before.find((record) => record !== undefined && record.sentMs >= timeMs && this.mustExist(record))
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
    const lost = passed.find((record) => record !== undefined && !got.has(record) && isWanted(record.topic) && this.mustExist(record))
    if (lost !== undefined) throw new ArchiveViolation('lost', `${what}: it does not get ${describe(lost)}`)
  }
}

export const describe = ({ id, topic, sentMs, place }: LedgerRecord): string =>
  `record ${id} of ${topic} at ${place?.position} of log ${place?.log}, sent at ${sentMs}`
