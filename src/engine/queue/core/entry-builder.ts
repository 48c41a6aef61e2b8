// SPDX-License-Identifier: Apache-2.0
// Builds the dispatcher's next Raft entry. New messages and the changes to the queue table share one entry, so they commit atomically.
import { encode } from '#base/binary/codec'
import type { Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, PUBLISHER_NONE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { encodeControl } from '../../log/state/control-record.ts'
import { CHANGES, CHANGES_TOPIC, type Change, type ChangeOf } from '../../log/state/queue-changes.ts'
import { QUEUE_COMMAND } from '../../log/state/queue-table.ts'

const STORED_QOS = 1
const NO_HEADERS = Buffer.alloc(0)

export interface QueueRecord {
  readonly position: Position
  readonly storedMs: number
  /** 0 for never. */
  readonly expiresMs: number
  readonly headers: Buffer
  readonly payload: Buffer
}

/** State that changes often, and is therefore saved once per entry. */
interface Saveable {
  save(changes: Change[]): void
}

export class EntryBuilder {
  /** The table version that the open entry will have. */
  version: number
  /** The position of the next record. The dispatcher is a queue log's only writer, and appends to no other log. */
  end: Position
  #lastSession: number
  readonly #records = new RecordBatchBuilder()
  #changes: Change[] = []
  #dirty = new Set<Saveable>()

  constructor({ version, lastSession }: ChangeOf<'header'>, end: Position) {
    this.version = version + 1
    this.#lastSession = lastSession
    this.end = end
  }

  get isEmpty(): boolean {
    return this.#changes.length === 0 && this.#dirty.size === 0
  }

  nextSessionId(): number {
    return ++this.#lastSession
  }

  add(change: Change): void {
    this.#changes.push(change)
  }

  markDirty(state: Saveable): void {
    this.#dirty.add(state)
  }

  /** Adds the change that removes `state`, which is then not saved. */
  remove(state: Saveable, change: Change): void {
    this.#dirty.delete(state)
    this.add(change)
  }

  append(topic: string, { expiresMs, headers, payload }: Pick<QueueRecord, 'expiresMs' | 'headers' | 'payload'>): void {
    this.#append(topic, ATTRIBUTE.headers | (expiresMs === 0 ? 0 : ATTRIBUTE.expiry), expiresMs, headers, payload)
  }

  /** Returns a batch, or a control record if there are no messages. */
  build(): RecordBatch | Buffer {
    const changes: Change[] = [{ kind: 'header', version: this.version++, lastSession: this.#lastSession }, ...this.#changes]
    for (const state of this.#dirty) state.save(changes)
    this.#changes = []
    this.#dirty = new Set()
    const command = encode(CHANGES, changes)
    if (this.#records.recordCount === 0) return encodeControl(QUEUE_COMMAND, command)
    this.#append(CHANGES_TOPIC, ATTRIBUTE.command, 0, NO_HEADERS, command)
    return this.#records.build()
  }

  #append(topic: string, attributes: number, expiresMs: number, headers: Buffer, payload: Buffer): void {
    const index = this.#records.topic(topic)
    this.#records.append(index, STORED_QOS | attributes, PUBLISHER_NONE, expiresMs, -1, headers, payload, 0, payload.length)
    this.end++
  }
}

/** Decodes the result of reading a queue's topic. */
export function queueRecordsOf(batches: readonly RecordBatch[]): QueueRecord[] {
  const records: QueueRecord[] = []
  const cursor = new RecordCursor()
  for (const batch of batches) {
    const { bytes, appendTimeMs: storedMs } = batch
    for (cursor.reset(batch); cursor.next(); ) {
      const headers = bytes.subarray(cursor.headersStart, cursor.headersEnd)
      const payload = bytes.subarray(cursor.payloadStart, cursor.end)
      records.push({ position: cursor.position, storedMs, expiresMs: cursor.expiryMs, headers, payload })
    }
  }
  return records
}
