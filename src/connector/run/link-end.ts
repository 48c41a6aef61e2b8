// SPDX-License-Identifier: Apache-2.0
// One side of a link. The edge and the hub differ only in how they get a connection and save the state.

import { groupBy } from '#base/collection/group-by'
import { isPlatformError } from '#base/error'
import { expiryTime, type Timer } from '#base/port/clock'
import { RateLimitedLog } from '#base/rate-limited-log'
import { type MessagePlace, pendingState, type ReaderState } from '#contract/client/message-readers'
import { type Checkpoint, type FrameOf, type SenderReport, violation } from '../link/frames.ts'
import { Inbox } from '../link/inbox.ts'
import type { LinkConnection, ReceivedBatch } from '../link/link-connection.ts'
import { greetingOf, type LinkState, type RouteState, resumed } from '../link/link-state.ts'
import type { KeptPayloads } from '../link/partial-batches.ts'
import { type ConflictDeps, RetainedConflicts } from '../link/retained-conflicts.ts'
import type { MarkedScope } from '../sink/sink.ts'
import { totalInputs } from './input-counts.ts'
import type { ReadStore } from './log-reader.ts'
import { addTotals, NO_TOTALS, type Totals } from './progress-store.ts'
import { retainedOf } from './retained-before.ts'
import { RouteSender, type SenderOptions, type Session } from './route-sender.ts'
import type { LinkProgress, RunStats } from './run.ts'
import type { RunServices } from './sink-run.ts'

/** The interval of reports and checkpoints, while they change. */
const REPORT_MS = 10_000
const ROUTE_BUFFER_BYTES_MIN = 64 * 1024
const CONFLICT_WARNING = 'both sides of a link changed a retained message during an outage: check its value on each'

export interface LinkEndOptions extends Omit<SenderOptions, 'session' | 'progressed'> {
  /** The number of routes that the other side sends. */
  readonly incomingRoutes: number
  /** Admits the received messages. */
  readonly scope: MarkedScope
  /** Outlasts the connections. */
  readonly kept: KeptPayloads
  /** The totals of earlier runs. */
  readonly before: Totals
  /** The logs as the routes of one priority see them. */
  readonly storeFor?: (priority: number) => ReadStore
  /** Nothing is sent until the state has been saved. */
  readonly saveSoon?: () => void
}

export class LinkEnd implements LinkProgress {
  readonly #options: LinkEndOptions
  readonly #services: RunServices
  #state: LinkState
  #senders: readonly RouteSender[] = []
  /** The counts of senders that were replaced. */
  #retired = NO_TOTALS
  /** Serializes the starts and stops of senders. */
  #changing: Promise<void> = Promise.resolve()
  #session: Session | undefined
  /** The session begins when this sequence is saved. */
  #sessionSequence = 0
  #savedSequence: number
  #reported = ''
  #checkpointSequence = -1
  #reportTimer: Timer | undefined
  #lostAtMs: number | undefined
  #isStopped = false

  /** `state` is as saved, and has the routes of `options`. */
  constructor(state: LinkState, options: LinkEndOptions, services: RunServices) {
    this.#options = options
    this.#services = services
    this.#state = state
    this.#savedSequence = state.sequence
  }

  get isConnected(): boolean {
    return this.#session !== undefined
  }

  get lostAtMs(): number | undefined {
    return this.#lostAtMs
  }

  /** Reads the logs before the first connection, so that the backlog and losses are known while offline. */
  start(): void {
    this.#startSenders(this.#state.routes)
  }

  /** Resolves when the connection has ended. Origins include `site`, because a hub has separate offsets for each. */
  async serve(connection: LinkConnection, site: string): Promise<void> {
    const timeMs = Math.floor(this.#services.ports.clock.realtime())
    const own = { ...greetingOf(this.#services.frame.cluster, this.#state), sequence: this.#savedSequence, timeMs }
    connection.greet(own, this.#options.kept)
    const other = await connection.expect('state')
    if (other === undefined) return
    this.#changing = this.#changing.then(() => this.#resume(own, other))
    await this.#changing
    this.#session = { connection, peer: other.cluster }
    this.#sessionSequence = this.#state.sequence
    this.#reported = ''
    this.#options.saveSoon?.()
    this.#report(connection)
    const inbox = this.#inboxFor(other.cluster, site, { local: timeMs, remote: other.timeMs })
    for (let frame = await connection.next(); frame !== undefined; frame = await connection.next()) {
      if (frame.type === 'status') this.#noteStatus(frame)
      else if (frame.type === 'batch' && frame.route < this.#options.incomingRoutes) void this.#receive(connection, inbox, frame)
      else connection.refuse(violation(`an unexpected ${frame.type}`).message, true)
    }
    this.#reportTimer?.cancel()
    this.#state = { ...this.#state, contactMs: connection.contactMs }
    this.#session = undefined
  }

  /** The caller has closed the connection. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#changing
    await Promise.all(this.#senders.map((sender) => sender.stop()))
  }

  wake(): void {
    for (const sender of this.#senders) sender.wake()
  }

  /** Any route can send a dead letter, because the topic selects the new name. */
  async replay(id: string | undefined): Promise<number> {
    return (await this.#senders[0]?.run.replay(id)) ?? 0
  }

  state(): LinkState {
    const current = this.#senders.flatMap(({ states }) => states)
    const routes = this.#state.routes.map((route) => current.find(({ filter }) => filter === route.filter) ?? route)
    return { ...this.#state, routes, contactMs: this.#session?.connection.contactMs ?? this.#state.contactMs }
  }

  saved({ sequence }: LinkState): void {
    if (sequence <= this.#savedSequence) return
    const begins = this.#savedSequence < this.#sessionSequence
    this.#savedSequence = sequence
    this.#session?.connection.send({ type: 'status', sequence })
    if (begins) this.wake()
  }

  /** Statistics for outgoing messages. */
  stats(): RunStats {
    const all = this.#senders.map(({ run }) => run.stats())
    const sum = (key: 'buffered' | 'unread'): number => all.reduce((count, stats) => count + stats[key], 0)
    const times = all.flatMap(({ oldestMs }) => oldestMs ?? [])
    const troubled = all.find(({ trouble }) => trouble !== undefined)
    const [newestError] = all.flatMap(({ lastError }) => lastError ?? []).sort((a, b) => b.atMs - a.atMs)
    return {
      ...all.reduce<Totals>(addTotals, this.#retired),
      trouble: troubled?.trouble,
      lastError: troubled?.lastError ?? newestError,
      deadLettersInARow: Math.max(0, ...all.map(({ deadLettersInARow = 0 }) => deadLettersInARow)),
      buffered: sum('buffered'),
      unread: sum('unread'),
      oldestMs: times.length === 0 ? undefined : Math.min(...times),
      isAtRisk: all.some(({ isAtRisk }) => isAtRisk),
    }
  }

  /** See `Run`. */
  finishedCount(): number {
    return this.#senders.reduce((count, { run }) => count + totalInputs(run.accounts().inputs), 0)
  }

  stateOf(place: MessagePlace): ReaderState | undefined {
    const [state] = this.#senders.flatMap(({ run }) => run.stateOf(place) ?? [])
    return state === 'waiting' || (state === 'in-flight' && !this.isConnected) ? pendingState(place) : state
  }

  /** Restarts the senders if the handshake has changed their offsets or origins. */
  async #resume(own: FrameOf<'state'>, other: FrameOf<'state'>): Promise<void> {
    if (this.#isStopped) return
    const before = this.state()
    const after = resumed(before, own, other)
    if (after.routes !== before.routes || after.generation !== before.generation) {
      const what = after.routes === before.routes ? 'this side has lost its latest state' : 'the other side was replaced or restored'
      this.#services.logger.log('warn', `a link resumes from an earlier point: ${what}`, { link: this.#options.name })
      await Promise.all(this.#senders.map((sender) => sender.stop()))
      this.#retired = this.#senders.map(({ run }) => run.stats()).reduce<Totals>(addTotals, this.#retired)
      this.#senders = []
    }
    this.#state = { ...after, sequence: Math.max(after.sequence, this.#state.sequence + 1), received: this.#state.received }
    if (this.#senders.length === 0) this.#startSenders(after.routes)
  }

  #startSenders(routes: readonly RouteState[]): void {
    const services = this.#services
    const options: SenderOptions = {
      ...this.#options,
      session: () =>
        this.#savedSequence >= this.#sessionSequence && this.#session?.connection.end === undefined ? this.#session : undefined,
      progressed: () => this.#advance(0),
    }
    const lost = {
      add: (count: number): void => {
        this.#lostAtMs = services.ports.clock.realtime()
        services.counters.lost.add(count)
      },
    }
    const byPriority = groupBy(routes, (route) => options.routes[routes.indexOf(route)]?.priority ?? 0)
    const shared = {
      ...services,
      frame: { ...services.frame, generation: this.#state.generation },
      counters: { ...services.counters, lost },
      bufferBytes: () => Math.max(ROUTE_BUFFER_BYTES_MIN, services.bufferBytes() / byPriority.size),
    }
    this.#senders = Array.from(byPriority, ([priority, states]) => {
      const index = routes.findIndex((route) => states.includes(route))
      return new RouteSender(index, states, options, { ...shared, readStore: this.#options.storeFor?.(priority) })
    })
    for (const sender of this.#senders) sender.start()
  }

  #advance(received: number): void {
    this.#state = { ...this.#state, sequence: this.#state.sequence + 1, received: this.#state.received + received }
  }

  #inboxFor(peer: string, site: string, connectedMs: ConflictDeps['connectedMs']): Inbox {
    const { ports, logger, publisher, messageBytesMax, frame, retained, inflatedBatches: inflated } = this.#services
    const { name, scope } = this.#options
    const warnings = new RateLimitedLog({ clock: ports.clock, logger }, 'warn', CONFLICT_WARNING, REPORT_MS)
    const conflicts = new RetainedConflicts({
      routes: this.state().routes,
      connectedMs,
      publisher,
      retainedOf: async (topic) => {
        const value = await retainedOf(retained, topic, expiryTime(ports.clock))
        return value && { ...value, properties: frame.decode(value.headers), timeMs: value.storedAtMs }
      },
      report: (topic, kept) => warnings.log({ link: name, topic, kept }),
    })
    const local = { scope, publisher, messageBytesMax, encode: frame.encode }
    return new Inbox({ ports, name, site, peer, inflated, local, conflicts })
  }

  async #receive(connection: LinkConnection, inbox: Inbox, batch: ReceivedBatch): Promise<void> {
    try {
      const { ack, count } = await inbox.store(batch, () => connection.end === undefined)
      if (count > 0) this.#advance(count)
      connection.acknowledge(batch.route, ack)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      connection.refuse(`a batch is malformed: ${error.message}`, true)
    }
  }

  #noteStatus({ sequence, report, checkpoint }: FrameOf<'status'>): void {
    const { peer } = this.#state
    if (peer === undefined) return
    if (report !== undefined && report.lost > (peer.report?.lost ?? 0)) this.#lostAtMs = this.#services.ports.clock.realtime()
    const next = { sequence: Math.max(peer.sequence, sequence), report: report ?? peer.report, checkpoint: checkpoint ?? peer.checkpoint }
    this.#state = { ...this.#state, peer: { ...peer, ...next } }
  }

  /** An idle link sends only pings. */
  #report(connection: LinkConnection): void {
    const stats = this.stats()
    const { deadLetters, lost } = addTotals(this.#options.before, stats)
    const { oldestMs, buffered, unread } = stats
    const report: SenderReport = {
      backlog: buffered === 0 ? 0 : buffered + unread,
      oldestMs: oldestMs && Math.floor(oldestMs),
      deadLetters,
      lost,
    }
    const { sequence, routes } = this.state()
    if (sequence !== this.#checkpointSequence || JSON.stringify(report) !== this.#reported)
      connection.send({ type: 'status', sequence: this.#savedSequence, report, checkpoint: checkpointOf(routes) })
    this.#reported = JSON.stringify(report)
    this.#checkpointSequence = sequence
    this.#reportTimer = this.#services.ports.clock.after(REPORT_MS, () => this.#report(connection))
  }
}

/** A route counts only once the receiver has its retained messages. */
const checkpointOf = (routes: readonly RouteState[]): Checkpoint =>
  routes.filter(({ needsRetained }) => !needsRetained).map(({ id, places }) => [id, places.map(([log, next]) => [log, next])])
