// SPDX-License-Identifier: Apache-2.0
// Streams the committed records of this node's full replicas to the nodes that do not host them, filtered by their subscriptions.
//
// There is no queue. A client has a cursor in each log's tail, which stops under backpressure. Records that leave the tail before the
// cursor has passed them are reported as skipped, and subscribers read them from the log (D-1030).

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexHandler, DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId, Position } from '#contract/client/engine-client'
import type { TenantId } from '#contract/record/tenant'
import { PeerInterest } from '../../interest/peer-interest.ts'
import type { RetainedView } from '../../log/retained-view.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { NO_LEADER } from '../append-lanes.ts'
import { BatchFilter } from '../batch-filter.ts'
import type { ReplicaGroup } from '../replicas.ts'
import { type CursorAdvance, decodeFeedRequest, encodeFeedEvent, FEED_TICK_MS, type FeedEvent, type LogState } from './feed-wire.ts'

export interface FeedReplica {
  readonly machine: Pick<StripeMachine, 'log' | 'tail' | 'oldest' | 'stableEnd' | 'isPartial'> & {
    readonly retained: Pick<RetainedView, 'confirmations'>
  }
  readonly group: Pick<ReplicaGroup, 'leader' | 'hearsLeader' | 'applied' | 'status'>
  readonly tenant: TenantId
  /** The feed of a queue log reports its leader and end, but never records. */
  readonly holdsQueues: boolean
}

/** Waits until the local replicas have everything committed before the call. Resolves with the logs that timed out. */
type CatchUp = (logs: readonly LogId[]) => Promise<readonly LogId[]>

export class FeedServer {
  readonly #clock: Clock
  readonly #catchUp: CatchUp
  readonly #logs = new Map<LogId, ServedLog>()
  readonly #sessions = new Set<FeedSession>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(clock: Clock, catchUp: CatchUp) {
    this.#clock = clock
    this.#catchUp = catchUp
  }

  readonly serve: DuplexHandler = (stream, { nodeId }) => {
    if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, 'the engine of this node is stopping')
    const deps = { clock: this.#clock, logs: this.#logs, catchUp: this.#catchUp, onEnd: () => this.#sessions.delete(session) }
    const session: FeedSession = new FeedSession(stream, nodeId, deps)
    this.#sessions.add(session)
    this.#timer ??= this.#clock.after(FEED_TICK_MS, this.#tick)
    session.heartbeat()
    return session
  }

  /** Offers a replica whose stored state is loaded. */
  add(replica: FeedReplica): void {
    this.#logs.set(replica.machine.log, new ServedLog(replica))
  }

  remove(log: LogId): void {
    this.#logs.get(log)?.refuseAll()
    this.#logs.delete(log)
  }

  /** Call after each batch or snapshot that a replica applies. */
  onGrown(log: LogId): void {
    if (this.#sessions.size === 0) return
    for (const cursor of this.#logs.get(log)?.cursors ?? []) cursor.session.pump(cursor)
  }

  /** Ends the streams, so that the clients fail over at once. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    for (const session of this.#sessions) session.close()
  }

  readonly #tick = (): void => {
    for (const log of this.#logs.values()) if (log.cursors.size > 0) log.refresh()
    for (const session of this.#sessions) session.heartbeat()
    this.#timer = this.#sessions.size === 0 ? undefined : this.#clock.after(FEED_TICK_MS, this.#tick)
  }
}

/** One client's position in one log. */
interface Cursor {
  readonly id: number
  readonly session: FeedSession
  readonly log: ServedLog
  /** Earlier records were sent, skipped or did not match. Can be past the end of this replica, after a failover. */
  position: Position
  /** The position that the client was last told. */
  reported: Position
  /** The client waits for the log to pass this position. */
  awaited: Position
}

const NOT_AWAITED = Number.POSITIVE_INFINITY

class ServedLog {
  readonly machine: FeedReplica['machine']
  readonly tenant: TenantId
  readonly holdsQueues: boolean
  readonly cursors = new Set<Cursor>()
  state: LogState = { first: 0, leader: NO_LEADER, voters: [] }
  readonly #group: FeedReplica['group']
  #applied = 0

  constructor({ machine, group, tenant, holdsQueues }: FeedReplica) {
    this.tenant = tenant
    this.holdsQueues = holdsQueues
    this.machine = machine
    this.#group = group
  }

  /** Sends the state to all clients if it has changed. */
  refresh(): void {
    if (this.machine.isPartial) this.refuseAll()
    const group = this.#group
    const known = this.state
    const first = this.machine.oldest
    const leader = group.hearsLeader ? group.leader : NO_LEADER
    const voters = group.applied === this.#applied ? known.voters : group.status().conf.voters
    this.#applied = group.applied
    if (first === known.first && leader === known.leader && (voters === known.voters || voters.join() === known.voters.join())) return
    this.state = { first, leader, voters }
    for (const { id, session } of this.cursors) session.send({ kind: 'state', cursor: id, state: this.state })
  }

  refuseAll(): void {
    for (const { id, session } of this.cursors) session.refuse(id)
  }
}

interface SessionDeps {
  readonly clock: Clock
  readonly logs: ReadonlyMap<LogId, ServedLog>
  readonly catchUp: CatchUp
  readonly onEnd: () => void
}

/** Serves the stream of one client. */
class FeedSession implements DuplexListener {
  readonly #stream: RpcDuplex
  readonly #client: NodeId
  readonly #deps: SessionDeps
  readonly #interest: PeerInterest
  readonly #filter = new BatchFilter()
  readonly #cursors = new Map<number, Cursor>()
  /** Cursors that wait for the stream to drain, in round-robin order. */
  readonly #blocked = new Set<Cursor>()
  /** Cursors whose progress the next heartbeat reports. */
  readonly #moved = new Set<Cursor>()
  #isFull = false

  constructor(stream: RpcDuplex, client: NodeId, deps: SessionDeps) {
    this.#stream = stream
    this.#client = client
    this.#deps = deps
    this.#interest = new PeerInterest(deps.clock)
  }

  onMessage(frame: Buffer): void {
    const request = decodeFeedRequest(frame)
    switch (request.kind) {
      case 'adds':
      case 'drops':
        this.#interest.change(request.kind, request.filters)
        break
      case 'follow':
        this.#follow(request.cursor, request.log, request.from)
        break
      case 'unfollow':
        this.#unfollow(request.cursor)
        break
      case 'notify':
        this.#notify(request.cursor, request.position)
        break
      case 'refresh':
        this.#cursors.get(request.cursor)?.log.refresh()
        break
      case 'barrier':
        void this.#answerBarrier(request.barrier, request.cursors)
    }
  }

  onDrain(): void {
    this.#isFull = false
    for (const cursor of this.#blocked) {
      if (this.#isFull) return
      this.#blocked.delete(cursor)
      this.pump(cursor)
    }
  }

  onEnd(): void {
    for (const id of this.#cursors.keys()) this.#unfollow(id)
    this.#deps.onEnd()
  }

  close(): void {
    this.#stream.end()
    this.onEnd()
  }

  send(event: FeedEvent): void {
    if (!this.#stream.write(encodeFeedEvent(event))) this.#isFull = true
  }

  refuse(id: number): void {
    this.#unfollow(id)
    this.send({ kind: 'refused', cursor: id })
  }

  heartbeat(): void {
    if (!this.#isFull) this.#reportMoved()
  }

  /** Moves a cursor towards the end of its log, until the stream is full. */
  pump(cursor: Cursor): void {
    const { tail, retained } = cursor.log.machine
    const interest = cursor.log.holdsQueues ? undefined : this.#interest.of(cursor.log.tenant)
    if (!this.#isFull && cursor.position < tail.first) {
      cursor.position = tail.first
      this.send({ kind: 'progress', advances: [advanceOf(cursor, true)] })
    }
    for (let index = tail.locate(cursor.position); !this.#isFull; index++) {
      const entry = tail.entry(index)
      if (entry === undefined) break
      const { writer } = entry
      // The log notes its newest batch only after the listeners have run.
      if (entry.batch.hasRetained) retained.confirmations.markUnconfirmed(entry.end, entry.batch.topics)
      const batch = interest && this.#filter.atPositions(entry.batch, interest)
      cursor.position = entry.end
      if (batch !== undefined) this.send({ kind: 'records', advance: advanceOf(cursor), writer, batch })
      // The client completes its append when the feed has passed it.
      else if (writer === this.#client) cursor.awaited = Math.min(cursor.awaited, entry.base)
    }
    if (cursor.position < tail.end) this.#blocked.add(cursor)
    if (cursor.position === cursor.reported) return
    if (cursor.position > cursor.awaited) this.send({ kind: 'progress', advances: [advanceOf(cursor)] })
    else this.#moved.add(cursor)
  }

  #follow(id: number, logId: LogId, from: Position): void {
    const log = this.#deps.logs.get(logId)
    if (log === undefined || log.machine.isPartial || this.#cursors.has(id)) {
      this.refuse(id)
      return
    }
    log.refresh()
    // Nothing matches for a client without filters, such as one that is starting.
    const position = this.#interest.of(log.tenant) === undefined ? Math.max(from, log.machine.tail.end) : from
    const cursor: Cursor = { id, session: this, log, position, reported: from, awaited: from }
    this.#cursors.set(id, cursor)
    log.cursors.add(cursor)
    this.send({ kind: 'state', cursor: id, state: log.state })
    this.pump(cursor)
  }

  #unfollow(id: number): void {
    const cursor = this.#cursors.get(id)
    if (cursor === undefined) return
    this.#cursors.delete(id)
    this.#blocked.delete(cursor)
    this.#moved.delete(cursor)
    cursor.log.cursors.delete(cursor)
  }

  #notify(id: number, position: Position): void {
    const cursor = this.#cursors.get(id)
    if (cursor === undefined || cursor.reported > position) return
    cursor.awaited = Math.min(cursor.awaited, position)
    this.pump(cursor)
  }

  async #answerBarrier(barrier: number, ids: readonly number[]): Promise<void> {
    const logs = ids.map((id) => this.#cursors.get(id)?.log)
    const behind = new Set(await this.#deps.catchUp(logs.flatMap((log) => log?.machine.log ?? [])))
    for (const log of logs) log?.refresh()
    // Progress made under older filters must precede the answer, even without a leader. A session that resumed in between would miss
    // those records.
    if (this.#moved.size > 0) this.#reportMoved()
    const ends = logs.map((log) => (log === undefined || behind.has(log.machine.log) ? undefined : log.machine.tail.end))
    this.send({ kind: 'reached', barrier, ends })
  }

  #reportMoved(): void {
    const moved = [...this.#moved].filter(({ position, reported }) => position > reported)
    this.#moved.clear()
    this.send({ kind: 'progress', advances: moved.map((cursor) => advanceOf(cursor)) })
  }
}

/** Marks the cursor's position as reported. */
function advanceOf(cursor: Cursor, isSkipped = false): CursorAdvance {
  const hasRetained = cursor.log.machine.retained.confirmations.isUnconfirmedFrom(cursor.reported)
  cursor.reported = cursor.position
  if (cursor.position > cursor.awaited) cursor.awaited = NOT_AWAITED
  return { cursor: cursor.id, end: cursor.position, stableEnd: cursor.log.machine.stableEnd, isSkipped, hasRetained }
}
