// SPDX-License-Identifier: Apache-2.0
// Runs a dispatcher while this node leads a queue log. One entry is in flight at a time. Inputs that arrive meanwhile form the next
// step, so acknowledgements, new messages and the grants that they allow share a commit.
import { must } from '#base/assert'
import type { WriteGate } from '#base/async/write-gate'
import { Ring } from '#base/collection/ring'
import { errorOf, isPlatformError, messageOf } from '#base/error'
import { type Clock, expiryTime, type Timer } from '#base/port/clock'
import type { LogFields } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import type { QueueId, QueueOwner, QueueSettings, QueueStats } from '#contract/client/queue-client'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { Dispatcher, type DispatchListener, type StepOutput, TICK_MS } from '../core/dispatcher.ts'
import type { QueueLimit, QueueLimits } from '../core/limits.ts'
import type { Queue, QueueRead, StepTime } from '../core/queue.ts'
import type { Task, TaskOutcome } from '../core/queue-dispatcher.ts'
import type { Scan } from '../core/range/range-dispatcher.ts'
import { type ClientEndpoint, enqueuedBytesOf, type LeaderEndpoint, type QueueEvent, type RequestOf } from '../protocol.ts'
import { Forwarding, heldBytesOf } from './forwarding.ts'
import { LimitLog } from './limit-log.ts'
import { answerPeek } from './peek.ts'
import type { QueueLog } from './queue-log.ts'

/** A step takes no further request once its messages have this size. */
const ENTRY_BYTES = 2 * 1024 * 1024
const WARNING_INTERVAL_MS = 10_000

export interface LeaderDeps {
  readonly ports: Pick<Ports, 'clock' | 'logger' | 'crash' | 'probe'>
  readonly node: NodeId
  /** Increases with every start of this node. Undefined on a standalone node, where no session outlives the leader. */
  readonly boot: number | undefined
  readonly limits: QueueLimits
  /** Counts the records that range queues drop at their limit of attempts. */
  readonly discarded: Counter
  /** A backup delays all entries here. */
  readonly gate: WriteGate
  /** A node's latest fenced incarnation, or 0. */
  lastFenced(node: NodeId): number
  /** Whether the disk has space for more messages. If so, they are counted as stored. */
  tryReserve(log: LogId, bytes: number): boolean
  /** Whether the log's queues may not grow. */
  isOverBudget(log: LogId): boolean
}

/** By the name in the queue's settings. */
export type QueueOwners = Pick<ReadonlyMap<string, QueueOwner>, 'get'>

export class QueueLeader {
  readonly #log: QueueLog
  readonly #deps: LeaderDeps
  readonly #owners: QueueOwners
  readonly #onEnded: () => void
  readonly #dispatcher: Dispatcher
  readonly #limitLog: LimitLog
  readonly #forwarding: Forwarding
  readonly #clients = new Set<ClientEndpoint>()
  readonly #inbox = new Ring<() => void>()
  /** The calls of `configure` that have not resolved, and whether a step has taken them. */
  readonly #configuring = new Map<() => void, boolean>()
  #state: 'idle' | 'busy' | 'stopped' = 'idle'
  #entryBytes = 0
  /** Monotonic times. */
  #tickAtMs = 0
  #warnAtMs = 0
  #timer: { readonly atMs: number; readonly handle: Timer } | undefined
  /** The size of the request that did not fit on the disk; 0 unless the disk is full. */
  #refusedBytes = 0
  /** Space that is already reserved for the retry of that request. */
  #reservedBytes = 0
  /** As the clients were told. */
  #isOverBudget = false

  /** `onEnded`: an entry was not committed, or a log of topics has no session left, so this leader must be stopped. */
  constructor(log: QueueLog, deps: LeaderDeps, owners: QueueOwners, onEnded: () => void) {
    this.#log = log
    this.#deps = deps
    this.#owners = owners
    this.#onEnded = onEnded
    this.#limitLog = new LimitLog(deps.ports)
    this.#forwarding = new Forwarding(log, {
      tryReserve: (bytes) => deps.tryReserve(log.id, bytes),
      isStopped: () => this.#state === 'stopped',
    })
    const listener: DispatchListener = {
      onLimit: (limit, queue) => this.#onLimit(limit, queue),
      onSessionTimeout: (node) => this.#limitLog.log('session', node, { log: log.id, node }),
      onGrantRevoked: () => deps.ports.probe.reached('engine.queue.grant-revoked'),
    }
    const options = { source: log.source, countsHeaders: (log.tenant ?? DEFAULT_TENANT) !== DEFAULT_TENANT }
    this.#dispatcher = new Dispatcher(log.table, log.end, stepTimeOf(deps.ports.clock), deps.limits, listener, options)
    this.#submit(() =>
      this.#dispatcher.endSessions(({ node, boot }) => deps.boot === undefined || (node === deps.node && boot !== deps.boot)),
    )
  }

  stop(): void {
    this.#state = 'stopped'
    this.#timer?.handle.cancel()
    this.#inbox.clear()
    for (const resolve of this.#configuring.keys()) resolve()
    for (const client of this.#clients) this.#close(client)
  }

  /** Call when others have appended to the log. */
  wake(): void {
    if (this.#log.source !== undefined && this.#inbox.size === 0) this.#submit(() => {})
  }

  *queuesOf(owner: string): Iterable<QueueId & QueueStats> {
    for (const { queue, stats } of this.#dispatcher.queues)
      if (queue.settings.owner === owner) yield { log: this.#log.id, uid: queue.uid, ...stats }
  }

  /** See `QueueConfigurator`. */
  configure(settingsByUid: ReadonlyMap<number, QueueSettings>): Promise<void> {
    return new Promise((resolve) => {
      this.#configuring.set(resolve, false)
      this.#submit(() => {
        for (const [uid, settings] of settingsByUid) this.#dispatcher.configure(uid, settings)
        this.#configuring.set(resolve, true)
      })
    })
  }

  accept(client: ClientEndpoint, node: NodeId, attach: RequestOf<'attach'>): LeaderEndpoint {
    this.#clients.add(client)
    this.#submit(() => {
      this.#send(client, [this.#diskEvent()])
      // A fenced process may open a new session, which lasts until the next fence.
      this.#dispatcher.attach(client, node, { ...attach, incarnation: Math.max(attach.incarnation, this.#deps.lastFenced(node) + 1) })
    })
    return {
      send: (request) => this.#submit(() => (request.kind === 'operations' ? this.#receive(client, request) : this.#close(client))),
      close: () => {
        this.#clients.delete(client)
        this.#submit(() => this.#dispatcher.detach(client))
      },
    }
  }

  #receive(client: ClientEndpoint, request: RequestOf<'operations'>): void {
    const bytes = enqueuedBytesOf(request)
    if (this.#clients.has(client) && (bytes === 0 || this.#reserve(bytes))) {
      this.#entryBytes += bytes
      this.#dispatcher.receive(client, request)
      return
    }
    // The client attaches again, learns that the disk is full, and resends everything but its messages.
    this.#close(client)
  }

  #reserve(bytes: number): boolean {
    if (this.#refusedBytes > 0) return false
    if (bytes > this.#reservedBytes && !this.#deps.tryReserve(this.#log.id, bytes - this.#reservedBytes)) this.#refusedBytes = bytes
    this.#reservedBytes = 0
    if (this.#refusedBytes > 0) this.#limitLog.log('disk', 0, { log: this.#log.id })
    return this.#refusedBytes === 0
  }

  #onLimit(limit: QueueLimit, queue: Queue): void {
    if (!this.#limitLog.isDue(limit, queue.uid)) return
    const { ready, leased, deadLetters } = queue
    this.#limitLog.log(limit, queue.uid, { ...this.#describe(queue), ready, unacked: leased, deadLetters })
  }

  #describe({ uid, settings }: Queue): LogFields {
    const id = { log: this.#log.id, uid }
    return { ...this.#owners.get(settings.owner)?.describe(id), ...id }
  }

  #submit(input: () => void): void {
    if (this.#state === 'stopped') return
    this.#inbox.push(input)
    this.#schedule()
  }

  #schedule(): void {
    if (this.#state !== 'idle') return
    this.#state = 'busy'
    this.#deps.ports.clock.endOfTurn(this.#step)
  }

  readonly #step = (): void => {
    if (this.#state === 'stopped') return
    const { clock } = this.#deps.ports
    this.#dispatcher.begin(stepTimeOf(clock))
    this.#entryBytes = 0
    this.#checkBudget()
    while (this.#inbox.size > 0 && this.#entryBytes < ENTRY_BYTES) this.#inbox.shift()?.()
    if (clock.monotonic() >= this.#tickAtMs) this.#tick()
    const output = this.#dispatcher.finish()
    if (output.entry === undefined) this.#perform(output)
    else this.#propose(output.entry, output)
  }

  #propose(entry: NonNullable<StepOutput['entry']>, output: StepOutput): void {
    const { gate } = this.#deps
    if (this.#state === 'stopped') return
    if (!gate.tryPass()) return void gate.resumed().then(() => this.#propose(entry, output))
    this.#log.propose(entry, (isCommitted) => {
      if (this.#state === 'stopped') return
      if (isCommitted) this.#perform(output)
      else this.#onEnded()
    })
  }

  #tick(): void {
    const deps = this.#deps
    this.#tickAtMs = deps.ports.clock.monotonic() + TICK_MS
    this.#limitLog.tick()
    this.#dispatcher.tick()
    this.#dispatcher.endSessions(({ node, incarnation }) => incarnation <= deps.lastFenced(node))
    if (this.#refusedBytes === 0 || !deps.tryReserve(this.#log.id, this.#refusedBytes)) return
    this.#reservedBytes = this.#refusedBytes
    this.#refusedBytes = 0
    for (const client of this.#clients) client.send([this.#diskEvent()])
  }

  #checkBudget(): void {
    if (this.#isOverBudget === this.#deps.isOverBudget(this.#log.id)) return
    this.#isOverBudget = !this.#isOverBudget
    if (this.#refusedBytes === 0) for (const client of this.#clients) client.send([this.#diskEvent()])
  }

  #diskEvent(): QueueEvent {
    const isFull = this.#refusedBytes > 0
    return this.#isOverBudget && !isFull ? { kind: 'overBudget' } : { kind: 'disk', isFull }
  }

  #perform({ responses, closed, tasks, peeks, scans, hints, discarded, notices }: StepOutput): void {
    const crash = (error: unknown): void => this.#deps.ports.crash(errorOf(error))
    this.#state = 'idle'
    if (discarded > 0) this.#deps.discarded.add(discarded)
    for (const notice of notices) this.#log.source?.report(notice)
    for (const { client, events } of responses) this.#send(client, events)
    for (const { client, event } of hints) this.#send(client, [event])
    for (const client of closed) this.#close(client)
    if (this.#configuring.size > 0) this.#onConfigured()
    for (const task of tasks) this.#run(task).then((outcome) => this.#submit(() => this.#onTaskEnded(task, outcome)), crash)
    for (const request of peeks) this.#peek(request).catch(crash)
    for (const scan of scans) this.#scan(scan).catch(crash)
    if (this.#inbox.size > 0) this.#schedule()
    else if (this.#log.source !== undefined && !this.#dispatcher.hasSessions) this.#onEnded()
    else this.#armTimer()
  }

  #onConfigured(): void {
    for (const [resolve, isCommitted] of this.#configuring) {
      if (!isCommitted) return
      this.#configuring.delete(resolve)
      resolve()
    }
  }

  #onTaskEnded(task: Task, outcome: TaskOutcome): void {
    if (outcome.kind === 'forwarded') this.#entryBytes += heldBytesOf(outcome.results)
    this.#dispatcher.onTaskEnded(task, outcome)
  }

  #armTimer(): void {
    const { clock } = this.#deps.ports
    const nowMs = clock.monotonic()
    const atMs = Math.min(this.#tickAtMs, nowMs + this.#dispatcher.wakeAtMs - expiryTime(clock))
    if (this.#state === 'stopped' || (this.#timer !== undefined && this.#timer.atMs <= atMs)) return
    this.#timer?.handle.cancel()
    const handle = clock.after(Math.max(0, Math.ceil(atMs - nowMs)), () => {
      this.#timer = undefined
      this.#schedule()
    })
    this.#timer = { atMs, handle }
  }

  async #run(task: Task): Promise<TaskOutcome> {
    const { uid, settings } = task.source.queue
    const queue = { log: this.#log.id, uid }
    try {
      if (task.kind === 'read') return await this.#read(task.read)
      const owner = this.#owners.get(settings.owner)
      if (owner === undefined) return { kind: 'failed', reason: `${settings.owner} has not started` }
      if (task.kind !== 'unused') return await this.#forwarding.run(owner, queue, task)
      await owner.onUnused(queue)
      return { kind: 'done' }
    } catch (error) {
      if (task.kind === 'read' && !isPlatformError(error)) throw error
      const reason = messageOf(error)
      const { clock, logger } = this.#deps.ports
      if (this.#state !== 'stopped' && clock.monotonic() >= this.#warnAtMs) {
        this.#warnAtMs = clock.monotonic() + WARNING_INTERVAL_MS
        logger.log('warn', `${FAILURES[task.kind]}; retrying`, { ...this.#describe(task.source.queue), reason })
      }
      return { kind: 'failed', reason }
    }
  }

  async #read({ topic, from, bytesMax, backlog }: QueueRead): Promise<TaskOutcome> {
    const { records, next, countRest } = await this.#log.read(topic, from, bytesMax)
    if (countRest === undefined || backlog === undefined || next <= backlog.next) return { kind: 'read', records, next }
    return { kind: 'read', records, next, lost: backlog.count - (await countRest(backlog.end)) }
  }

  async #scan(scan: Scan): Promise<void> {
    const source = must(this.#log.source, 'a log with range queues has a source')
    const result = await source.scan(scan).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      return error.message
    })
    this.#submit(() => scan.target.onScanned(scan, result))
  }

  async #peek({ client, operation }: StepOutput['peeks'][number]): Promise<void> {
    try {
      this.#send(client, [await answerPeek(this.#log, operation)])
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#send(client, [{ kind: 'unreadable', query: operation.query, reason: error.message }])
    }
  }

  #send(client: ClientEndpoint, events: readonly QueueEvent[]): void {
    if (this.#clients.has(client)) client.send(events)
  }

  #close(client: ClientEndpoint): void {
    this.#dispatcher.detach(client)
    if (this.#clients.delete(client)) client.close()
  }
}

const FAILURES: Readonly<Record<Task['kind'], string>> = {
  read: 'the messages of a queue could not be read',
  forward: 'the dead letters of a queue could not be forwarded',
  retry: 'the held dead letters of a queue could not be forwarded',
  scan: 'the unroutable dead letters of a queue could not be checked',
  replay: 'the unroutable dead letters of a queue could not be read',
  unused: 'an unused queue could not be deleted',
}

const stepTimeOf = (clock: Clock): StepTime => ({ nowMs: expiryTime(clock), hold: clock.expiry?.hold(), clock })
