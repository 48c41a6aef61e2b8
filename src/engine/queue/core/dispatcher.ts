// SPDX-License-Identifier: Apache-2.0
// The leader's logic for all queues of one log, without I/O. A step is `begin`, any number of inputs, and `finish`, which returns one
// Raft entry and the effects to perform once it is committed. The dispatcher is ahead of the table by that entry, so it is discarded if
// the entry fails.

import { must } from '#base/assert'
import { Heap } from '#base/collection/heap'
import { Ring } from '#base/collection/ring'
import type { Position } from '#contract/client/engine-client'
import type { QueueSettings, Settlement } from '#contract/client/queue-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Result } from '../../log/state/queue-changes.ts'
import type { QueueTable } from '../../log/state/queue-table.ts'
import {
  type ClientEndpoint,
  costOf,
  type Operation,
  type OperationOf,
  type PeekOperation,
  type QueueEvent,
  type RequestOf,
} from '../protocol.ts'
import { EntryBuilder } from './entry-builder.ts'
import type { QueueLimit, QueueLimits } from './limits.ts'
import { type Message, RecordCache } from './message.ts'
import { type LogState, Queue, type StepTime, stampOf } from './queue.ts'
import { QueueDispatcher, type Task, type TaskOutcome } from './queue-dispatcher.ts'
import type { RangeOutput } from './range/range-dispatcher.ts'
import { RangeQueues } from './range/range-queues.ts'
import type { RecordSource } from './range/record-source.ts'
import { Attachment, type Holder, Session } from './session.ts'

export const TICK_MS = 250
/** A session ends after this long without a connection. Counting ticks leaves out the time for which the leader itself was stalled. */
const SESSION_TIMEOUT_TICKS = 10_000 / TICK_MS
/** An idle log empties its cache in this many ticks. */
const CACHE_TICKS = 64
const READS_MAX = 32
/** A read gives up its slot after this many ticks, so that reads from a hung archive do not hold up those of other queues. */
const READ_TICKS_MAX = 2

export interface StepOutput extends RangeOutput {
  /** A batch or a control record. Undefined if there is nothing to commit. */
  entry: RecordBatch | Buffer | undefined
  readonly responses: { readonly client: ClientEndpoint; readonly events: readonly QueueEvent[] }[]
  /** Connections to close after the responses. */
  readonly closed: ClientEndpoint[]
  readonly tasks: Task[]
  readonly peeks: { readonly client: ClientEndpoint; readonly operation: PeekOperation }[]
}

/** Called each time that a limit acts or a grant is revoked, which can be once per message. */
export interface DispatchListener {
  onLimit(limit: QueueLimit, queue: Queue): void
  onSessionTimeout(node: number): void
  onGrantRevoked(): void
}

interface Wakeup {
  readonly atMs: number
  readonly uid: number
}

const isEarlier = (a: Wakeup, b: Wakeup): boolean => (a.atMs - b.atMs || a.uid - b.uid) < 0
const areSame = (a: QueueSettings, b: QueueSettings): boolean =>
  [a, b].every((one) => (Object.keys(one) as (keyof QueueSettings)[]).every((key) => a[key] === b[key]))
const emptyOutput = (): StepOutput => ({
  entry: undefined,
  responses: [],
  closed: [],
  tasks: [],
  peeks: [],
  scans: [],
  hints: [],
  discarded: 0,
  notices: [],
})

export class Dispatcher {
  readonly #log: LogState
  readonly #listener: DispatchListener
  readonly #queues = new Map<number, QueueDispatcher>()
  /** Undefined in a queue log. */
  readonly #ranges: RangeQueues | undefined
  readonly #sessions = new Map<number, Session>()
  readonly #attached = new Map<ClientEndpoint, Session>()
  /** The queues to advance at the end of the step. Waiting until then keeps messages in order that are requeued together. */
  #touched = new Set<QueueDispatcher>()
  /** A wakeup is stale unless its time is its queue's `wakeAtMs`. */
  #wakeups = new Heap(isEarlier)
  readonly #waitingReads = new Ring<Task>()
  /** The reads that take a slot, with their age in ticks. */
  readonly #reads = new Map<Task, number>()
  #output = emptyOutput()

  /** Takes time in proportion to the queues and their unsettled messages, whatever the backlog. */
  constructor(
    table: QueueTable,
    end: Position,
    { nowMs, hold, clock }: StepTime,
    limits: QueueLimits,
    listener: DispatchListener,
    { source, countsHeaders }: { readonly source: RecordSource | undefined; readonly countsHeaders: boolean },
  ) {
    this.#listener = listener
    this.#log = {
      limits,
      entry: new EntryBuilder(table.header, end),
      cache: new RecordCache(limits.cacheBytes),
      countsHeaders,
      unsettled: 0,
      nowMs,
      hold,
      clock,
      detachedMs: table.sessions.size > 0 ? nowMs : 0,
      onLimit: (limit, queue) => listener.onLimit(limit, queue),
    }
    this.#ranges = source && new RangeQueues(table, this.#log, source)
    for (const row of table.sessions.values()) this.#sessions.set(row.id, new Session(row))
    for (const stored of table.queues.values()) {
      const target = this.#addQueue(stored.uid, stored.settings)
      target.queue.restore(stored)
      for (const row of stored.consumers?.values() ?? []) target.addConsumer(row, this.#holderOf(row), 'takeover')
      for (const message of target.queue.leases()) this.#holderOf(message).leases.add(message)
    }
  }

  get queues(): Iterable<QueueDispatcher> {
    return this.#queues.values()
  }

  get hasSessions(): boolean {
    return this.#sessions.size > 0
  }

  /** When the next step is due even without input. */
  get wakeAtMs(): number {
    return this.#wakeups.peek()?.atMs ?? Number.POSITIVE_INFINITY
  }

  begin({ nowMs, hold }: StepTime): void {
    this.#log.nowMs = nowMs
    this.#log.hold = hold
    while (this.wakeAtMs <= nowMs) {
      const { uid, atMs } = this.#wakeups.pop() as Wakeup
      const target = this.#touch(uid)
      if (target?.wakeAtMs === atMs) target.wakeAtMs = undefined
    }
  }

  /** Call every TICK_MS. */
  tick(): void {
    this.#ranges?.tick()
    for (const [task, ticks] of this.#reads)
      if (ticks + 1 < READ_TICKS_MAX) this.#reads.set(task, ticks + 1)
      else this.#reads.delete(task)
    this.#log.cache.charge(this.#log.limits.cacheBytes / CACHE_TICKS)
    for (const session of this.#sessions.values()) {
      if (session.attachment !== undefined) continue
      this.#log.detachedMs = this.#log.nowMs
      if (++session.detachedTicks <= SESSION_TIMEOUT_TICKS) continue
      if (session.holders.size > 0) this.#listener.onSessionTimeout(session.node)
      this.#endSession(session)
    }
  }

  endSessions(isDead: (session: Session) => boolean): void {
    for (const session of this.#sessions.values()) if (isDead(session)) this.#endSession(session)
  }

  attach(client: ClientEndpoint, node: number, request: RequestOf<'attach'>): void {
    const session = request.session === 0 ? this.#openSession(node, request) : this.#sessions.get(request.session)
    const isKnown = session?.node === node && session.boot === request.boot
    if (!isKnown) this.#output.responses.push({ client, events: [{ kind: 'expired' }] })
    if (!isKnown || request.epoch <= session.epoch) {
      this.#output.closed.push(client)
      return
    }
    this.#disconnect(session)
    session.epoch = request.epoch
    session.attachment = new Attachment(client)
    session.detachedTicks = 0
    this.#attached.set(client, session)
    this.#respondTo(session)
    if (request.session !== 0) this.#onDetached(session)
    for (const consumer of session.consumers.values()) consumer.credit = 0
    for (const holder of session.holders.values())
      for (const message of holder.leases) if (message.serial > request.receivedVersion) this.#endLease(holder, message, 'revoke')
    this.#ranges?.endLeases('revoke', (lease) => lease.session === session.id && lease.version > request.receivedVersion)
  }

  /** The session keeps its leases and consumers until it times out. */
  detach(client: ClientEndpoint): void {
    const session = this.#attached.get(client)
    if (session === undefined) return
    session.attachment = undefined
    this.#attached.delete(client)
    this.#onDetached(session)
  }

  receive(client: ClientEndpoint, { answered, receivedBytes, operations }: RequestOf<'operations'>): void {
    const session = this.#attached.get(client)
    if (session?.attachment === undefined) return
    const { attachment } = session
    if (session.results.length > 0) session.results = session.results.filter(({ number }) => number > answered)
    for (const operation of operations) {
      const result = this.#execute(session, attachment, operation)
      session.applied++
      if (result !== 0) session.results.push({ number: session.applied, result })
    }
    if (operations.length > 0) this.#respondTo(session)
    attachment.unconfirmedBytes -= receivedBytes
    if (attachment.stalled.size > 0 && attachment.isWindowOpen) this.#resume(attachment)
  }

  /** Earlier inputs of the step are dispatched under the old settings. */
  configure(uid: number, settings: QueueSettings): void {
    const target = this.#queues.get(uid)
    if (target === undefined || areSame(target.queue.settings, settings)) return
    if (this.#touched.has(target)) target.advance()
    if (settings.idleMsMax !== target.queue.settings.idleMsMax) target.usedMs = stampOf(this.#log)
    target.queue.settings = settings
    this.#touched.add(target)
    this.#log.entry.add({ kind: 'configured', uid, settings })
  }

  onTaskEnded(task: Task, outcome: TaskOutcome): void {
    const { source } = task
    this.#reads.delete(task)
    if (this.#touch(source.queue.uid) !== source) return
    source.onTaskEnded(task, outcome)
  }

  finish(): StepOutput {
    const { entry, cache } = this.#log
    const output = this.#output
    const start = (task: Task): void => void (task.kind === 'read' ? this.#waitingReads : output.tasks).push(task)
    for (const target of this.#touched) {
      target.advance()
      this.#wakeAt(target, target.plan(start))
    }
    this.#ranges?.advance(output)
    while (this.#reads.size < READS_MAX && this.#waitingReads.size > 0) {
      const task = this.#waitingReads.shift() as Task
      this.#reads.set(task, 0)
      output.tasks.push(task)
    }
    for (const [client, session] of this.#attached) {
      const events = session.attachment?.takeEvents() ?? []
      if (events.length === 0 && !session.awaitsResponse) continue
      session.awaitsResponse = false
      events.push({
        kind: 'committed',
        session: session.id,
        version: entry.version,
        applied: session.applied,
        results: [...session.results],
      })
      output.responses.push({ client, events })
    }
    // Even an entry without changes proves that this replica still leads, and so that its answers are current.
    if (!entry.isEmpty || output.responses.length > 0 || output.tasks.some(({ kind }) => kind === 'unused')) output.entry = entry.build()
    cache.evict()
    this.#touched = new Set()
    this.#output = emptyOutput()
    return output
  }

  #execute(session: Session, attachment: Attachment, operation: Operation): Result {
    switch (operation.kind) {
      case 'enqueue':
        return this.#enqueue(operation)
      case 'settle': {
        const holder = session.holders.get(operation.holder)
        const message = this.#queues.get(operation.uid)?.queue.leaseAt(operation.position)
        if (message?.attempt === operation.attempt && holder?.leases.has(message)) this.#endLease(holder, message, operation.settlement)
        return 0
      }
      case 'flow':
        this.#flow(session, operation)
        return 0
      case 'watch':
      case 'drain':
        this.#share(session, operation)
        return 0
      case 'barrier':
        return 0
      case 'create':
        this.#create(operation)
        return 0
      case 'delete':
        return this.#delete(operation)
      case 'purge': {
        const queue = this.#current(operation.uid)?.queue
        const result = queue?.ready ?? 'deleted'
        queue?.purge()
        return result
      }
      case 'purgeDeadLetters':
        return this.#current(operation.uid)?.purgeDeadLetters(operation.lane) ?? 'deleted'
      case 'consume': {
        const target = this.#touch(operation.uid)
        if (target === undefined) return 'deleted'
        return !session.consumers.has(operation.consumer) && target.consume(session.holder(operation.holder), operation) ? 0 : 'inUse'
      }
      case 'cancel': {
        const consumer = session.consumers.get(operation.consumer)
        if (consumer !== undefined) this.#current(consumer.row.uid)?.cancel(consumer)
        return this.#queues.get(operation.uid)?.consumerCount ?? 0
      }
      case 'close':
        this.#closeHolder(session.holder(operation.holder))
        return 0
      case 'acquire':
      case 'stats':
      case 'peek':
      case 'peekDeadLetters':
      case 'browse':
        this.#query(session, attachment, operation)
        return 0
      case 'rangeCreate':
      case 'rangeDelete':
      case 'rangeAcquire':
      case 'rangeAcquireExcept':
      case 'rangeWatch':
      case 'rangeSettle':
      case 'rangeRelease':
      case 'rangeAccept':
      case 'rangeDefer':
      case 'rangeSuspend':
      case 'rangeRevoke':
        return this.#ranges?.execute(session, attachment, operation) ?? 'deleted'
    }
  }

  #enqueue(operation: OperationOf<'enqueue'>): Result {
    this.#log.cache.charge(costOf(operation))
    const target = this.#current(operation.uid)
    const position = this.#log.entry.end
    if (target === undefined) return 'deleted'
    if (!target.queue.enqueue(operation)) return 'full'
    target.advance(position)
    return 0
  }

  #flow(session: Session, { consumer: id, credit, isPaused }: OperationOf<'flow'>): void {
    const consumer = session.consumers.get(id)
    if (consumer === undefined) {
      session.attachment?.emit({ kind: 'consumerEnded', consumer: id })
      return
    }
    consumer.credit += credit
    consumer.isPaused = isPaused
    this.#touch(consumer.row.uid)?.offer(consumer)
  }

  #share(session: Session, { kind, consumer: id }: OperationOf<'watch' | 'drain'>): void {
    const consumer = session.consumers.get(id)
    if (consumer !== undefined) this.#touch(consumer.row.uid)?.[kind](consumer)
    else if (kind === 'drain') session.attachment?.emit({ kind: 'drained', consumer: id })
  }

  #query(session: Session, attachment: Attachment, operation: OperationOf<'acquire' | 'stats'> | PeekOperation): void {
    const target = this.#current(operation.uid)
    if (target === undefined) attachment.emit({ kind: 'deleted', query: operation.query })
    else if (operation.kind !== 'acquire' && operation.kind !== 'stats') this.#output.peeks.push({ client: attachment.client, operation })
    else {
      if (operation.kind === 'acquire') target.usedMs = stampOf(this.#log)
      else if (operation.isUse) target.onDeclared()
      if (operation.kind === 'stats') target.query(operation.query, attachment)
      else target.query(operation.query, attachment, session.holder(operation.holder), operation.count)
    }
  }

  #create({ uid, settings }: OperationOf<'create'>): void {
    if (this.#queues.has(uid)) return
    this.#addQueue(uid, settings)
    this.#log.entry.add({ kind: 'created', uid, settings })
  }

  #addQueue(uid: number, settings: QueueSettings): QueueDispatcher {
    const target = new QueueDispatcher(new Queue(uid, settings, this.#log), this.#log)
    this.#queues.set(uid, target)
    this.#touched.add(target)
    return target
  }

  #delete({ uid, ifUnused, ifEmpty }: OperationOf<'delete'>): Result {
    const target = this.#current(uid)
    if (target === undefined) return 'deleted'
    const { ready } = target.queue
    if (ifEmpty && ready > 0) return 'notEmpty'
    if (ifUnused && target.isInUse) return 'inUse'
    for (const message of target.queue.leases()) this.#holderOf(message).leases.delete(message)
    target.delete()
    this.#queues.delete(uid)
    this.#touched.delete(target)
    return ready
  }

  #touch(uid: number): QueueDispatcher | undefined {
    const target = this.#queues.get(uid)
    if (target !== undefined) this.#touched.add(target)
    return target
  }

  /** A queue after the deliveries and discards that earlier inputs have made possible. */
  #current(uid: number): QueueDispatcher | undefined {
    const target = this.#touch(uid)
    target?.advance()
    return target
  }

  /** Lets the queues that wait for a session's window take turns. */
  #resume(attachment: Attachment): void {
    const { stalled, lastServed } = attachment
    const last = stalled.get(lastServed)
    stalled.delete(lastServed)
    if (last !== undefined) stalled.set(lastServed, last)
    for (const [uid, consumers] of stalled) {
      if (!attachment.isWindowOpen) return
      stalled.delete(uid)
      const target = this.#touch(uid)
      for (const consumer of consumers) target?.offer(consumer)
      target?.advance()
    }
  }

  #wakeAt(target: QueueDispatcher, atMs: number): void {
    if (atMs >= (target.wakeAtMs ?? Number.POSITIVE_INFINITY)) return
    target.wakeAtMs = atMs
    this.#wakeups.push({ atMs, uid: target.queue.uid })
    if (this.#wakeups.size <= 2 * this.#queues.size) return
    this.#wakeups = new Heap(isEarlier)
    for (const [uid, { wakeAtMs }] of this.#queues) if (wakeAtMs !== undefined) this.#wakeups.push({ atMs: wakeAtMs, uid })
  }

  #openSession(node: number, { boot, incarnation }: RequestOf<'attach'>): Session {
    this.endSessions((other) => other.node === node && other.boot < boot)
    const session = new Session({ id: this.#log.entry.nextSessionId(), node, boot, incarnation, epoch: 0, applied: 0, results: [] })
    this.#sessions.set(session.id, session)
    return session
  }

  #respondTo(session: Session): void {
    session.awaitsResponse = true
    this.#log.entry.markDirty(session)
  }

  /** The session's consumers count as present until they have restated their credit. */
  #onDetached(session: Session): void {
    this.#log.detachedMs = this.#log.nowMs
    for (const consumer of session.consumers.values()) this.#queues.get(consumer.row.uid)?.onDetached(consumer)
  }

  #disconnect({ attachment }: Session): void {
    if (attachment === undefined) return
    this.detach(attachment.client)
    this.#output.closed.push(attachment.client)
  }

  #endSession(session: Session): void {
    this.#disconnect(session)
    for (const holder of session.holders.values()) this.#closeHolder(holder)
    this.#ranges?.endLeases('release', (lease) => lease.session === session.id)
    this.#sessions.delete(session.id)
    this.#log.entry.remove(session, { kind: 'sessionEnded', id: session.id })
  }

  #holderOf({ session, holder }: Pick<Message, 'session' | 'holder'>): Holder {
    return must(this.#sessions.get(session), 'leases and consumers end with their session').holder(holder)
  }

  #closeHolder(holder: Holder): void {
    for (const consumer of holder.consumers) this.#touch(consumer.row.uid)?.cancel(consumer, true)
    for (const message of holder.leases) this.#endLease(holder, message, 'fail')
    holder.session.holders.delete(holder.id)
  }

  #endLease(holder: Holder, message: Message, settlement: Settlement | 'revoke'): void {
    holder.leases.delete(message)
    this.#touch(message.queue.uid)?.queue.settle(message, settlement)
    if (settlement === 'revoke') this.#listener.onGrantRevoked()
  }
}
