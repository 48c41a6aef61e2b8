// SPDX-License-Identifier: Apache-2.0
// This process's session with one queue log. It follows the log's leader, and after attaching resends the operations that were not
// applied, the queries that were not answered, and its consumers' credit.

import { Backoff } from '#base/async/backoff'
import { STOP_PATIENCE_MS } from '#base/component'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { LogId } from '#contract/client/engine-client'
import type { ConsumerListener } from '#contract/client/queue-client'
import type { Result } from '../../log/state/queue-changes.ts'
import {
  type ClientEndpoint,
  costOf,
  type EventOf,
  type LeaderEndpoint,
  type Operation,
  type OperationOf,
  type QueueEvent,
  WINDOW_BYTES,
} from '../protocol.ts'
import { type Call, endCall, Outbox } from './outbox.ts'

/** Calls fail after this long without a leader. */
const TIMEOUT_MS = 10_000
const WARNING_INTERVAL_MS = 60_000
/** A deposed leader normally closes its connections. Polling finds the successor of one that is hung or cut off. */
const POLL_MS = 250
const RECONNECT = { initialMs: 2, maxMs: 100 }

/** What a session needs from the engine. */
export interface SessionHost {
  readonly ports: Pick<Ports, 'clock' | 'crash' | 'logger'>
  readonly boot: number | undefined
  incarnation(): number
  leaderOf(log: LogId): NodeId | undefined
  /** Called when the leader is unknown or has closed the connection. Resolves with false if the log does not exist. */
  locate(log: LogId): Promise<boolean>
  isShuttingDown?(): boolean
  connect(leader: NodeId, client: ClientEndpoint): LeaderEndpoint
}

export interface SessionDeps extends SessionHost {
  /** Shared by the sessions of a service. */
  readonly timeouts: RateLimitedLog
}

export const timeoutLog = (ports: SessionHost['ports']): RateLimitedLog =>
  new RateLimitedLog(ports, 'warn', 'a queue log has no reachable leader; its calls fail', WARNING_INTERVAL_MS)

export interface Subscription {
  readonly id: number
  readonly listener: ConsumerListener
  /** Credit that no message has used yet, and the part of it that the leader does not know. */
  credit: number
  unsentCredit: number
  isPaused: boolean
  /** A 'demand' is still to come. */
  isWatching: boolean
  /** The leader keeps messages for the consumer until its next flow. */
  isAwaited: boolean
  isCancelling: boolean
}

interface Answers {
  acquire: EventOf<'acquired'>
  stats: EventOf<'stats'>
  peek: EventOf<'peeked'>
  peekDeadLetters: EventOf<'peekedDeadLetters'>
  browse: EventOf<'browsed'>
  rangeAcquire: EventOf<'leased'>
  rangeAcquireExcept: EventOf<'leased'>
  rangeWatch: EventOf<'ready'>
}

interface PendingQuery {
  /** Ends when the operation is applied, which can be before the answer. */
  call: Call
  resolve(answer: QueueEvent | 'deleted'): void
  reject(error: PlatformError): void
}

interface Connection {
  readonly node: NodeId
  readonly leader: LeaderEndpoint
  isAttached: boolean
  /** Deliveries that the leader has not been told of. */
  receivedBytes: number
}

export class LogSession {
  /** By holder id, what to call if the session ends. */
  readonly holders = new Map<number, () => void>()
  readonly subscriptions = new Map<number, Subscription>()
  /** The memory log is lost, so every call ends with 'deleted'. */
  isLost = false
  readonly #log: LogId
  readonly #deps: SessionDeps
  readonly #onLost: (() => void) | undefined
  #outbox = new Outbox()
  readonly #queries = new Map<number, PendingQuery>()
  readonly #changedFlows = new Set<Subscription>()
  /** By consumer id, what ends its drain. */
  readonly #drains = new Map<number, () => void>()
  readonly #backoff = new Backoff(RECONNECT)
  /** 0 until a leader has opened the session. */
  #id = 0
  #epoch = 0
  #receivedVersion = 0
  #lastId = 0
  #connection: Connection | undefined
  /** Undefined while the session is not in use. */
  #timer: Timer | undefined
  /** Since when the calls have waited for the session to attach. */
  #waitingSinceMs = 0
  #isFlushDue = false
  #isLocating = false
  #isStopped = false

  /** `onLost` is given for a memory log, which never returns once it is missing. */
  constructor(log: LogId, deps: SessionDeps, onLost?: () => void) {
    this.#onLost = onLost
    this.#log = log
    this.#deps = deps
  }

  get isBlocked(): boolean {
    return this.#outbox.isBlocked
  }

  /** An id for a consumer or a query. */
  nextId(): number {
    return ++this.#lastId
  }

  submit(call: Call): void {
    if (call.operation.kind !== 'settle') this.#submitFlows()
    this.#outbox.add(call)
    this.#scheduleFlush()
  }

  call<Expected extends Result>(operation: Operation): Promise<Expected> {
    return new Promise((resolve, reject) =>
      this.submit({
        operation,
        isEnded: false,
        onEnd: (outcome) => (isPlatformError(outcome) ? reject(outcome) : resolve(outcome as Expected)),
      }),
    )
  }

  query<Query extends OperationOf<keyof Answers>>(operation: Query): Promise<Answers[Query['kind']] | 'deleted'> {
    return new Promise((resolve, reject) => {
      const call = { operation, isEnded: false }
      this.#queries.set(operation.query, { call, resolve: resolve as PendingQuery['resolve'], reject })
      this.submit(call)
    })
  }

  /** Resolves a query, which is then not repeated. */
  answer(event: Extract<QueueEvent, { readonly query: number }>): void {
    const query = this.#queries.get(event.query)
    if (query === undefined) return
    this.#queries.delete(event.query)
    endCall(query.call, 0)
    if (event.kind === 'unreadable') query.reject(new PlatformError(ERROR_CODES.dataDamaged, event.reason))
    else query.resolve(event.kind === 'deleted' ? 'deleted' : event)
  }

  onFlowChanged(subscription: Subscription): void {
    this.#changedFlows.add(subscription)
    this.#scheduleFlush()
  }

  /** Credit ends with its connection too, so a lost leader does not hold it for the length of an election. */
  async drain(subscription: Subscription): Promise<void> {
    const onDrained = (): void => {
      subscription.credit = subscription.unsentCredit = 0
    }
    if (this.#connection?.isAttached !== true) return onDrained()
    await new Promise<void>((resolve) => {
      this.#drains.set(subscription.id, () => {
        this.#drains.delete(subscription.id)
        onDrained()
        resolve()
      })
      this.submit({ operation: { kind: 'drain', consumer: subscription.id }, isEnded: false })
    })
  }

  stop(): void {
    this.#isStopped = true
    this.#suspend()
    this.#fail('this node is stopping')
  }

  #submitFlows(): void {
    if (this.#changedFlows.size === 0) return
    for (const subscription of this.#changedFlows) {
      const { id: consumer, unsentCredit: credit, isPaused } = subscription
      subscription.unsentCredit = 0
      subscription.isAwaited = false
      if (!this.subscriptions.has(consumer)) continue
      this.#outbox.add({ operation: { kind: 'flow', consumer, credit, isPaused }, isEnded: false })
      if (subscription.isWatching) this.#outbox.add({ operation: { kind: 'watch', consumer }, isEnded: false })
    }
    this.#changedFlows.clear()
  }

  #scheduleFlush(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    this.#deps.ports.clock.endOfTurn(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false
    const connection = this.#connection
    if (this.#isStopped) this.stop()
    else if (this.isLost) this.#onMissing()
    else if (this.#timer === undefined) {
      this.#restartDeadline()
      this.#poll()
    } else if (connection?.isAttached === true) {
      this.#submitFlows()
      const { receivedBytes } = connection
      if (!this.#outbox.hasAdmitted && receivedBytes === 0) return
      connection.receivedBytes = 0
      connection.leader.send({ kind: 'operations', answered: this.#outbox.answered, receivedBytes, operations: this.#outbox.takeRequest() })
    }
  }

  readonly #poll = (): void => {
    const leader = this.#deps.leaderOf(this.#log)
    if (leader !== undefined && leader !== this.#connection?.node) this.#connect(leader)
    if (this.isLost) return
    const isAttached = this.#connection?.isAttached === true
    this.#pollAfter(isAttached ? POLL_MS : this.#backoff.next())
    // A home that is cut off leaves its connections open.
    if (leader === undefined && (!isAttached || this.#onLost !== undefined)) this.#locate()
    if (isAttached) return
    const waitedMs = this.#deps.ports.clock.monotonic() - this.#waitingSinceMs
    if (waitedMs >= STOP_PATIENCE_MS && this.#deps.isShuttingDown?.() === true) this.stop()
    if (waitedMs < TIMEOUT_MS || this.#isStopped) return
    this.#restartDeadline()
    this.#deps.timeouts.log({ log: this.#log })
    this.#fail(`queue log ${this.#log} has no reachable leader`)
  }

  #pollAfter(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#deps.ports.clock.after(delayMs, this.#poll)
  }

  #restartDeadline(): void {
    this.#waitingSinceMs = this.#deps.ports.clock.monotonic()
  }

  #locate(): void {
    if (this.#isLocating) return
    this.#isLocating = true
    const onLocated = (exists: boolean): void => {
      this.#isLocating = false
      if (!exists) this.#onMissing()
    }
    this.#deps
      .locate(this.#log)
      .then(onLocated)
      .catch((error: unknown) => {
        this.#isLocating = false
        if (!isPlatformError(error)) this.#deps.ports.crash(errorOf(error))
      })
  }

  /** The holders stay open, because they may have leases in other logs. */
  #onMissing(): void {
    if (this.#onLost !== undefined && !this.isLost) {
      this.isLost = true
      this.#onLost()
    }
    this.#suspend()
    for (const query of this.#queries.keys()) this.answer({ kind: 'deleted', query })
    this.#replaceOutbox().fail('deleted', 'deleted')
    for (const consumer of this.subscriptions.keys()) this.#onConsumerEnded(consumer)
  }

  #onConsumerEnded(consumer: number): void {
    const subscription = this.subscriptions.get(consumer)
    this.subscriptions.delete(consumer)
    if (subscription?.isCancelling === false) subscription.listener.onQueueDeleted()
  }

  #connect(node: NodeId): void {
    this.#disconnect()
    const leader = this.#deps.connect(node, {
      send: (events) => {
        for (const event of events) if (this.#connection === connection) this.#onEvent(connection, event)
        if (this.#outbox.hasAdmitted || connection.receivedBytes >= WINDOW_BYTES / 4) this.#scheduleFlush()
      },
      close: () => {
        if (this.#connection !== connection) return
        this.#disconnect()
        this.#locate()
        if (connection.isAttached) this.#pollAfter(this.#backoff.next())
      },
    })
    const connection: Connection = { node, leader, isAttached: false, receivedBytes: 0 }
    this.#connection = connection
    const identity = { log: this.#log, session: this.#id, boot: this.#deps.boot ?? 0, incarnation: this.#deps.incarnation() }
    leader.send({ kind: 'attach', ...identity, epoch: ++this.#epoch, receivedVersion: this.#receivedVersion })
  }

  #disconnect(): void {
    const connection = this.#connection
    this.#connection = undefined
    if (connection?.isAttached === true) this.#restartDeadline()
    connection?.leader.close()
    for (const endDrain of this.#drains.values()) endDrain()
  }

  #suspend(): void {
    this.#disconnect()
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #onEvent(connection: Connection, event: QueueEvent): void {
    if (event.kind === 'delivered' || event.kind === 'acquired')
      for (const message of event.messages) connection.receivedBytes += costOf(message)
    switch (event.kind) {
      case 'committed':
        this.#receivedVersion = event.version
        this.#outbox.onApplied(event.applied, event.results)
        if (!connection.isAttached) this.#onAttached(connection, event.session)
        break
      case 'delivered': {
        const subscription = this.subscriptions.get(event.consumer)
        if (subscription === undefined) break
        subscription.credit -= event.messages.length
        subscription.listener.onMessages(event.messages)
        break
      }
      case 'consumerEnded':
        this.#onConsumerEnded(event.consumer)
        break
      case 'demand': {
        const subscription = this.subscriptions.get(event.consumer)
        if (subscription === undefined) break
        subscription.isWatching = false
        subscription.isAwaited ||= event.isAwaited
        subscription.listener.onDemand?.()
        break
      }
      case 'drained':
        this.#drains.get(event.consumer)?.()
        break
      case 'disk':
        this.#outbox.setBlocked(event.isFull)
        break
      case 'overBudget':
        this.#outbox.setBlocked(true, true)
        break
      case 'expired':
        this.#onExpired()
        break
      case 'lost':
        this.#onMissing()
        break
      case 'acquired':
      case 'stats':
      case 'peeked':
      case 'peekedDeadLetters':
      case 'browsed':
      case 'leased':
      case 'ready':
      case 'deleted':
      case 'unreadable':
        this.answer(event)
    }
  }

  #onAttached(connection: Connection, id: number): void {
    this.#id = id
    connection.isAttached = true
    this.#backoff.reset()
    const unanswered = [...this.#queries.values()].filter(({ call }) => call.isEnded)
    for (const query of unanswered) query.call = { operation: query.call.operation, isEnded: false }
    this.#outbox.resend(unanswered.map(({ call }) => call))
    for (const subscription of this.subscriptions.values()) {
      subscription.unsentCredit = subscription.credit
      this.onFlowChanged(subscription)
    }
  }

  #onExpired(): void {
    this.#id = 0
    this.#disconnect()
    this.#restartDeadline()
    const lost = [...this.holders.values()]
    this.#fail(`queue log ${this.#log} has ended the session of this node, which was unreachable or fenced`, this.#replaceOutbox())
    for (const onLost of lost) onLost()
  }

  /** Returns the old outbox. */
  #replaceOutbox(): Outbox {
    const outbox = this.#outbox
    this.#outbox = new Outbox()
    return outbox
  }

  /** A query has no effect, because attaching again revokes the grants that were not received. */
  #fail(reason: string, outbox = this.#outbox): void {
    const notReady = new PlatformError(ERROR_CODES.notReady, reason)
    for (const { reject } of this.#queries.values()) reject(notReady)
    this.#queries.clear()
    outbox.fail(new PlatformError(ERROR_CODES.outcomeUnknown, `${reason}; the request may have taken effect`), notReady)
  }
}
