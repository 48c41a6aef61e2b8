// SPDX-License-Identifier: Apache-2.0
// A message that the leader has in memory, because it is unsettled or near the head of its queue, and the cache of message content.
import { Ring } from '#base/collection/ring'
import type { Position } from '#contract/client/engine-client'
import type { HeldLetter, QueueMessage } from '#contract/client/queue-client'
import { decodeHeld, type MessageRow } from '../../log/state/queue-changes.ts'
import type { QueueRecord } from './entry-builder.ts'

interface MessageOwner {
  readonly uid: number
  /** The size of a message's headers, as the table counts it. */
  headerBytesOf(message: Pick<QueueRecord, 'headers'>): number
  onEvicted(message: Message): void
}

export class Message implements MessageRow {
  readonly queue: MessageOwner
  readonly position: Position
  readonly priority: number
  readonly size: number
  readonly expiresMs: number
  /** Only an unsettled message has a row in the table, and a meaningful `status`. */
  stage: 'backlog' | 'unsettled' | 'gone' = 'backlog'
  status: MessageRow['status'] = 'requeued'
  headerBytes = 0
  attempt = 0
  failures = 0
  session = 0
  holder = 0
  serial = 0
  behind = 0
  /** The open entry will save the message's row. */
  isDirty = false
  /** Undefined when the record has to be read from the log. */
  record: QueueRecord | undefined = undefined
  /** The cache's byte count when the record was added. */
  cachedAt = 0

  constructor(queue: MessageOwner, position: Position, priority: number, size: number, expiresMs: number) {
    this.queue = queue
    this.position = position
    this.priority = priority
    this.size = size
    this.expiresMs = expiresMs
  }

  forget(): void {
    this.stage = 'gone'
    this.record = undefined
  }
}

export type Ordered = Pick<MessageRow, 'priority' | 'position' | 'status' | 'behind' | 'serial'>

export const isReady = ({ status }: Pick<MessageRow, 'status'>): boolean => status === 'requeued' || status === 'postponed'

/** A postponed message lies between two positions, and shares that place only with other postponed ones. */
export const placeOf = ({ status, position, behind }: Ordered): number => (status === 'postponed' ? behind - 0.5 : position)

export const byPlace = (a: Ordered, b: Ordered): number => placeOf(a) - placeOf(b) || a.serial - b.serial || a.position - b.position

export const byDeliveryOrder = (a: Ordered, b: Ordered): number => b.priority - a.priority || byPlace(a, b)

export const deliveryOf = (
  { position, storedMs, headers, payload }: QueueRecord,
  { attempt, failures }: Pick<MessageRow, 'attempt' | 'failures'>,
): QueueMessage => ({ position, attempt, failures, storedMs, headers, payload })

/** Unwraps a record of a lane. */
export function heldLetterOf(uid: number, record: QueueRecord): HeldLetter {
  const { reason, sequence, isCopy, headers } = decodeHeld(record.headers)
  return { ...deliveryOf(record, { attempt: 0, failures: 0 }), headers, reason, isCopy, origin: { id: uid, sequence } }
}

/**
 * Keeps a record until a fixed number of later bytes have passed through the dispatcher. Bytes that are not kept count too, because
 * a record is a view that pins its neighbours.
 */
export class RecordCache {
  readonly #bytesMax: number
  readonly #messages = new Ring<Message>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  charge(bytes: number): void {
    this.#bytes += bytes
  }

  add(message: Message, record: QueueRecord): void {
    if (message.record !== undefined) return
    message.record = record
    message.cachedAt = this.#bytes
    this.#messages.push(message)
  }

  /** Runs only after dispatching, so that every read makes progress however small the cache is. */
  evict(): void {
    for (let oldest = this.#messages.at(0); oldest !== undefined; oldest = this.#messages.at(0)) {
      if (oldest.stage !== 'gone' && oldest.cachedAt > this.#bytes - this.#bytesMax) return
      this.#messages.shift()
      oldest.record = undefined
      if (oldest.stage === 'backlog') oldest.queue.onEvicted(oldest)
    }
  }
}
