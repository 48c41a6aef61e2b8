// SPDX-License-Identifier: Apache-2.0
// Moves the ready messages of a queue to other queues. A message is leased, and accepted only after its copy is stored. One that cannot be
// moved stays leased until the end, so that the messages behind it are reached, and is then released to its original place.

import { groupBy } from '#base/collection/group-by'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { Move } from '#contract/client/move'
import type { LeaseHolder, QueueId, QueueMessage, Receipt } from '#contract/client/queue-client'
import { type AmqpMessage, decodeMessage } from '../message.ts'
import { queueSettingsOf } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'
import { OrderedWriter, type Routed, type WriterDeps } from './ordered-writer.ts'

const BATCH_MESSAGES = 500

/** What a queue held when a move was started. */
export interface Backlog {
  readonly queue: Queue
  readonly ready: number
  /** Messages from this position on arrived later. */
  readonly end: Position
}

/** Returns where a message goes and in what form, or why it stays. */
export type Addressing = (message: AmqpMessage) => { readonly target: Queue; readonly message: AmqpMessage } | string

interface Leased extends Routed {
  readonly receipt: Receipt
  readonly targets: readonly [Queue]
}

export async function backlogOf({ topology, engine }: WriterDeps, queue: Queue): Promise<Backlog> {
  const { ready } = await topology.withQueue(queue, (id) => engine.queues.stats(id))
  const { next } = await topology.withQueue(queue, (id) => engine.queues.browse(id, undefined, 0))
  return { queue, ready, end: next?.end ?? 0 }
}

export class QueueMover {
  readonly #backlog: Backlog
  /** Positions and leases mean nothing in the new home of a memory queue. */
  readonly #id: QueueId
  readonly #addressing: Addressing
  readonly #move: Move
  readonly #writer: OrderedWriter
  readonly #holder: LeaseHolder
  /** The leases that are to be released, by position. */
  readonly #leases = new Map<Position, Receipt>()
  /** The targets that were given up, with the reason. They get nothing more, which keeps their messages in order. */
  readonly #abandoned = new Map<Queue, string>()

  constructor(deps: WriterDeps, backlog: Backlog, addressing: Addressing, move: Move) {
    this.#backlog = backlog
    this.#id = backlog.queue.id
    this.#addressing = addressing
    this.#move = move
    this.#writer = new OrderedWriter(deps, deps.shared.scopes.http)
    this.#holder = deps.engine.queues.openHolder(() => move.stop('this node has lost its leases, because it was cut off from the cluster'))
  }

  async run(): Promise<void> {
    try {
      await this.#moveAll()
    } finally {
      const closed = this.#close()
      if (!this.#writer.isInDoubt) await closed
    }
  }

  /** A silent target stores what it was sent once it returns, so those leases outlast the move until it answers. */
  async #close(): Promise<void> {
    const sent = this.#writer.unconfirmedKeys()
    if (this.#writer.isInDoubt)
      for (const receipt of this.#leases.values()) if (!sent.has(receipt.position)) this.#settle(receipt, 'release')
    const stored = await this.#writer.lateKeys()
    for (const receipt of this.#leases.values()) this.#settle(receipt, stored.has(receipt.position) ? 'accept' : 'release')
    this.#move.onMoved(stored.size)
    await this.#holder.close().catch(ignoreFailure)
  }

  #settle(receipt: Receipt, settlement: 'accept' | 'release'): void {
    this.#leases.delete(receipt.position)
    this.#holder.settle(this.#id, receipt, settlement)
  }

  async #moveAll(): Promise<void> {
    const { queue, ready, end } = this.#backlog
    // With priorities, a later message can precede earlier ones.
    const isFifo = (queueSettingsOf(queue).priorityMax ?? 0) === 0
    for (let unseen = ready; unseen > 0 && this.#move.remaining > 0; ) {
      const leased = await this.#acquire(Math.min(BATCH_MESSAGES, unseen, this.#move.remaining))
      const old = leased.filter(({ position }) => position < end)
      unseen -= old.length
      await this.#moveBatch(old)
      if (leased.length === 0 || (isFifo && old.length < leased.length)) break
    }
    await this.#holder.flush()
  }

  async #acquire(count: number): Promise<readonly QueueMessage[]> {
    const { name } = this.#backlog.queue
    const answer = await this.#holder.acquire(this.#id, count)
    if (answer === 'deleted') throw new PlatformError(ERROR_CODES.notFound, `the queue '${name}' was deleted`)
    if (answer.messages.length === 0 && answer.ready > 0)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the queue '${name}' has reached its limit of unacknowledged and skipped messages`)
    for (const { position, attempt } of answer.messages) this.#leases.set(position, { position, attempt })
    return answer.messages
  }

  async #moveBatch(messages: readonly QueueMessage[]): Promise<void> {
    const batch: Leased[] = []
    for (const stored of messages) {
      const leased = this.#address(stored)
      if (typeof leased === 'string') this.#move.onSkipped(1, leased)
      else batch.push(leased)
    }
    for (const [target, share] of groupBy(batch, ({ targets }) => targets[0])) await this.#store(target, share)
  }

  #address(stored: QueueMessage): Leased | string {
    const addressed = this.#addressing(decodeMessage(stored.headers, stored.payload))
    if (typeof addressed === 'string') return addressed
    const leased: Leased = { key: stored.position, receipt: stored, message: addressed.message, targets: [addressed.target] }
    return this.#abandoned.get(addressed.target) ?? this.#writer.refusalOf(leased) ?? leased
  }

  async #store(target: Queue, batch: readonly Leased[]): Promise<void> {
    const move = this.#move
    for (let rest = batch; move.remaining > 0; ) {
      const { count, stop } = await this.#writer.write(rest)
      for (const { receipt } of rest.slice(0, count)) this.#settle(receipt, 'accept')
      move.onMoved(count)
      rest = rest.slice(count)
      if (stop === undefined) return
      if (await move.mayRetry(stop.kind)) continue
      if (move.plan.to !== undefined || stop.kind === 'unavailable') move.stop(stop.reason)
      else if (move.remaining > 0) move.onSkipped(rest.length, stop.reason)
      this.#abandoned.set(target, stop.reason)
      return
    }
  }
}
