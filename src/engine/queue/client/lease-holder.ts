// SPDX-License-Identifier: Apache-2.0
// The client side of a lease holder and its consumers, across the logs of their queues.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type {
  ConsumerListener,
  ConsumerOptions,
  LeaseHolder,
  QueueId,
  Receipt,
  Settlement,
  SharingConsumer,
} from '#contract/client/queue-client'
import type { LogSession, Subscription } from './log-session.ts'

/** Stands for any larger credit, count or priority. */
const HUGE = 2 ** 50

export const saturate = (value: number): number => Math.max(-HUGE, Math.min(value, HUGE))

/** The ids of a holder's consumers and pending pulls in one session. */
interface Usage {
  readonly consumers: Set<number>
  readonly pulls: Set<number>
}

export class ClientHolder implements LeaseHolder {
  readonly #id: number
  readonly #sessionOf: (queue: QueueId) => LogSession
  readonly #onLost: () => void
  readonly #usages = new Map<LogSession, Usage>()
  #closing: Promise<void> | undefined

  constructor(id: number, sessionOf: (queue: QueueId) => LogSession, onLost: () => void) {
    this.#id = id
    this.#sessionOf = sessionOf
    this.#onLost = onLost
  }

  async consume(
    queue: QueueId,
    { priority, isExclusive }: ConsumerOptions,
    listener: ConsumerListener,
  ): ReturnType<LeaseHolder['consume']> {
    const { uid } = queue
    const session = this.#sessionOf(queue)
    const { consumers } = this.#use(session)
    const id = session.nextId()
    const result = await session
      .call<0 | 'inUse' | 'deleted'>({ kind: 'consume', uid, holder: this.#id, consumer: id, priority: saturate(priority), isExclusive })
      .catch((error: unknown) => {
        if (isPlatformError(error, ERROR_CODES.outcomeUnknown))
          session.submit({ operation: { kind: 'cancel', uid, consumer: id }, isEnded: true })
        throw error
      })
    if (result !== 0) return result
    const consumer = new ClientConsumer(session, uid, id, listener, consumers)
    if (this.#closing === undefined) {
      consumers.add(id)
      session.subscriptions.set(id, consumer)
      // The leader answers this if the queue was deleted before the subscription was registered.
      session.onFlowChanged(consumer)
    }
    return consumer
  }

  async acquire(queue: QueueId, count: number): ReturnType<LeaseHolder['acquire']> {
    const session = this.#sessionOf(queue)
    const { pulls } = this.#use(session)
    const query = session.nextId()
    pulls.add(query)
    try {
      return await session.query({ kind: 'acquire', uid: queue.uid, query, holder: this.#id, count: saturate(count) })
    } finally {
      pulls.delete(query)
    }
  }

  settle(queue: QueueId, { position, attempt }: Receipt, settlement: Settlement): void {
    if (this.#closing !== undefined) return
    const operation = { kind: 'settle', uid: queue.uid, holder: this.#id, position, attempt, settlement } as const
    this.#sessionOf(queue).submit({ operation, isEnded: false })
  }

  async flush(): Promise<void> {
    this.#requireOpen()
    await Promise.all(Array.from(this.#usages.keys(), (session) => session.call({ kind: 'barrier' })))
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    for (const [session, { consumers, pulls }] of this.#usages) {
      session.holders.delete(this.#id)
      for (const id of consumers) session.subscriptions.delete(id)
      for (const query of pulls) session.answer({ kind: 'acquired', query, messages: [], ready: 0 })
    }
    await Promise.all(Array.from(this.#usages.keys(), (session) => session.call({ kind: 'close', holder: this.#id })))
  }

  #requireOpen(): void {
    if (this.#closing !== undefined) throw new PlatformError(ERROR_CODES.notReady, 'the lease holder is closed')
  }

  #use(session: LogSession): Usage {
    this.#requireOpen()
    let usage = this.#usages.get(session)
    if (usage === undefined) {
      usage = { consumers: new Set(), pulls: new Set() }
      this.#usages.set(session, usage)
      session.holders.set(this.#id, () => this.#lose())
    }
    return usage
  }

  #lose(): void {
    if (this.#closing !== undefined) return
    // The close reaches the other logs even if this promise times out.
    this.close().catch(() => {})
    this.#onLost()
  }
}

class ClientConsumer implements SharingConsumer, Subscription {
  readonly id: number
  readonly listener: ConsumerListener
  credit = 0
  unsentCredit = 0
  isPaused = false
  isWatching = false
  isAwaited = false
  isCancelling = false
  readonly #session: LogSession
  readonly #uid: number
  readonly #siblings: Set<number>

  /** `siblings` are the ids of the holder's consumers, which this one leaves when it ends. */
  constructor(session: LogSession, uid: number, id: number, listener: ConsumerListener, siblings: Set<number>) {
    this.#session = session
    this.#uid = uid
    this.#siblings = siblings
    this.id = id
    this.listener = {
      onMessages: (messages) => listener.onMessages(messages),
      onDemand: () => listener.onDemand?.(),
      onQueueDeleted: () => {
        siblings.delete(id)
        listener.onQueueDeleted()
      },
    }
  }

  addCredit(messages: number): void {
    const added = saturate(this.credit + messages) - this.credit
    if (added <= 0) return
    this.credit += added
    this.unsentCredit += added
    this.#session.onFlowChanged(this)
  }

  setPaused(isPaused: boolean): void {
    if (isPaused === this.isPaused) return
    this.isPaused = isPaused
    this.#session.onFlowChanged(this)
  }

  watch(): void {
    if (this.isWatching) return
    this.isWatching = true
    this.#session.onFlowChanged(this)
  }

  decline(): void {
    if (this.isAwaited) this.#session.onFlowChanged(this)
  }

  drain(): Promise<void> {
    return this.#session.drain(this)
  }

  async cancel(): Promise<number> {
    this.isCancelling = true
    try {
      return await this.#session.call<number>({ kind: 'cancel', uid: this.#uid, consumer: this.id })
    } finally {
      this.#session.subscriptions.delete(this.id)
      this.#siblings.delete(this.id)
    }
  }
}
