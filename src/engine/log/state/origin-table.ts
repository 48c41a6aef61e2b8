// SPDX-License-Identifier: Apache-2.0
// The origin marks of the records that a log has stored, by which its leader drops what a rule or link sends again (D-2200). Rows only
// grow until their publisher is forgotten, so replaying an entry changes nothing.
//
//   row     := '~' publisher u64 origin u64 -> set                                    see mark-set.ts
//   command := publisher u64                                                          forget
//            | (publisher u64 | origin u64 | length u32 | set)*                       inherit, in a split's child
import { uint64Bytes } from '#base/binary/bytes'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId } from '#contract/client/engine-client'
import { markOf } from '#contract/record/origin-mark'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { corruptLog, decodeUint64, keysOfKind, PREFIX_BYTES } from '../store/key-layout.ts'
import { type ControlRecord, corruptEntry, decodePositionCommand, encodeControl, readSafeInteger } from './control-record.ts'
import { MarkSet, MarkSets } from './mark-set.ts'
import type { CommandContext, ReplicatedTable } from './replicated-table.ts'

const FORGET = 17
const INHERIT = 18
const ROW_HEAD_BYTES = 20
/** An inherited page ends with the row that brings it to this size. */
const PAGE_BYTES = 256 * 1024

interface Row {
  readonly publisher: number
  readonly origin: number
  readonly set: MarkSet
}

/** Where a page of rows ends: the publisher and origin of its last row. */
export type OriginKey = readonly [publisher: number, origin: number]

export const encodeForgetOrigins = (publisher: number): Buffer => encodeControl(FORGET, uint64Bytes(publisher))

export const encodeInheritOrigins = (page: Buffer): Buffer => encodeControl(INHERIT, page)

export class OriginTable implements ReplicatedTable<Row, number | readonly Row[]> {
  static readonly keyKind = '~'
  static readonly commandKinds = [FORGET, INHERIT]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  readonly marks = new MarkSets()

  constructor(log: LogId) {
    this.range = keysOfKind(log, OriginTable.keyKind)
  }

  decodeRow({ key, value }: KvPair): Row {
    const set = MarkSet.decode(value)
    if (key.length !== PREFIX_BYTES + 16 || set === undefined) throw corruptLog(`an origin has ${key.length} and ${value.length} bytes`)
    return { publisher: decodeUint64(key.subarray(PREFIX_BYTES, -8)), origin: decodeUint64(key.subarray(-8)), set }
  }

  load(rows: readonly Row[]): void {
    this.marks.byPublisher.clear()
    for (const { publisher, origin, set } of rows) this.marks.of(publisher, origin).merge(set)
  }

  applyBatch(batch: RecordBatch): readonly KvOperation[] | undefined {
    if (!batch.hasMarks) return undefined
    const changed = new Map<MarkSet, Row>()
    const record = new RecordCursor()
    for (record.reset(batch); record.next(); ) {
      const mark = markOf(batch.bytes, record)
      if (mark === undefined) continue
      const set = this.marks.of(record.publisher, mark.origin)
      set.add(mark)
      if (!changed.has(set)) changed.set(set, { publisher: record.publisher, origin: mark.origin, set })
    }
    return Array.from(changed.values(), ({ publisher, origin, set }) => ({ key: this.#keyOf(publisher, origin), value: set.encode() }))
  }

  decodeCommand(record: ControlRecord): number | readonly Row[] {
    return record.kind === FORGET ? decodePositionCommand(record) : decodePage(record.items)
  }

  applyCommand(command: number | readonly Row[], { operations }: CommandContext): void {
    if (typeof command === 'number') {
      for (const origin of this.marks.byPublisher.get(command)?.keys() ?? [])
        operations.push({ key: this.#keyOf(command, origin), value: undefined })
      this.marks.byPublisher.delete(command)
      return
    }
    for (const { publisher, origin, set } of command) {
      const own = this.marks.of(publisher, origin)
      own.merge(set)
      operations.push({ key: this.#keyOf(publisher, origin), value: own.encode() })
    }
  }

  /** All rows, as they are stored. */
  pairs(): readonly KvPair[] {
    return Array.from(this.#rowsAfter([-1, 0]), ({ publisher, origin, set }) => ({
      key: this.#keyOf(publisher, origin),
      value: set.encode(),
    }))
  }

  /** The rows that follow `after` in key order, for `encodeInheritOrigins`. Undefined when there are none. */
  pageAfter(after: OriginKey): { readonly bytes: Buffer; readonly last: OriginKey } | undefined {
    const pieces: Buffer[] = []
    let size = 0
    let last: OriginKey | undefined
    for (const { publisher, origin, set } of this.#rowsAfter(after)) {
      const value = set.encode()
      const head = Buffer.concat([uint64Bytes(publisher), uint64Bytes(origin)], ROW_HEAD_BYTES)
      head.writeUInt32BE(value.length, 16)
      pieces.push(head, value)
      last = [publisher, origin]
      size += head.length + value.length
      if (size >= PAGE_BYTES) break
    }
    return last && { bytes: Buffer.concat(pieces), last }
  }

  *#rowsAfter([firstPublisher, lastOrigin]: OriginKey): Generator<Row> {
    for (const [publisher, sets] of byKey(this.marks.byPublisher))
      for (const [origin, set] of publisher < firstPublisher ? [] : byKey(sets))
        if (publisher > firstPublisher || origin > lastOrigin) yield { publisher, origin, set }
  }

  #keyOf(publisher: number, origin: number): Buffer {
    return Buffer.concat([this.range.gte, uint64Bytes(publisher), uint64Bytes(origin)])
  }
}

const byKey = <Value>(map: ReadonlyMap<number, Value>): readonly [number, Value][] => [...map].sort(([a], [b]) => a - b)

/** Throws dataDamaged. */
export function decodePage(items: Buffer): readonly Row[] {
  const rows: Row[] = []
  for (let at = 0; at < items.length; ) {
    const start = at + ROW_HEAD_BYTES
    const end = start <= items.length ? start + items.readUInt32BE(at + 16) : Number.NaN
    const set = end <= items.length ? MarkSet.decode(items.subarray(start, end)) : undefined
    if (set === undefined) throw corruptEntry('an inherited origin is truncated')
    rows.push({ publisher: readSafeInteger(items, at), origin: readSafeInteger(items, at + 8), set })
    at = end
  }
  return rows
}
