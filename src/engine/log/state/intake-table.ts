// SPDX-License-Identifier: Apache-2.0
// The intake objects that a log still needs. A span summarizes the pointers of a range of positions until they are released: from then
// on, nothing resolves them, and their objects may be deleted. The table also holds which epochs the log has closed (D-2020).
//
//   row     := 'w' 0          -> JSON of Head
//            | 'w' 1 from u64 -> JSON of IntakeSpan
//   command := JSON of IntakeChange
import { uint64Bytes } from '#base/binary/bytes'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import { isCount, isString, type Shape, unionOf } from '#base/text/json-shape'
import type { LogId, Position } from '#contract/client/engine-client'
import { type IntakeObject, payloadLengthAt, pointerAt } from '#contract/record/external-record'
import { ATTRIBUTE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { parseJson, putJson } from '../archived/archive-keys.ts'
import { keysOfKind } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry, encodeControl } from './control-record.ts'
import type { CommandContext, ReplicatedTable } from './replicated-table.ts'

const INTAKE_CHANGE = 12
/** A span ends at this much payload, which bounds the error of `bytesIn`. */
const SPAN_BYTES = 1024 * 1024

export interface IntakeSpan {
  readonly from: Position
  readonly to: Position
  /** The archive and the owner of the objects. */
  readonly archive: number
  readonly owner: string
  readonly firstEpoch: number
  readonly lastEpoch: number
  /** The size of the payloads. */
  readonly bytes: number
}

interface Head {
  /** The log accepts no pointer of this owner with an epoch before `closedBefore`. A restored cluster counts its epochs anew. */
  readonly owner: string
  readonly closedBefore: number
  readonly releasedTo: Position
}

export type IntakeChange =
  | { readonly kind: 'close'; readonly owner: string; readonly before: number }
  | { readonly kind: 'release'; readonly to: Position }

const isIntakeChange: Shape = unionOf<IntakeChange['kind']>('kind', {
  close: { owner: isString, before: isCount },
  release: { to: isCount },
})

const EMPTY_HEAD: Head = { owner: '', closedBefore: 0, releasedTo: 0 }

export const encodeIntakeChange = (change: IntakeChange): Buffer => encodeControl(INTAKE_CHANGE, Buffer.from(JSON.stringify(change)))

/** All pointers of an appended batch name the same object. Undefined for a batch without pointers. */
export function intakeObjectOf(batch: RecordBatch): IntakeObject | undefined {
  if (!batch.hasPointers) return undefined
  const record = new RecordCursor()
  for (record.reset(batch); record.next(); ) {
    const pointer = pointerAt(batch, record)
    if (pointer !== undefined) return pointer.object
  }
  return undefined
}

export class IntakeTable implements ReplicatedTable<Head | IntakeSpan, IntakeChange> {
  static readonly keyKind = 'w'
  static readonly commandKinds = [INTAKE_CHANGE]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  #head = EMPTY_HEAD
  #spans: IntakeSpan[] = []

  constructor(log: LogId) {
    this.range = keysOfKind(log, IntakeTable.keyKind)
  }

  /** The spans that end after `releasedTo`, in order. */
  get spans(): readonly IntakeSpan[] {
    return this.#spans
  }

  /** The records before this position are in confirmed packs, expired or deleted. Their pointers must not be resolved. */
  get releasedTo(): Position {
    return this.#head.releasedTo
  }

  /** No pointer that is still needed precedes this position. Infinity if there is none. */
  get unreleasedFrom(): Position {
    return Math.max(this.#spans[0]?.from ?? Number.POSITIVE_INFINITY, this.releasedTo)
  }

  /** No pointer, released or not, is at or after this position. 0 for a log that has never had one. */
  get end(): Position {
    return this.#spans.at(-1)?.to ?? this.releasedTo
  }

  closedBefore(owner: string): number {
    return owner === this.#head.owner ? this.#head.closedBefore : 0
  }

  needs(owner: string, epoch: number): boolean {
    return this.#spans.some((span) => span.owner === owner && span.firstEpoch <= epoch && epoch <= span.lastEpoch)
  }

  /** Estimates the size of the unreleased payloads in [from, to), in one archive or in all. */
  bytesIn(from: Position, to: Position, archive?: number): number {
    const first = Math.max(from, this.releasedTo)
    let bytes = 0
    for (const span of this.#spans) {
      if (span.from >= to) break
      if (span.archive !== (archive ?? span.archive)) continue
      bytes += (span.bytes * Math.max(0, Math.min(to, span.to) - Math.max(first, span.from))) / (span.to - span.from)
    }
    return Math.round(bytes)
  }

  decodeRow({ value }: KvPair): Head | IntakeSpan {
    return parseJson(value)
  }

  load(rows: readonly (Head | IntakeSpan)[]): void {
    this.#head = rows.find((row) => 'releasedTo' in row) ?? EMPTY_HEAD
    this.#spans = rows.filter((row) => 'from' in row)
  }

  applyBatch(batch: RecordBatch): readonly KvOperation[] | undefined {
    const object = intakeObjectOf(batch)
    // After a snapshot the table may be newer than the batch.
    if (object === undefined || batch.basePosition < this.end) return undefined
    const { archive, owner, epoch } = object
    const from = batch.basePosition
    const to = from + batch.recordCount
    const bytes = externalBytesOf(batch)
    const last = this.#spans.at(-1)
    let span: IntakeSpan = { from, to, archive, owner, firstEpoch: epoch, lastEpoch: epoch, bytes }
    if (last !== undefined && this.#continues(last, object)) {
      span = { ...last, to, firstEpoch: Math.min(last.firstEpoch, epoch), bytes: last.bytes + bytes }
      this.#spans.pop()
    }
    this.#spans.push(span)
    return [putJson(this.#keyOf(span), span)]
  }

  decodeCommand({ items }: ControlRecord, isForwarded: boolean): IntakeChange {
    const change = parseJson<IntakeChange>(items)
    if (isForwarded && !isIntakeChange(change)) throw corruptEntry('malformed intake change')
    return change
  }

  applyCommand(change: IntakeChange, { operations }: CommandContext): void {
    if (change.kind === 'close') {
      const { owner, before } = change
      this.#head = { ...this.#head, owner, closedBefore: Math.max(this.closedBefore(owner), before) }
    } else {
      this.#head = { ...this.#head, releasedTo: Math.max(this.releasedTo, change.to) }
      for (const span of this.#spans) if (span.to <= change.to) operations.push({ key: this.#keyOf(span), value: undefined })
      this.#spans = this.#spans.filter(({ to }) => to > change.to)
    }
    operations.push(putJson(Buffer.concat([this.range.gte, Buffer.of(0)]), this.#head))
  }

  /** Brokers move to a new epoch at slightly different times, so a span also takes older epochs. */
  #continues(span: IntakeSpan, { archive, owner, epoch }: IntakeObject): boolean {
    const hasCapacity = span.bytes < SPAN_BYTES && span.from >= this.releasedTo
    return hasCapacity && span.archive === archive && span.owner === owner && epoch <= span.lastEpoch
  }

  #keyOf({ from }: IntakeSpan): Buffer {
    return Buffer.concat([this.range.gte, Buffer.of(1), uint64Bytes(from)])
  }
}

function externalBytesOf(batch: RecordBatch): number {
  const record = new RecordCursor()
  let bytes = 0
  for (record.reset(batch); record.next(); ) if ((record.attributes & ATTRIBUTE.external) !== 0) bytes += payloadLengthAt(batch, record)
  return bytes
}
