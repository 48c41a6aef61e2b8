// SPDX-License-Identifier: Apache-2.0
// One tenant's client for its queue logs, and its access to the leaders on this node.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId } from '#contract/client/engine-client'
import type {
  BrowseCursor,
  BrowsePage,
  DeleteConditions,
  EnqueueListener,
  LeaseHolder,
  NewQueueMessage,
  Origin,
  PackedMessages,
  QueueClient,
  QueueConfigurator,
  QueueId,
  QueueMessage,
  QueueOwner,
  QueueSettings,
  QueueStats,
  WaitingLetter,
} from '#contract/client/queue-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { TenantId } from '#contract/record/tenant'
import { ClientHolder, saturate } from './client/lease-holder.ts'
import { LogSession, type SessionDeps, type SessionHost, timeoutLog } from './client/log-session.ts'
import type { Call } from './client/outbox.ts'
import type { LeaderDeps } from './leader/queue-leader.ts'
import type { QueueServer, TenantLeaders } from './leader/queue-server.ts'
import { costOf, type OperationOf } from './protocol.ts'

/** Small messages are copied into shared buffers of this size. */
const SLAB_BYTES = 64 * 1024

/** A tenant's memory log in this process, and the way to those in others. */
export interface MemoryHomes {
  place(uid: number): QueueId
  locatorOf(home: BrokerIdentity): Pick<SessionHost, 'leaderOf' | 'locate'>
  /** Loses the log in this process. */
  close(): void
}

/** `connect` is used only for other nodes. */
export interface QueueServiceDeps extends Pick<LeaderDeps, 'node'>, SessionHost {
  readonly logs: { place(uid: number): Promise<LogId>; packed(log: LogId, uid: number): Promise<PackedMessages | undefined> }
  readonly homes: MemoryHomes
}

export class QueueService implements QueueClient {
  pendingBytes = 0
  readonly #deps: QueueServiceDeps & SessionDeps
  readonly #leaders: TenantLeaders
  readonly #sessions = new Map<LogId, LogSession>()
  /** By queue and origin, the last sequence that was enqueued in this tick. */
  readonly #lastSequences = new Map<string, number>()
  #slab = Buffer.alloc(0)
  #slabUsed = 0
  #lastHolder = 0
  #isStopped = false

  constructor(deps: QueueServiceDeps, server: QueueServer, tenant: TenantId) {
    this.#leaders = server.open(tenant)
    this.#deps = {
      ...deps,
      timeouts: timeoutLog(deps.ports),
      connect: (node, client) => (node === deps.node ? server.accept(client, node) : deps.connect(node, client)),
    }
  }

  stop(): void {
    this.#isStopped = true
    for (const session of this.#sessions.values()) session.stop()
  }

  /** Drops the owners and consumers at once. Ends the holders' leases, which would otherwise last until the sessions time out, and stops. */
  async close(): Promise<void> {
    this.#isStopped = true
    this.#leaders.close()
    this.#deps.homes.close()
    const calls = [...this.#sessions.values()].flatMap((session) => {
      const closes = Array.from(session.holders.keys(), (holder) => session.call({ kind: 'close', holder }))
      session.holders.clear()
      session.subscriptions.clear()
      return [...closes, session.call({ kind: 'barrier' })]
    })
    await Promise.allSettled(calls)
    this.stop()
  }

  get configurator(): QueueConfigurator {
    return this.#leaders
  }

  get isBlocked(): boolean {
    for (const session of this.#sessions.values()) if (session.isBlocked) return true
    return false
  }

  setOwner(name: string, owner: QueueOwner): void {
    this.#leaders.owners.set(name, owner)
  }

  led(owner: string): Iterable<QueueId & QueueStats> {
    return this.#leaders.led(owner)
  }

  async place(uid: number): Promise<QueueId> {
    if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, 'cannot create a log for the queue: this node is stopping')
    return { log: await this.#deps.logs.place(uid), uid }
  }

  placeInMemory(uid: number): QueueId {
    if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, 'cannot create a memory queue: this node is stopping')
    return this.#deps.homes.place(uid)
  }

  async isLost(queue: QueueId): Promise<boolean> {
    return queue.home !== undefined && (await this.#sessionOf(queue).call({ kind: 'barrier' })) === 'deleted'
  }

  async create(queue: QueueId, settings: QueueSettings): Promise<void> {
    await this.#sessionOf(queue).call({ kind: 'create', uid: queue.uid, settings })
  }

  delete(queue: QueueId, { ifUnused = false, ifEmpty = false }: DeleteConditions): ReturnType<QueueClient['delete']> {
    return this.#sessionOf(queue).call({ kind: 'delete', uid: queue.uid, ifUnused, ifEmpty })
  }

  purge(queue: QueueId): Promise<number | 'deleted'> {
    return this.#sessionOf(queue).call({ kind: 'purge', uid: queue.uid })
  }

  enqueue(queue: QueueId, message: NewQueueMessage, listener: EnqueueListener, tag: number): void {
    const { priority, ttlMs } = message
    const origin = message.origin && this.#chain(queue.uid, message.origin)
    const headers = this.#copy(message.headers)
    const payload = this.#copy(message.payload)
    this.pendingBytes += costOf(message)
    const session = this.#sessionOf(queue)
    const operation = { kind: 'enqueue', uid: queue.uid, priority, ttlMs, origin, headers, payload } as const
    const call = new EnqueueCall(operation, this, session, listener, tag)
    call.isDeadLetter = message.isDeadLetter === true
    session.submit(call)
  }

  openHolder(onLost: () => void): LeaseHolder {
    return new ClientHolder(++this.#lastHolder, this.#sessionOf, onLost)
  }

  stats(queue: QueueId): Promise<QueueStats | 'deleted'> {
    return this.#stats(queue, false)
  }

  touch(queue: QueueId): Promise<QueueStats | 'deleted'> {
    return this.#stats(queue, true)
  }

  async packed({ log, uid, home }: QueueId): Promise<PackedMessages | undefined> {
    return home === undefined ? await this.#deps.logs.packed(log, uid) : undefined
  }

  async peek(queue: QueueId, count: number, bytesMax: number): Promise<readonly QueueMessage[] | 'deleted'> {
    const session = this.#sessionOf(queue)
    const answer = await session.query({
      kind: 'peek',
      uid: queue.uid,
      query: session.nextId(),
      count: saturate(count),
      bytesMax: saturate(bytesMax),
    })
    return answer === 'deleted' ? answer : answer.messages
  }

  async browse(queue: QueueId, from: BrowseCursor | undefined, bytesMax: number): Promise<BrowsePage | 'deleted'> {
    const session = this.#sessionOf(queue)
    return await session.query({ kind: 'browse', uid: queue.uid, query: session.nextId(), from, bytesMax })
  }

  async peekDeadLetters(queue: QueueId, count: number, bytesMax: number): Promise<readonly WaitingLetter[] | 'deleted'> {
    const session = this.#sessionOf(queue)
    const limits = { count: saturate(count), bytesMax: saturate(bytesMax) }
    const answer = await session.query({ kind: 'peekDeadLetters', uid: queue.uid, query: session.nextId(), ...limits })
    return answer === 'deleted' ? answer : answer.messages
  }

  async purgeDeadLetters(queue: QueueId, lane?: number): Promise<number | 'deleted'> {
    return await this.#sessionOf(queue).call<number | 'deleted'>({ kind: 'purgeDeadLetters', uid: queue.uid, lane })
  }

  async #stats(queue: QueueId, isUse: boolean): Promise<QueueStats | 'deleted'> {
    const session = this.#sessionOf(queue)
    const answer = await session.query({ kind: 'stats', uid: queue.uid, query: session.nextId(), isUse })
    return answer === 'deleted' ? answer : answer.stats
  }

  readonly #sessionOf = (queue: QueueId): LogSession => this.#sessions.get(queue.log) ?? this.#openSession(queue)

  #openSession({ log, home }: QueueId): LogSession {
    const deps = this.#deps
    const session =
      home === undefined
        ? new LogSession(log, deps)
        : new LogSession(log, { ...deps, ...deps.homes.locatorOf(home) }, () => this.#sessions.delete(log))
    this.#sessions.set(log, session)
    if (this.#isStopped) session.stop()
    return session
  }

  /** Makes a message depend on the previous one that this tick enqueued from the same origin. */
  #chain(uid: number, { id, sequence }: Origin): OperationOf<'enqueue'>['origin'] {
    if (this.#lastSequences.size === 0) queueMicrotask(() => this.#lastSequences.clear())
    const key = `${uid}/${id}`
    const follows = this.#lastSequences.get(key) ?? 0
    this.#lastSequences.set(key, sequence)
    return { id, sequence, follows }
  }

  #copy(bytes: Buffer): Buffer {
    if (bytes.length > SLAB_BYTES / 4) return Buffer.from(bytes)
    if (this.#slabUsed + bytes.length > this.#slab.length) {
      this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
      this.#slabUsed = 0
    }
    this.#slab.set(bytes, this.#slabUsed)
    this.#slabUsed += bytes.length
    return this.#slab.subarray(this.#slabUsed - bytes.length, this.#slabUsed)
  }
}

class EnqueueCall implements Call {
  readonly operation: OperationOf<'enqueue'>
  isEnded = false
  isDeadLetter = false
  readonly #service: QueueService
  readonly #session: LogSession
  readonly #listener: EnqueueListener
  readonly #tag: number

  constructor(operation: OperationOf<'enqueue'>, service: QueueService, session: LogSession, listener: EnqueueListener, tag: number) {
    this.operation = operation
    this.#service = service
    this.#session = session
    this.#listener = listener
    this.#tag = tag
  }

  onEnd(outcome: unknown): void {
    this.#service.pendingBytes -= costOf(this.operation)
    if (outcome === 0) this.#listener.onEnqueued(this.#tag, 'stored')
    else if (this.#session.isLost) this.#listener.onEnqueued(this.#tag, 'lost')
    else this.#listener.onEnqueued(this.#tag, outcome === 'full' || outcome === 'deleted' ? outcome : 'failed')
  }
}
