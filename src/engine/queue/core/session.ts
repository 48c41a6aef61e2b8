// SPDX-License-Identifier: Apache-2.0
// The leader's state for one client process: its lease holders and consumers, and the events that the open entry will send it.
import type { QueueMessage } from '#contract/client/queue-client'
import type { Change, ChangeOf, NumberedResult } from '../../log/state/queue-changes.ts'
import { type ClientEndpoint, type QueueEvent, WINDOW_BYTES } from '../protocol.ts'
import type { Message } from './message.ts'

export interface Holder {
  readonly session: Session
  readonly id: number
  readonly leases: Set<Message>
  readonly consumers: Set<Consumer>
}

export class Consumer {
  readonly row: ChangeOf<'consumer'>
  readonly holder: Holder
  credit = 0
  isPaused = false
  /** The client waits for a 'demand'. */
  isWatching = false
  /** Orders consumers of equal priority. Undefined while the consumer is not waiting in line. */
  turn: number | undefined = undefined

  constructor(row: ChangeOf<'consumer'>, holder: Holder) {
    this.row = row
    this.holder = holder
  }
}

/** The part of a session that is not replicated, and ends with its connection. */
export class Attachment {
  readonly client: ClientEndpoint
  /** Deliveries that the client has not confirmed. */
  unconfirmedBytes = 0
  /** The queues that wait for the window to open, by uid, each with its waiting consumers. */
  readonly stalled = new Map<number, Set<Consumer>>()
  /** The queue that delivered last, and therefore resumes last. */
  lastServed = 0
  #events: QueueEvent[] = []
  #deliveries = new Map<Consumer, QueueMessage[]>()

  constructor(client: ClientEndpoint) {
    this.client = client
  }

  get isWindowOpen(): boolean {
    return this.unconfirmedBytes < WINDOW_BYTES
  }

  stall(uid: number, consumer?: Consumer): void {
    const consumers = this.stalled.get(uid) ?? new Set()
    if (consumer !== undefined) consumers.add(consumer)
    this.stalled.set(uid, consumers)
  }

  emit(event: QueueEvent): void {
    this.#events.push(event)
  }

  deliver(consumer: Consumer, message: QueueMessage): void {
    let messages = this.#deliveries.get(consumer)
    if (messages === undefined) {
      messages = []
      this.#deliveries.set(consumer, messages)
      this.emit({ kind: 'delivered', consumer: consumer.row.id, messages })
    }
    messages.push(message)
  }

  takeEvents(): QueueEvent[] {
    const events = this.#events
    this.#events = []
    if (this.#deliveries.size > 0) this.#deliveries = new Map()
    return events
  }
}

export class Session {
  readonly id: number
  readonly node: number
  readonly boot: number
  readonly incarnation: number
  epoch: number
  applied: number
  results: NumberedResult[]
  readonly holders = new Map<number, Holder>()
  readonly consumers = new Map<number, Consumer>()
  attachment: Attachment | undefined
  detachedTicks = 0
  /** The client attached or sent operations since the last entry. */
  awaitsResponse = false

  constructor(row: Omit<ChangeOf<'session'>, 'kind'>) {
    this.id = row.id
    this.node = row.node
    this.boot = row.boot
    this.incarnation = row.incarnation
    this.epoch = row.epoch
    this.applied = row.applied
    this.results = [...row.results]
  }

  /** Creates the holder on first use. */
  holder(id: number): Holder {
    let holder = this.holders.get(id)
    if (holder === undefined) {
      holder = { session: this, id, leases: new Set(), consumers: new Set() }
      this.holders.set(id, holder)
    }
    return holder
  }

  save(changes: Change[]): void {
    const { id, node, boot, incarnation, epoch, applied, results } = this
    changes.push({ kind: 'session', id, node, boot, incarnation, epoch, applied, results })
  }
}
