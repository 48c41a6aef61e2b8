// SPDX-License-Identifier: Apache-2.0
// What Kafka clients have sent, been acknowledged and read, and the rules that relate these to the final content of the partitions.
import { must } from '#base/assert'
import type { RestorePoint } from '../operation/operation.ts'

export class KafkaViolation extends Error {
  override readonly name = 'KafkaViolation'
  readonly checker: 'lost' | 'duplicate' | 'content' | 'order' | 'aborted' | 'atomicity' | 'read' | 'offsets' | 'protocol'

  constructor(checker: KafkaViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

export interface Partition {
  readonly topic: 'input' | 'output'
  readonly index: number
}

export interface Transaction {
  /** 'in doubt': the commit was requested, but not acknowledged. */
  status: 'uncommitted' | 'in doubt' | 'committed'
  /** When the commit was requested, and when it was acknowledged. */
  requestedMs?: number
  committedMs?: number
}

export interface SentRecord {
  readonly id: number
  /** Unique, and begins with the id. */
  readonly value: string
  readonly partition: Partition
  readonly producer: string
  /** Set for an output record. */
  readonly origin: { readonly input: SentRecord; readonly transaction: Transaction } | undefined
  /** The offset from the acknowledgement or the first read. */
  offset?: number | undefined
}

/** What a read_committed consumer gets from the offsets [from, to). */
export interface Page {
  readonly partition: Partition
  readonly from: number
  readonly to: number
  readonly records: readonly SentRecord[]
}

interface Fate {
  readonly sentMs: number
  /** When the offset became known. */
  locatedMs?: number
  /** Set by a restore that does not certainly include the record. */
  restored?: 'unknown' | 'erased'
  /** An output from before the transformers' group was reset, whose input is processed again. */
  isSuperseded?: boolean
}

const NEVER = Number.POSITIVE_INFINITY

export const nameOf = ({ topic, index }: Partition): string => `${topic}-${index}`

const describe = ({ id, producer, partition, offset }: SentRecord): string =>
  `record ${id} of ${producer} at ${nameOf(partition)}@${offset}`

export class KafkaLedger {
  /** Sent records by value. */
  readonly #sent = new Map<string, SentRecord>()
  readonly #fates = new Map<SentRecord, Fate>()
  /** When each record was first received. */
  readonly #seen = new Map<SentRecord, number>()
  /** When each page was read. */
  readonly #pages = new Map<Page, number>()
  /** The first offsets of aged partitions, by name. */
  readonly starts = new Map<string, number>()
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  create(producer: string, partition: Partition, text: string, origin?: SentRecord['origin']): SentRecord {
    const id = this.#sent.size
    const record = { id, value: `${id} ${text}`, partition, producer, origin }
    this.#sent.set(record.value, record)
    this.#fates.set(record, { sentMs: this.#nowMs() })
    return record
  }

  /** An acknowledgement or a reader has reported the record's offset. */
  locate(record: SentRecord, offset: number): void {
    const fate = this.#fateOf(record)
    if (fate.restored === 'erased') throw new KafkaViolation('content', `${describe(record)} was sent after the backup that was restored`)
    fate.locatedMs ??= this.#nowMs()
    record.offset ??= offset
    if (record.offset !== offset) throw new KafkaViolation('duplicate', `${describe(record)} is also at offset ${offset}`)
  }

  /** A read_committed consumer or an MQTT subscriber has received a value. */
  receive(reader: string, partition: Partition, offset: number, value: string): SentRecord {
    const record = this.#sent.get(value)
    if (record === undefined || nameOf(record.partition) !== nameOf(partition))
      throw new KafkaViolation('content', `${reader} got "${value}", which was not sent to ${nameOf(partition)}`)
    this.locate(record, offset)
    if (record.origin?.transaction.status === 'uncommitted') throw new KafkaViolation('aborted', `${reader} got ${describe(record)}`)
    if (!this.#seen.has(record)) this.#seen.set(record, this.#nowMs())
    return record
  }

  addPage(page: Page): void {
    this.#pages.set(page, this.#nowMs())
  }

  /**
   * What was acknowledged or read before the backup stays, at its offset. What was sent, or asked to commit, after it is gone. A survivor
   * may have part of a transaction, so the application then processes all input again.
   */
  onRestore({ kind, fromMs, toMs }: RestorePoint): void {
    for (const times of [this.#seen, this.#pages] as Map<unknown, number>[])
      for (const [key, timeMs] of times) if (timeMs >= fromMs) times.delete(key)
    for (const [record, fate] of this.#fates) {
      const transaction = record.origin?.transaction
      if (transaction?.status === 'committed' && (transaction.committedMs ?? NEVER) >= fromMs) transaction.status = 'in doubt'
      if (transaction !== undefined && (transaction.requestedMs ?? NEVER) > toMs) transaction.status = 'uncommitted'
      fate.isSuperseded = transaction !== undefined && kind === 'survivor'
      if ((fate.locatedMs ?? NEVER) < fromMs) continue
      fate.restored = fate.sentMs > toMs ? 'erased' : 'unknown'
      record.offset = undefined
    }
  }

  startOf(partition: Partition): number {
    return this.starts.get(nameOf(partition)) ?? 0
  }

  /** The offset after the last record that is known to be stored. */
  endOf(partition: Partition): number {
    return Math.max(this.startOf(partition), ...recordsIn(partition, [...this.#sent.values()]).map(({ offset = -1 }) => offset + 1))
  }

  /** `stored` has the committed records of all partitions, each partition in offset order. */
  verify(stored: readonly SentRecord[]): void {
    const current = stored.filter((record) => this.#fateOf(record).isSuperseded !== true)
    this.#verifyPresence(new Set(stored))
    verifyOutputs(current)
    verifyOrder(current)
    for (const { partition, from, to, records } of this.#pages.keys()) {
      const expected = recordsIn(partition, stored).filter(({ offset = -1 }) => from <= offset && offset < to)
      const [got, wanted] = [records, expected].map((list) => list.map(({ offset }) => offset).join())
      if (got !== wanted) throw new KafkaViolation('read', `${nameOf(partition)} [${from}, ${to}) gave [${got}], and later [${wanted}]`)
    }
  }

  #verifyPresence(stored: ReadonlySet<SentRecord>): void {
    const visible = new Set([...this.#seen.keys()].map(({ origin }) => origin?.transaction))
    for (const record of this.#sent.values()) {
      if (stored.has(record)) continue
      const transaction = record.origin?.transaction
      const { restored, isSuperseded } = this.#fateOf(record)
      if (transaction === undefined ? restored === undefined : transaction.status === 'committed')
        throw new KafkaViolation('lost', describe(record))
      if (this.#seen.has(record)) throw new KafkaViolation('aborted', `${describe(record)} was delivered, but is not committed`)
      if (transaction !== undefined && isSuperseded !== true && visible.has(transaction))
        throw new KafkaViolation('atomicity', `a transaction was committed without ${describe(record)}`)
    }
  }

  #fateOf(record: SentRecord): Fate {
    return must(this.#fates.get(record), 'the ledger has created the record')
  }
}

/** Each input has one output, and each output an input. */
function verifyOutputs(stored: readonly SentRecord[]): void {
  const orphan = stored.find(({ origin }) => origin !== undefined && !stored.includes(origin.input))
  if (orphan !== undefined) throw new KafkaViolation('lost', `the input of ${describe(orphan)}`)
  for (const input of stored.filter(({ origin }) => origin === undefined)) {
    const outputs = stored.filter(({ origin }) => origin?.input === input).map(describe)
    if (outputs.length !== 1)
      throw new KafkaViolation(outputs.length === 0 ? 'lost' : 'duplicate', `the outputs of ${describe(input)} are [${outputs.join(', ')}]`)
  }
}

const recordsIn = (partition: Partition, records: readonly SentRecord[]): readonly SentRecord[] =>
  records.filter((record) => nameOf(record.partition) === nameOf(partition))

/** A producer's inputs are stored in the order sent, and so are their outputs within a partition. */
function verifyOrder(stored: readonly SentRecord[]): void {
  const lastIds = new Map<string, number>()
  for (const record of stored) {
    const input = record.origin?.input ?? record
    const flow = `${input.producer} ${nameOf(input.partition)} ${nameOf(record.partition)}`
    if (input.id <= (lastIds.get(flow) ?? -1)) throw new KafkaViolation('order', `${describe(record)} was overtaken`)
    lastIds.set(flow, input.id)
  }
}
