// SPDX-License-Identifier: Apache-2.0
// A queue log that exists only in this process. An entry is committed by applying it, so it needs no Raft group and no fsync.
import { partitionPoint } from '#base/collection/binary-search'
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { ATTRIBUTE, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import { decodeControl } from '../../log/state/control-record.ts'
import { parseQueueTopic } from '../../log/state/queue-changes.ts'
import { QueueTable } from '../../log/state/queue-table.ts'
import { NO_LOG } from '../../log/tenant-name.ts'
import type { QueueLog } from '../leader/queue-log.ts'
import { Chunk } from './chunk.ts'

export interface MemoryAccount {
  /** Counts newly allocated memory. Returns a promise if the log must wait before it allocates more. */
  charge(bytes: number): Promise<void> | undefined
}

export class MemoryLog implements QueueLog {
  readonly id: LogId
  readonly tenant: TenantId
  readonly table = new QueueTable(NO_LOG, { isStored: false })
  readonly isLeading = true
  end: Position = 0
  /** The size of the records on the disk, as of the last `clean`. */
  spilledBytes = 0
  readonly #clock: Pick<Clock, 'realtime'>
  readonly #account: MemoryAccount
  /** By topic, in the order of their positions. None is empty. */
  readonly #chunks = new Map<string, Chunk[]>()

  constructor(id: LogId, tenant: TenantId, clock: Pick<Clock, 'realtime'>, account: MemoryAccount) {
    this.id = id
    this.tenant = tenant
    this.#clock = clock
    this.#account = account
  }

  /** The chunks of each topic. */
  get topics(): Iterable<readonly Chunk[]> {
    return this.#chunks.values()
  }

  propose(entry: RecordBatch | Buffer, done: (isCommitted: boolean) => void): void {
    let spilling: Promise<void> | undefined
    if (entry instanceof RecordBatch) spilling = this.#account.charge(this.#append(entry))
    else this.table.applyCommand(this.table.decodeCommand(decodeControl(entry), false))
    if (spilling === undefined) queueMicrotask(() => done(true))
    else void spilling.then(() => done(true))
  }

  async read(topic: string, from: Position, bytesMax: number): ReturnType<QueueLog['read']> {
    const chunks = this.#chunks.get(topic) ?? []
    const chunk = chunks[partitionPoint(0, chunks.length, (at) => (chunks[at] as Chunk).to <= from)]
    if (chunk === undefined) return { records: [], next: this.end }
    const records = await chunk.read(from, bytesMax)
    return { records, next: (records.at(-1)?.position ?? from) + 1 }
  }

  /** Frees the chunks whose messages are all settled. Returns the memory that the others take. */
  clean(): number {
    let memoryBytes = 0
    this.spilledBytes = 0
    for (const [topic, chunks] of this.#chunks) {
      const backlogFrom = this.#backlogStartOf(topic)
      const kept: Chunk[] = []
      for (const chunk of chunks)
        if (chunk.to > backlogFrom || this.table.needs(topic, chunk.from, chunk.to)) {
          kept.push(chunk)
          memoryBytes += chunk.memoryBytes
          if (chunk.memoryBytes === 0) this.spilledBytes += chunk.length
        } else chunk.free()
      if (kept.length === 0) this.#chunks.delete(topic)
      else this.#chunks.set(topic, kept)
    }
    return memoryBytes
  }

  /** Frees all records. */
  close(): void {
    for (const chunks of this.#chunks.values()) for (const chunk of chunks) chunk.free()
    this.#chunks.clear()
  }

  /** Spares a long backlog the search in the table for each of its chunks. */
  #backlogStartOf(topic: string): Position {
    const { uid, priority } = parseQueueTopic(topic)
    const backlog = this.table.queues.get(uid)?.progress?.backlogs.find((one) => one.priority === priority)
    return backlog?.next ?? Number.POSITIVE_INFINITY
  }

  /** Returns the bytes allocated. */
  #append(batch: RecordBatch): number {
    const storedMs = this.#clock.realtime()
    const record = new RecordCursor()
    let allocated = 0
    batch.stamp(this.end, storedMs, 0)
    for (record.reset(batch); record.next() && (record.attributes & ATTRIBUTE.command) === 0; ) {
      const chunks = this.#chunksOf(batch.topics[record.topic] as string)
      let last = chunks.at(-1)
      if (last === undefined || !last.accepts(record)) {
        last = new Chunk(record, last)
        chunks.push(last)
        allocated += last.memoryBytes
      }
      last.append(batch.bytes, record, storedMs)
    }
    this.end += batch.recordCount
    this.table.applyBatch(batch)
    return allocated
  }

  #chunksOf(topic: string): Chunk[] {
    let chunks = this.#chunks.get(topic)
    if (chunks === undefined) {
      chunks = []
      this.#chunks.set(topic, chunks)
    }
    return chunks
  }
}
