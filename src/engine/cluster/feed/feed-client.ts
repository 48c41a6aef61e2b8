// SPDX-License-Identifier: Apache-2.0
// Follows the logs that this node does not host. Each log has one cursor at one full replica: preferably one in this node's zone, and
// otherwise the leader, which learns of commits first. To fail over, the client abandons the cursor and opens another at the position
// that it has reached. Frames of an abandoned cursor are ignored, so there is neither a gap nor a duplicate (D-1030).
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { NO_LEADER } from '../append-lanes.ts'
import type { LocalFilters } from '../local-filters.ts'
import { CATCH_UP_TIMEOUT_MS } from '../replicas.ts'
import { type ConnectionOwner, FeedConnection } from './feed-connection.ts'
import { type CursorAdvance, FEED_TICK_MS } from './feed-wire.ts'
import type { RemoteLog } from './remote-log.ts'

const RETRY_MS = 20
/** The longest pause before a log without a source or leader tries another host. */
const BACKOFF_TICKS_MAX = 10
/** How long anything waits for a lagging feed. */
const WAIT_TICKS = CATCH_UP_TIMEOUT_MS / FEED_TICK_MS
/** How long a log avoids the followers in this zone after one refused it or lost its leader. */
const AVOID_TICKS = 5_000 / FEED_TICK_MS
/** Replicas move and nodes change their zones without notice to the feed, so all sources are reviewed at this interval. */
const REVIEW_TICKS = 3_000 / FEED_TICK_MS

export interface FeedClientOptions {
  readonly node: NodeId
  readonly filters: LocalFilters
  /** The other nodes that may have a full replica. */
  readonly hostsOf: (log: LogId) => readonly NodeId[]
  /** Undefined if this node has no zone. */
  readonly zone?: FeedZone | undefined
}

export interface FeedZone {
  includes(node: NodeId): boolean
  /** The members that are down or behind. Undefined while unknown. */
  laggingOf(log: LogId, leader: NodeId): readonly NodeId[] | undefined
}

interface Followed {
  readonly remote: RemoteLog
  source: FeedConnection | undefined
  cursor: number
  /** The source will report the next growth without delay. */
  isNotified: boolean
  /** The source has a full replica that hears its leader. */
  isLive: boolean
  /** The tick until which no follower in this zone is preferred. */
  avoidsUntil: number
  /** Hosts tried since the log was last taken from its preferred source, and the tick of the last attempt or loss. */
  attempts: number
  changedAt: number
}

interface Waiter {
  readonly position: Position
  readonly since: number
  readonly done: () => void
}

export class FeedClient {
  readonly #client: Pick<RpcClient, 'duplex'>
  readonly #clock: Clock
  readonly #options: FeedClientOptions
  readonly #connections = new Map<NodeId, FeedConnection>()
  readonly #logs = new Map<LogId, Followed>()
  readonly #byCursor = new Map<number, Followed>()
  /** The logs that may not be taken from their preferred source. */
  readonly #unsettled = new Set<Followed>()
  /** In order of arrival. */
  readonly #waiters = new Map<LogId, Waiter[]>()
  #lastCursor = 0
  #ticks = 0
  #timer: Timer | undefined
  #isStopped = false

  constructor(client: Pick<RpcClient, 'duplex'>, clock: Clock, options: FeedClientOptions) {
    this.#client = client
    this.#clock = clock
    this.#options = options
    options.filters.watch((kind, filters) => {
      for (const connection of this.#connections.values()) connection.sendFilters(kind, filters)
    })
  }

  /** Starts to feed a log from its current end. */
  follow(remote: RemoteLog): void {
    if (this.#isStopped) return
    const followed: Followed = {
      remote,
      source: undefined,
      cursor: 0,
      isNotified: false,
      isLive: false,
      avoidsUntil: 0,
      attempts: 0,
      changedAt: this.#ticks,
    }
    this.#logs.set(remote.log, followed)
    this.#unsettled.add(followed)
    this.#chooseSource(followed)
    this.#timer ??= this.#clock.after(FEED_TICK_MS, this.#tick)
  }

  unfollow(log: LogId): void {
    const followed = this.#logs.get(log)
    if (followed === undefined) return
    this.#detach(followed)
    this.#logs.delete(log)
    this.#unsettled.delete(followed)
    this.releaseWaiters(log)
  }

  /** Closes the connections to nodes that have left the cluster. */
  setNodes(nodes: readonly NodeId[]): void {
    for (const [node, connection] of this.#connections) {
      if (nodes.includes(node)) continue
      connection.close()
      this.#connections.delete(node)
    }
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    this.setNodes([])
    for (const log of this.#logs.keys()) this.unfollow(log)
  }

  sourceOf(log: LogId): NodeId | undefined {
    return this.#logs.get(log)?.source?.node
  }

  /** The log's source, if it is in this zone and hears its leader. It has every record that the feed has reported. */
  nearSourceOf(log: LogId): NodeId | undefined {
    const followed = this.#logs.get(log)
    const node = followed?.isLive === true ? followed.source?.node : undefined
    return node !== undefined && this.#options.zone?.includes(node) === true ? node : undefined
  }

  /** Checks with the next tick whether each log still has its preferred source. */
  reviewSources(): void {
    for (const followed of this.#logs.values()) this.#unsettled.add(followed)
  }

  /** Asks for a log's leader now, instead of with the next heartbeat. */
  refresh(log: LogId): void {
    const followed = this.#logs.get(log)
    if (followed?.source !== undefined) followed.source.send({ kind: 'refresh', cursor: followed.cursor })
    else if (followed !== undefined) this.#chooseSource(followed)
  }

  /** Asks to be told of a log's next growth without delay, even if no record matches. */
  expectGrowth(log: LogId): void {
    const followed = this.#logs.get(log)
    if (followed === undefined || followed.isNotified) return
    followed.isNotified = true
    followed.source?.send({ kind: 'notify', cursor: followed.cursor, position: followed.remote.end })
  }

  /** Calls `done` when the feed has reached `position`, or on timeout. The callbacks of a log keep their order. */
  whenReached(log: LogId, position: Position, done: () => void): void {
    const waiters = this.#waiters.get(log)
    if (waiters !== undefined) waiters.push({ position, since: this.#ticks, done })
    else if ((this.#logs.get(log)?.remote.end ?? position) >= position) done()
    else this.#waiters.set(log, [{ position, since: this.#ticks, done }])
  }

  /** Calls the waiters of a log for positions up to `end`, and those that have timed out. */
  releaseWaiters(log: LogId, end = Number.POSITIVE_INFINITY): void {
    const waiters = this.#waiters.get(log)
    if (waiters === undefined) return
    const firstLeft = waiters.findIndex(({ position, since }) => position > end && this.#ticks - since <= WAIT_TICKS)
    if (firstLeft < 0) this.#waiters.delete(log)
    for (const { done } of firstLeft < 0 ? waiters : waiters.splice(0, firstLeft)) done()
  }

  /**
   * Waits until the feed has everything committed before the call, and resolves with the logs that timed out. Even for those, all
   * further records are matched against the filters registered before the call.
   */
  async catchUp(logs: readonly LogId[]): Promise<readonly LogId[]> {
    this.#options.filters.flush()
    const deadlineMs = this.#clock.monotonic() + CATCH_UP_TIMEOUT_MS
    const behind = new Set(logs)
    for (;;) {
      const pending = [...behind].flatMap((log) => this.#logs.get(log) ?? [])
      const bySource = [...groupBy(pending, ({ source }) => source)]
      await Promise.all(bySource.map(([source, followed]) => source && this.#awaitBarrier(source, followed, behind)))
      if (behind.size === 0) return []
      await sleep(this.#clock, RETRY_MS)
      if (pending.length === 0 || this.#clock.monotonic() >= deadlineMs) return [...behind]
    }
  }

  /** Removes the logs that have caught up from `behind`. */
  async #awaitBarrier(source: FeedConnection, logs: readonly Followed[], behind: Set<LogId>): Promise<void> {
    const ends = await source.barrier(logs.map(({ cursor }) => cursor))
    const reach = async ({ log }: RemoteLog, end: Position): Promise<void> => {
      await new Promise<void>((resolve) => this.whenReached(log, end, resolve))
    }
    const confirmed = logs.flatMap(({ remote }, at) => (ends[at] === undefined ? [] : [{ remote, end: ends[at] }]))
    await Promise.all(confirmed.filter(({ remote, end }) => remote.end < end).map(({ remote, end }) => reach(remote, end)))
    for (const { remote, end } of confirmed) if (remote.end >= end) behind.delete(remote.log)
  }

  readonly #owner: ConnectionOwner = {
    filters: () => this.#options.filters.all(),
    onEvent: (event) => {
      if (event.kind === 'records') this.#advance(event.advance, event.batch, event.writer)
      else if (event.kind === 'progress') for (const advance of event.advances) this.#advance(advance)
      else {
        const followed = this.#byCursor.get(event.cursor)
        if (followed === undefined) return
        this.#unsettled.add(followed)
        followed.isLive = event.kind === 'state' && event.state.leader !== NO_LEADER
        if (!followed.isLive && followed.source !== undefined && this.#options.zone?.includes(followed.source.node) === true)
          followed.avoidsUntil = this.#ticks + AVOID_TICKS
        if (event.kind === 'state') followed.remote.setState(event.state)
        else {
          if (followed.remote.leader === followed.source?.node) followed.remote.forgetLeader()
          this.#detach(followed)
        }
      }
    },
    onUp: () => {
      if (this.#options.zone !== undefined) this.reviewSources()
      for (const followed of this.#unsettled) if (followed.source === undefined) this.#chooseSource(followed)
    },
    onDown: (connection) => {
      for (const followed of this.#logs.values()) {
        if (followed.source !== connection) continue
        this.#detach(followed)
        this.#unsettled.add(followed)
        if (!this.#isStopped) this.#chooseSource(followed)
      }
    },
  }

  #advance(advance: CursorAdvance, batch?: RecordBatch, writer?: NodeId): void {
    const followed = this.#byCursor.get(advance.cursor)
    if (followed === undefined) return
    const { remote } = followed
    followed.isNotified = false
    remote.advance(advance, batch, writer)
    this.releaseWaiters(remote.log, remote.end)
  }

  readonly #tick = (): void => {
    this.#ticks++
    for (const connection of this.#connections.values()) connection.tick()
    for (const log of this.#waiters.keys()) this.releaseWaiters(log, this.#logs.get(log)?.remote.end)
    if (this.#options.zone !== undefined && this.#ticks % REVIEW_TICKS === 0) this.reviewSources()
    for (const followed of this.#unsettled) {
      const { remote, source, attempts, changedAt } = followed
      const waited = this.#ticks - changedAt
      if (source === undefined && waited > WAIT_TICKS) remote.forgetLeader()
      if (source?.node === (this.#nearFollower(followed)?.node ?? remote.leader)) {
        followed.attempts = 0
        this.#unsettled.delete(followed)
      } else if (waited >= Math.min(attempts, BACKOFF_TICKS_MAX)) this.#chooseSource(followed)
    }
    if (this.#logs.size === 0) this.setNodes([])
    this.#timer = this.#logs.size === 0 ? undefined : this.#clock.after(FEED_TICK_MS, this.#tick)
  }

  /**
   * A reachable follower in this zone that keeps up with a leader outside it. The present source comes first, then a voter, because a
   * learner may still be backfilling.
   */
  #nearFollower({ remote: { log, leader, voters }, source, avoidsUntil }: Followed): FeedConnection | undefined {
    const { zone, hostsOf } = this.#options
    if (zone === undefined || leader === NO_LEADER || zone.includes(leader) || this.#ticks < avoidsUntil) return undefined
    const lagging = zone.laggingOf(log, leader)
    if (lagging === undefined) return undefined
    const near = hostsOf(log).flatMap((host) => (zone.includes(host) && !lagging.includes(host) ? (this.#connect(host) ?? []) : []))
    return near.find((connection) => connection === source) ?? near.find(({ node }) => voters.includes(node)) ?? near[0]
  }

  /**
   * Moves a log to a follower in this zone, or else to its leader, if reachable. Otherwise it tries the hosts in turn, until one hears
   * from a leader.
   */
  #chooseSource(followed: Followed): void {
    const { remote, source } = followed
    const { node, hostsOf } = this.#options
    let next = this.#nearFollower(followed)
    if (next === undefined && remote.leader !== NO_LEADER && remote.leader !== node) next = this.#connect(remote.leader)
    if (next === undefined && (source === undefined || remote.leader === NO_LEADER)) {
      const reachable = hostsOf(remote.log).flatMap((host) => this.#connect(host) ?? [])
      if (reachable.length > 0) next = reachable[followed.attempts++ % reachable.length]
    }
    if (next === undefined || next === source) return
    this.#detach(followed)
    followed.source = next
    followed.cursor = ++this.#lastCursor
    this.#byCursor.set(followed.cursor, followed)
    next.send({ kind: 'follow', cursor: followed.cursor, log: remote.log, from: remote.end })
  }

  #detach(followed: Followed): void {
    followed.source?.send({ kind: 'unfollow', cursor: followed.cursor })
    followed.source = undefined
    followed.isLive = false
    followed.changedAt = this.#ticks
    this.#byCursor.delete(followed.cursor)
  }

  /** Returns the connection to a node if it is up, and otherwise tries to open it. */
  #connect(node: NodeId): FeedConnection | undefined {
    let connection = this.#connections.get(node)
    if (connection === undefined) {
      connection = new FeedConnection(this.#client, node, this.#owner)
      this.#connections.set(node, connection)
    }
    connection.connect()
    return connection.isUp ? connection : undefined
  }
}
