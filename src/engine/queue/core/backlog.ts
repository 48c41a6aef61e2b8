// SPDX-License-Identifier: Apache-2.0
// The messages of one priority that were never delivered. Only a range and its totals are state; the first few messages are read ahead.
import { must } from '#base/assert'
import { Ring } from '#base/collection/ring'
import type { Position } from '#contract/client/engine-client'
import { type BacklogRow, queueTopic } from '../../log/state/queue-changes.ts'
import type { QueueRecord } from './entry-builder.ts'
import { Message, type RecordCache } from './message.ts'

export class Backlog implements BacklogRow {
  readonly priority: number
  readonly topic: string
  next: Position = 0
  end: Position = 0
  count = 0
  bytes = 0
  headerBytes = 0
  hasExpiry = false
  readonly #queue: Message['queue']
  /** A prefix of the backlog, without gaps. */
  readonly #ahead = new Ring<Message>()

  constructor(queue: Message['queue'], priority: number) {
    this.#queue = queue
    this.priority = priority
    this.topic = queueTopic(queue.uid, priority)
  }

  /** Undefined until it is read. */
  get head(): Message | undefined {
    return this.#ahead.at(0)
  }

  /** Whether a message of the backlog may lie before a place in the delivery order. */
  precedes(place: number): boolean {
    return this.count > 0 && this.next < place
  }

  push(record: QueueRecord, cache: RecordCache): void {
    if (this.#ahead.size === this.count) this.#readAhead(record, cache)
    this.end = record.position + 1
    this.count++
    this.bytes += record.payload.length
    this.headerBytes += this.#queue.headerBytesOf(record)
    this.hasExpiry ||= record.expiresMs !== 0
  }

  shift(): void {
    const { position, size, headerBytes } = must(this.#ahead.shift(), 'the head was read')
    this.count--
    // The sizes are estimates after `discount`.
    this.bytes = Math.max(0, this.bytes - size)
    this.headerBytes = Math.max(0, this.headerBytes - headerBytes)
    this.skipTo(this.head?.position ?? position + 1)
  }

  /** Takes the result of a read that covers [this.next, to). */
  load(records: readonly QueueRecord[], to: Position, cache: RecordCache): void {
    if (records.length === 0) {
      this.#truncate(0)
      this.skipTo(this.count === 0 ? Math.max(to, this.end) : to)
    }
    for (const [at, record] of records.entries()) {
      const known = this.#ahead.at(at)
      if (known?.position === record.position) cache.add(known, record)
      else {
        this.#truncate(at)
        this.#readAhead(record, cache)
      }
    }
  }

  /** Takes lost messages out of the totals. Their sizes are unknown, so they count as average. */
  discount(lost: number): void {
    const keptFraction = 1 - lost / this.count
    this.count -= lost
    this.bytes = Math.round(this.bytes * keptFraction)
    this.headerBytes = Math.round(this.headerBytes * keptFraction)
  }

  /** Reaching the end also corrects the totals if the log has lost records, for example to the removal of a corrupt range. */
  skipTo(position: Position): void {
    this.next = position
    if (position < this.end) return
    this.#truncate(0)
    this.count = this.bytes = this.headerBytes = 0
    this.hasExpiry = false
  }

  /** Forgets the read-ahead from a position on. The head stays, because its expiry and size are needed without its content. */
  evictFrom(position: Position): void {
    const ahead = this.#ahead
    while (ahead.size > 1 && (ahead.at(ahead.size - 1) as Message).position >= position) ahead.pop()?.forget()
  }

  #truncate(count: number): void {
    while (this.#ahead.size > count) this.#ahead.pop()?.forget()
  }

  #readAhead(record: QueueRecord, cache: RecordCache): void {
    const message = new Message(this.#queue, record.position, this.priority, record.payload.length, record.expiresMs)
    message.headerBytes = this.#queue.headerBytesOf(record)
    if (this.#ahead.size === 0) this.next = record.position
    this.#ahead.push(message)
    cache.add(message, record)
  }
}
