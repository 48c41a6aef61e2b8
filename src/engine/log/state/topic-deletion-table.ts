// SPDX-License-Identifier: Apache-2.0
// Topics that were deleted cluster-wide and whose records this replica has yet to remove. Topic retention completes each deletion,
// and in a memory log the eviction of the records does.
//
//   row     := 'd' topic name -> position u64
//   command := topic name
import { uint64Bytes } from '#base/binary/bytes'
import type { KvOperation, KvPair, KvRange } from '#base/port/kv'
import type { LogId, Position } from '#contract/client/engine-client'
import { decodeUint64, keysOfKind, topicNameOf } from '../store/key-layout.ts'
import { type ControlRecord, encodeControl } from './control-record.ts'
import type { CommandContext, ReplicatedTable, SnapshotContent, TableHost } from './replicated-table.ts'

const REMOVE = 5

type Deletion = readonly [topic: string, before: Position]

export const encodeRemove = (topic: string): Buffer => encodeControl(REMOVE, Buffer.from(topic))

export class TopicDeletionTable implements ReplicatedTable<Deletion, string> {
  static readonly keyKind = 'd'
  static readonly commandKinds = [REMOVE]
  static readonly restore = 'withRecords'
  readonly range: KvRange
  readonly #host: TableHost
  #pending = new Map<string, Position>()

  constructor(log: LogId, host: TableHost) {
    this.range = keysOfKind(log, TopicDeletionTable.keyKind)
    this.#host = host
  }

  /** For each topic, the position before which its records must be removed. */
  get pending(): ReadonlyMap<string, Position> {
    return this.#pending
  }

  /** Forgets a deletion whose records are gone. The caller writes the returned operation. */
  complete(topic: string): KvOperation {
    this.#pending.delete(topic)
    return { key: this.#key(topic), value: undefined }
  }

  decodeRow({ key, value }: KvPair): Deletion {
    return [topicNameOf(key), decodeUint64(value)]
  }

  load(rows: readonly Deletion[]): void {
    this.#pending = new Map(rows)
  }

  decodeCommand({ items }: ControlRecord): string {
    return items.toString()
  }

  /** An unknown topic is recorded too, because telling would need a lookup in the store. */
  applyCommand(topic: string, context: CommandContext): void {
    context.endsChunk = true
    this.#pending.set(topic, context.end)
    if (this.#host.isStored) context.operations.push({ key: this.#key(topic), value: uint64Bytes(context.end) })
  }

  /** Deletions are only sent along with the topic names. */
  snapshotRange(content: SnapshotContent): KvRange | undefined {
    return content === 'names' ? this.range : undefined
  }

  #key(topic: string): Buffer {
    return Buffer.concat([this.range.gte, Buffer.from(topic)])
  }
}
