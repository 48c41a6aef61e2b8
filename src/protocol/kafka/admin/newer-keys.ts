// SPDX-License-Identifier: Apache-2.0
// Finds the imported records whose key has a newer record in a compacted partition, which compaction would then delete (D-4221).
//
// What one request has read is kept for the next of the same import, so that a partition is read once. Any node can start anew.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { Position } from '#contract/client/engine-client'
import type { TopicPartition } from '../fetch/partition-ends.ts'
import type { RecordExport, RecordVisitor } from './kafka-export-admin.ts'
import type { NewRecord } from './operator-producer.ts'

/** About 50 MB. */
const KEYS_MAX = 500_000
const DIGEST_BYTES = 12
const IDLE_MS = 60_000
const ALL = Number.POSITIVE_INFINITY

type KeyPorts = Pick<Ports, 'clock' | 'hashing' | 'random'>

interface PartitionKeys {
  /** The newest timestamp of each key, among the records before `next` that are newer than `floorMs`. */
  readonly times: Map<string, number>
  /** The batches of this import, as their ends by their first offsets. They are in the file's order, whatever their timestamps. */
  readonly own: Map<Position, Position>
  floorMs: number
  next: Position
}

/** The keys that one import has read. */
export class NewerKeys {
  readonly #ports: KeyPorts
  readonly #reader: RecordExport
  readonly #partitions = new Map<string, PartitionKeys>()
  #keyCount = 0

  constructor(ports: KeyPorts, reader: RecordExport) {
    this.#ports = ports
    this.#reader = reader
  }

  /** Rejects with tooLarge if too many keys are newer. */
  async supersededAmong<Item extends NewRecord>(partition: TopicPartition, records: readonly Item[]): Promise<readonly Item[]> {
    const keys = this.#keysOf(partition)
    const oldestMs = Math.min(...records.map(({ timeMs }) => timeMs))
    if (oldestMs < keys.floorMs) Object.assign(keys, { floorMs: oldestMs, next: 0 })
    await this.#catchUp(partition, keys)
    if (keys.times.size === 0) return []
    return records.filter(({ key, timeMs }) => key !== null && (keys.times.get(this.#digest(key)) ?? timeMs) > timeMs)
  }

  onImported(partition: TopicPartition, offset: Position, count: number): void {
    this.#keysOf(partition).own.set(offset, offset + count)
  }

  #keysOf({ topic, index }: TopicPartition): PartitionKeys {
    const name = `${topic.id} ${index}`
    const keys = this.#partitions.get(name) ?? { times: new Map(), own: new Map(), floorMs: ALL, next: 0 }
    this.#partitions.set(name, keys)
    return keys
  }

  async #catchUp(partition: TopicPartition, keys: PartitionKeys): Promise<void> {
    const range = { filter: '', fromMs: keys.floorMs + 1, toMs: ALL }
    const add: RecordVisitor = ({ key, bytes, timeMs }) => {
      if (key.isNull) return
      const digest = this.#digest(bytes.subarray(key.start, key.end))
      const earlierMs = keys.times.get(digest)
      if (earlierMs === undefined && ++this.#keyCount > KEYS_MAX)
        throw new PlatformError(
          ERROR_CODES.tooLarge,
          `more than ${KEYS_MAX} keys of '${partition.topic.name}' are newer than this line: import into another topic, or use overwrite`,
        )
      keys.times.set(digest, Math.max(timeMs, earlierMs ?? timeMs))
    }
    // The gaps before this import's batches, and then the rest.
    for (const [start, end] of [...keys.own, [ALL, 0] as const]) {
      for (let span = { next: keys.next, end: start }; span.next < span.end; keys.next = Math.max(keys.next, span.next))
        span = await this.#reader.fill({ range, add, bytes: 0 }, partition, span)
      keys.next = Math.max(keys.next, end)
    }
  }

  #digest(key: Buffer): string {
    return (key.length < DIGEST_BYTES ? key : this.#ports.hashing.hash('sha256', key)).toString('latin1', 0, DIGEST_BYTES)
  }
}

/** Keeps the keys of the latest import between its requests. */
export class LatestImport {
  readonly #ports: KeyPorts
  readonly #reader: RecordExport
  #kept: { readonly token: string; readonly keys: NewerKeys; readonly timer: Timer } | undefined

  constructor(ports: KeyPorts, reader: RecordExport) {
    this.#ports = ports
    this.#reader = reader
  }

  take(token: string | undefined): NewerKeys {
    const kept = this.#kept
    if (kept === undefined || kept.token !== token) return new NewerKeys(this.#ports, this.#reader)
    this.#forget()
    return kept.keys
  }

  /** Returns the token for `take`. */
  keep(keys: NewerKeys): string {
    const { clock, random } = this.#ports
    this.#forget()
    this.#kept = { token: random.bytes(8).toString('hex'), keys, timer: clock.after(IDLE_MS, () => this.#forget()) }
    return this.#kept.token
  }

  #forget(): void {
    this.#kept?.timer.cancel()
    this.#kept = undefined
  }
}
