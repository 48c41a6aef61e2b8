// SPDX-License-Identifier: Apache-2.0
// Connects an engine to its cluster. A host of a log serves its readers and subscribers from its replica. Any other node is a client,
// served by the feed and by remote reads. Appends go to the leader either way.

import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import type { Compatibility } from '#base/compatibility/compatibility'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { DiskPressure } from '#contract/client/cluster/disk-pressure'
import type { Founders, GroupRoutes, ReplicaStart } from '#contract/client/cluster/group-routes'
import type { LogDirectory, LogReplication, NewLog, Redundancy } from '#contract/client/cluster/log-catalogue'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { AppendOutcome, LogDescription, LogId, Position } from '#contract/client/engine-client'
import type { LogReplicaSet } from '#contract/client/partition-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import type { Fence } from '../log/append/append-number.ts'
import type { Stripe } from '../log/stripe.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import { tenantOf } from '../log/tenant-name.ts'
import { AppendLanes, NO_LEADER } from './append-lanes.ts'
import { LOG_SERVICE } from './append-stream.ts'
import { type BlockingVoters, blockingVoters } from './blocking-voters.ts'
import { FeedClient } from './feed/feed-client.ts'
import { FeedServer } from './feed/feed-server.ts'
import { FEED_STREAM } from './feed/feed-wire.ts'
import { type FeedListener, RemoteLog } from './feed/remote-log.ts'
import { type BrokerIncarnations, encodeFences, FENCE_CALL, Fences } from './fences.ts'
import { Forwarding, type MemoryLogs } from './forwarding.ts'
import { FORWARDING_STREAM } from './forwarding-source.ts'
import { LogCalls } from './log-calls.ts'
import { createLogService, encodeLogPosition, fenceLocally, type LedLogs, RETAINED_CALL } from './log-service.ts'
import { PageStreams } from './page-streams.ts'
import { type LogReads, type LogSearches, RemoteReads } from './remote-reads.ts'
import { RemoteSequences, serveSequences } from './remote-sequences.ts'
import { LAG_CALL, ReplicaLag } from './replica-lag.ts'
import { type ReplicaGroup, Replicas } from './replicas.ts'
import { UnavailableLogs } from './unavailable-logs.ts'

export interface EngineClusterOptions {
  readonly node: NodeId
  /** Increases with every start of this node. */
  readonly boot: number
  readonly incarnations: BrokerIncarnations
  /** Whether the node has begun to stop, so that a log without a quorum must not hold it up. */
  readonly isShuttingDown: () => boolean
  readonly compatibility: Pick<Compatibility, 'allows'>
  readonly server: RpcServer
  readonly client: RpcClient
  /** The other nodes of the cluster, as of now. */
  readonly others: () => readonly NodeId[]
  /** A meta-only node refuses every stream and call of the engine. */
  readonly isMetaOnly: (node: NodeId) => boolean
  /** Membership of the meta service. */
  readonly members: () => { readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] }
  /** Whether a node has reported a nearly full disk. */
  readonly isFull: (node: NodeId) => boolean
  /** As last reported. Undefined until every member's version reports it. */
  readonly diskPressureOf: (node: NodeId) => DiskPressure | undefined
  /** Whether a node with storage is in this node's zone. Undefined if this node has no zone. */
  readonly isInZone: ((node: NodeId) => boolean) | undefined
  /** The bytes per second at which this node may backfill now. */
  readonly backfillRate: () => number
  /** Chooses the founders of a new log. */
  readonly placeLog: (log: NewLog) => LogReplication
  /** The routes by log id, instead of Raft group id. */
  readonly routes: GroupRoutes
  /** The catalogue of logs other than the initial stripes. */
  readonly directory: LogDirectory
  /** The configured redundancy of each topic. */
  readonly replicas: {
    readonly defaultCount: number
    setTopics(topics: TopicResolver | undefined, tenant: TenantId): void
    ofTopic(topic: string, chosen: number | undefined, tenant: TenantId): Redundancy
    mayHaveOneCopy(tenant: TenantId, filter: string): boolean
    ofLog(log: Omit<LogDescription, 'id' | 'storage' | 'model'>, chosen?: number): Redundancy
  }
}

/** The local logs, as exposed to other nodes. */
export interface LocalLogs extends LedLogs {
  replicaOf(log: LogId): Stripe | undefined
  readonly inMemory: MemoryLogs
  readonly table: {
    readonly descriptions: readonly LogDescription[]
    describe(log: LogId): LogDescription | undefined
    remote(log: LogId): RemoteLog | undefined
    extent(log: LogId): { readonly end: Position }
    holdsQueues(log: LogId): boolean
    foundersOf(log: LogId): Founders | undefined
  }
  /** Receives the records of remote logs. */
  readonly listener: FeedListener
}

/** How long startup waits for replicas to catch up before it continues without the leaderless logs. */
const START_MS_MAX = 5_000
/** Limits the wait for a leader to store retained messages. Any still unstored have not been acknowledged. */
const RETAINED_MS_MAX = 10_000
const RETRY_MS = 50
/** Timeout of a fence request, which is then retried. */
const FENCE_MS_MAX = 2_000
/** How long a reader waits for a lagging replica before it is directed to another node. */
const REACH_MS_MAX = 5_000
/** How long a linearizable read waits for leaders. */
const CAUGHT_UP_MS_MAX = 3_000
/** Polling interval for membership changes and unavailable logs. */
const POLL_MS = 1_000

/** Leaderless logs listed individually in warnings. */
const LEADERLESS_SHOWN = 16

/** Placeholder log id of the catalogue. */
const CATALOGUE: LogId = 0

export class EngineCluster {
  readonly #clock: Clock
  readonly #options: EngineClusterOptions
  readonly #replicas: Replicas
  /** Treats the catalogue as a replica, to reuse the catch-up logic. */
  readonly #catalogue: Replicas
  readonly #groups = new Map<LogId, ReplicaGroup>()
  readonly #fences: Fences
  readonly #pages: PageStreams
  readonly #lanes: AppendLanes
  readonly #lag: ReplicaLag
  readonly #logs: LocalLogs
  /** The logs that have caught up at least once. */
  readonly #answered = new Set<LogId>()
  readonly forwarding: Forwarding
  readonly feed: FeedClient
  readonly feedServer: FeedServer
  readonly calls: LogCalls
  readonly unavailable: UnavailableLogs
  /** Remote reads of records that the local replicas lack. */
  readonly reads: LogReads & LogSearches
  #timer: Timer | undefined
  #isStopped = false
  /** The barrier that calls of `subscribed` can still join. */
  #subscribing: { readonly logs: Set<LogId>; readonly done: Promise<readonly LogId[]> } | undefined

  constructor(
    { clock, metrics, counterStart }: Pick<Ports, 'clock' | 'metrics' | 'counterStart'>,
    options: EngineClusterOptions,
    logs: LocalLogs,
  ) {
    const { node, incarnations, client, server, isInZone } = options
    this.#clock = clock
    this.#options = options
    this.#logs = logs
    this.#replicas = new Replicas(clock)
    this.#catalogue = new Replicas(clock)
    this.#catalogue.add(CATALOGUE, { leader: NO_LEADER, readIndex: () => options.directory.upToDate() })
    this.#fences = new Fences({
      incarnations,
      members: () => [node, ...options.others()],
      send: async (leader, log, fences) => {
        if (leader === node) await fenceLocally(logs, log, fences)
        else await client.unary(leader, `${LOG_SERVICE}/${FENCE_CALL}`, encodeFences(log, fences), FENCE_MS_MAX)
      },
      onChange: () => this.#lanes.fenced(),
    })
    const leaderOf = (log: LogId): NodeId => this.#leaderOf(log)
    const hostsOf = (log: LogId): readonly NodeId[] => this.hostsOf(log)
    this.unavailable = new UnavailableLogs({
      logs: () => logs.table.descriptions,
      hasLeader: (log) => leaderOf(log) !== NO_LEADER,
      hasOneCopy: (log) => options.routes.hasOneCopy(log),
      hostsOf: (log) => options.routes.hostsOf(log),
    })
    const isWanted = (log: LogId): boolean => !this.#isStopped && this.has(log) && !this.unavailable.has(log)
    this.#lanes = new AppendLanes(client, clock, {
      node,
      fences: this.#fences,
      leaderOf,
      onLeaderNeeded: (log) => this.feed.refresh(log),
      replicaOf: logs.replicaOf,
      isShuttingDown: () => this.isShuttingDown,
      whenForwarded: (topics, done, log) => this.forwarding.whenForwarded(tenantOf(logs.table.describe(log) ?? {}), topics, done),
    })
    this.forwarding = new Forwarding({ clock, metrics, counterStart }, client, logs.inMemory, (log) => this.#catchUpIfKnown(log))
    const peers = (): readonly NodeId[] => this.#peers().filter((peer) => !isBrokerNode(peer))
    this.#lag = new ReplicaLag(client, clock, { node, groups: this.#groups, peers, onChange: () => this.feed.reviewSources() })
    const zone = isInZone && { includes: isInZone, laggingOf: this.#lag.of.bind(this.#lag) }
    this.feed = new FeedClient(client, clock, { node, filters: this.forwarding.filters, hostsOf, zone })
    const nearHostOf = (log: LogId): NodeId | undefined => this.feed.nearSourceOf(log)
    this.#pages = new PageStreams(client, clock)
    this.calls = new LogCalls(this.#pages, clock, {
      node,
      leaderOf,
      hostsOf,
      nearHostOf,
      isWanted,
      isShuttingDown: () => this.isShuttingDown,
    })
    this.reads = new RemoteReads(this.calls, clock)
    const catchUp = (hosted: readonly LogId[]): Promise<readonly LogId[]> => this.#replicas.catchUp(hosted)
    this.feedServer = new FeedServer(clock, catchUp)
    const duplex = Object.entries({ [FORWARDING_STREAM]: this.forwarding.serve, [FEED_STREAM]: this.feedServer.serve })
    const unary = [...serveSequences(logs.replicaOf, catchUp), [LAG_CALL, this.#lag.serve] as const]
    server.register(LOG_SERVICE, createLogService(logs, { unary, duplex }))
  }

  get node(): NodeId {
    return this.#options.node
  }

  /** Against the fenced brokers, and this node's earlier incarnations. */
  get fences(): readonly Fence[] {
    return [...this.#fences.all, { node: this.node, boot: this.#fences.boot }]
  }

  get routes(): Pick<GroupRoutes, 'isPlaced' | 'watch'> {
    return this.#options.routes
  }

  get directory(): LogDirectory {
    return this.#options.directory
  }

  get defaultReplicas(): number {
    return this.#options.replicas.defaultCount
  }

  /** `chosen` overrides the configured replica count. */
  redundancyOf(tenant: TenantId, topic: string, chosen?: number): Redundancy {
    return this.#options.replicas.ofTopic(topic, chosen, tenant)
  }

  mayHaveOneCopy(tenant: TenantId, filter: string): boolean {
    return this.#options.replicas.mayHaveOneCopy(tenant, filter)
  }

  /** The client for the sequences in some remote logs. */
  sequencesIn(logs: () => readonly LogId[]): RemoteSequences {
    return new RemoteSequences(this.#options.client, this.#clock, {
      calls: this.calls,
      logs,
      sourceOf: (log) => this.feed.sourceOf(log),
      isUnavailable: (log) => this.unavailable.has(log),
    })
  }

  /** The other nodes that may have a full replica of a log. */
  hostsOf(log: LogId): readonly NodeId[] {
    const { node, routes, others } = this.#options
    const hosts = routes.isPlaced ? routes.hostsOf(log, this.#logs.table.foundersOf(log)) : others()
    return hosts.filter((host) => host !== node && !isBrokerNode(host))
  }

  /** Defined while this node must run a replica of the log. */
  replicaStartOf(log: LogId): ReplicaStart | undefined {
    const { node, routes, members } = this.#options
    const founders = this.#logs.table.foundersOf(log)
    const start = routes.replicaOf(log, founders)
    if (start === undefined || start.votesFrom !== undefined || founders?.voters.length !== 0) return start
    // The log was created on a standalone node. That node is its only voter; the others learn the membership from it.
    const { voters } = members()
    return voters.length === 1 && voters[0] === node ? { voters, learners: [] } : start
  }

  addReplica(log: LogId, group: ReplicaGroup): void {
    this.#replicas.add(log, group)
    this.#groups.set(log, group)
  }

  /** Lets other nodes take their feed from a replica whose stored state is loaded. */
  offerReplica(machine: StripeMachine): void {
    const { log } = machine
    const { table } = this.#logs
    this.feedServer.add({
      machine,
      group: this.#groupOf(log),
      tenant: tenantOf(table.describe(log) ?? {}),
      holdsQueues: table.holdsQueues(log),
    })
  }

  removeReplica(log: LogId): void {
    this.feedServer.remove(log)
    this.#replicas.remove(log)
    this.#groups.delete(log)
  }

  /** Resolves with whether the local replica has everything committed before the call. */
  async catchUpReplica(log: LogId): Promise<boolean> {
    return this.#groups.get(log)?.hearsLeader === true && (await this.#replicas.catchUp([log])).length === 0
  }

  /** Starts the feed of a log, at the end of the local replica that it replaces. */
  follow(log: LogId, replaced?: StripeMachine): RemoteLog {
    const state = replaced && { first: replaced.oldest, leader: this.#leaderOf(log), voters: this.placeOf(log).replicas }
    const remote = new RemoteLog(log, this.#logs.listener, replaced?.end, state, replaced?.stableEnd)
    this.feed.follow(remote)
    return remote
  }

  /** Makes a remote log report its next growth without delay. */
  expectGrowth(log: LogId): void {
    this.feed.expectGrowth(log)
  }

  /** Forgets a removed log. */
  remove(log: LogId): void {
    this.feed.unfollow(log)
    this.#lanes.remove(log)
    this.#fences.remove(log)
    this.#answered.delete(log)
  }

  /**
   * Chooses the members of a new log, preferring reachable nodes as voters. The first voter campaigns first; it rotates, or with
   * `isLedHere` is this node if possible. Throws notReady without engines.
   */
  replicate({ replicas, copies }: Redundancy, isLedHere = false): LogReplication {
    const { node, placeLog } = this.#options
    const isReachable = (engine: number): boolean => engine === node || this.forwarding.isResponsive(engine)
    return placeLog({ replicas, ...(copies && { copies }), leader: isLedHere ? node : undefined, isReachable })
  }

  /** Whether the log is replicated, here or elsewhere. */
  has(log: LogId): boolean {
    return this.#replicas.has(log) || this.#isRemote(log)
  }

  placeOf(log: LogId): LogReplicaSet {
    const leader = this.#leaderOf(log)
    const replicas = this.#logs.table.remote(log)?.voters ?? this.#groupOf(log).status().conf.voters
    const lagging = this.#lag.of(log, leader) ?? []
    return { leader: leader === NO_LEADER ? undefined : leader, replicas, ...(lagging.length > 0 && { lagging }) }
  }

  /** The voters of a local replica's group that block new queue messages. */
  blockingVotersOf(log: LogId): BlockingVoters {
    const { node, isFull, diskPressureOf } = this.#options
    const voters = this.#groupOf(log)
      .status()
      .conf.voters.map((id) => ({
        id,
        isUp: id === node || this.forwarding.isResponsive(id),
        isFull: isFull(id),
        isOverBudget: diskPressureOf(id)?.blocksQueues === true,
      }))
    return blockingVoters(node, voters)
  }

  /** The other nodes that refuse topics. */
  refusingPeers(): readonly { readonly refused: DiskPressure['refused']; readonly isUp: boolean }[] {
    return this.#options.others().flatMap((node) => {
      const { refused = [] } = this.#options.diskPressureOf(node) ?? {}
      return refused.length === 0 ? [] : { refused, isUp: this.forwarding.isResponsive(node) }
    })
  }

  /** Asked by a replica that is short of space itself. */
  isQuorumShortOfSpace(log: LogId): boolean {
    const { node, diskPressureOf } = this.#options
    const voters = this.#groups.get(log)?.status().conf.voters ?? []
    return 2 * voters.filter((voter) => voter === node || diskPressureOf(voter)?.isShort !== false).length > voters.length
  }

  /** Whether every member's version can hold back messages at the queues' disk budget. */
  get supportsQueueBudget(): boolean {
    return this.#options.diskPressureOf(this.#options.node) !== undefined
  }

  /** Whether the local replica leads, and another one is down or far behind. */
  hasLaggingPeer(log: LogId): boolean {
    return (this.#groups.get(log)?.status().absent?.length ?? 0) > 0
  }

  #isRemote(log: LogId): boolean {
    return this.#logs.table.remote(log) !== undefined
  }

  #groupOf(log: LogId): ReplicaGroup {
    return must(this.#groups.get(log), 'the log has a replica on this node')
  }

  #leaderOf(log: LogId): NodeId {
    return this.#logs.table.remote(log)?.leader ?? this.#replicas.leaderOf(log)
  }

  /** Warns about leaderless logs. */
  warnings(): readonly string[] {
    const logs = this.#logs.table.descriptions.map(({ id }) => id).filter((log) => this.has(log) && this.#leaderOf(log) === NO_LEADER)
    const named = logs.slice(0, LEADERLESS_SHOWN).map((log) => `log ${log} has no leader: what is published there waits`)
    return logs.length > named.length ? [...named, `${logs.length - named.length} more logs have no leader`] : named
  }

  start(): void {
    if (this.#options.isInZone !== undefined) this.#lag.start()
    this.#poll()
  }

  /** Resolves when the available logs have caught up, or on timeout. */
  async caughtUp(logs: readonly LogId[]): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + START_MS_MAX
    for (let behind = logs; behind.length > 0 && this.#clock.monotonic() < deadlineMs; )
      behind = await this.#catchUp(this.#available(behind))
  }

  get isShuttingDown(): boolean {
    return this.#options.isShuttingDown()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#isStopped = true
    this.#lag.stop()
    this.forwarding.stop()
    this.feedServer.stop()
    this.feed.stop()
    this.#lanes.stop()
    this.#pages.stop()
  }

  abandonAppends(isAffected: (log: LogId) => boolean): void {
    this.#lanes.abandon('busy', isAffected)
  }

  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    this.#lanes.append(log, batch, done)
  }

  /** Completes once the feed has passed the batch, so that the publisher finds its records in `extent` and `read`. */
  appendRemotely(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    this.#lanes.append(log, batch, (outcome) => {
      if (outcome.kind === 'appended') return this.feed.whenReached(log, outcome.basePosition + 1, () => done(outcome))
      // A failure must be reported before the publisher appends more, and after the earlier outcomes.
      this.feed.releaseWaiters(log)
      done(outcome)
    })
  }

  /** Waits until this node has everything committed to the available logs before the call. Resolves with those that timed out. */
  async catchUp(logs: readonly LogId[]): Promise<readonly LogId[]> {
    return await this.#catchUp(this.#available(logs))
  }

  /** Resolves when the nodes with subscribers of the topic have delivered what was appended to the log, or on timeout. */
  async whenDelivered(tenant: TenantId, topic: string, log: LogId): Promise<void> {
    if (this.#logs.table.describe(log)?.storage === 'memory')
      return await new Promise((done) => this.forwarding.whenForwarded(tenant, [topic], done))
    const asksPeers = this.#options.compatibility.allows('willBarrier')
    await Promise.all([this.#catchUpIfKnown(log), asksPeers && this.forwarding.whenDelivered(tenant, topic, log)])
  }

  async #catchUpIfKnown(log: LogId): Promise<void> {
    if (this.has(log)) await this.catchUp([log]).catch(ignoreFailure)
  }

  /** Like `catchUp`, but also resolves with the unavailable logs, for which it does not wait. */
  async findSilent(logs: readonly LogId[]): Promise<readonly LogId[]> {
    return [...logs.filter((log) => this.unavailable.has(log)), ...(await this.catchUp(logs))]
  }

  /** Whether a silent log looks empty only because this node has heard nothing of it. */
  isUnknown(log: LogId): boolean {
    return this.#logs.table.extent(log).end === 0 && !this.#answered.has(log)
  }

  /** Resolves with false on timeout. */
  async catchUpCatalogue(): Promise<boolean> {
    return (await this.#catalogue.catchUp([CATALOGUE])).length === 0
  }

  #available(logs: readonly LogId[]): readonly LogId[] {
    return logs.filter((log) => !this.unavailable.has(log))
  }

  /** Resolves with the logs that timed out. */
  async #catchUp(logs: readonly LogId[]): Promise<readonly LogId[]> {
    const behind = new Set(await this.#catchUpReplicasAndFeed(logs))
    for (const log of logs) if (!behind.has(log) && this.has(log)) this.#answered.add(log)
    return [...behind]
  }

  async #catchUpReplicasAndFeed(logs: readonly LogId[]): Promise<readonly LogId[]> {
    const remote = logs.filter((log) => this.#isRemote(log))
    if (remote.length === 0) return await this.#replicas.catchUp(logs)
    const hosted = logs.filter((log) => !this.#isRemote(log))
    const [hostedBehind, remoteBehind] = await Promise.all([this.#replicas.catchUp(hosted), this.feed.catchUp(remote)])
    // A replica may have taken over from the feed meanwhile.
    const takenOverBehind = this.#replicas.catchUp(remoteBehind.filter((log) => !this.#isRemote(log)))
    return [...remoteBehind.filter((log) => this.#isRemote(log)), ...hostedBehind, ...(await takenOverBehind)]
  }

  /**
   * Resolves when the catalogue and `logs` have everything committed before the call. Rejects with notReady if a leader is
   * unreachable.
   */
  async requireCaughtUp(logs: readonly LogId[]): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + CAUGHT_UP_MS_MAX
    const catchUpOrThrow = async (
      replicas: Pick<Replicas, 'catchUp'>,
      requested: readonly LogId[],
      nameOf: (log: LogId) => string,
    ): Promise<void> => {
      for (let behind = await replicas.catchUp(requested); behind[0] !== undefined; behind = await replicas.catchUp(behind))
        if (this.#clock.monotonic() >= deadlineMs)
          throw new PlatformError(ERROR_CODES.notReady, `this node does not reach a leader of ${nameOf(behind[0])}; try again`)
    }
    await Promise.all([
      catchUpOrThrow(this.#catalogue, [CATALOGUE], () => 'the metadata'),
      catchUpOrThrow({ catchUp: (behind) => this.#catchUp(behind) }, logs, (log) => `log ${log}`),
    ])
  }

  /**
   * Resolves when the local replica has reached `position`, or no such record exists. Rejects with notReady if it cannot catch up: the
   * client may have seen the record on another node, so it must not be reported as lost.
   */
  async reach(log: LogId, end: () => Position, position: Position): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + REACH_MS_MAX
    while (end() <= position && this.#replicas.has(log)) {
      if ((await this.#replicas.catchUp([log])).length === 0) return
      if (this.#clock.monotonic() >= deadlineMs)
        throw new PlatformError(
          ERROR_CODES.notReady,
          `this node lacks messages of log ${log}, and does not reach its leader; try another node`,
        )
    }
  }

  /**
   * The subscription barrier: waits until `logs` and the catalogue have caught up and peers know this node's filters. Calls in the
   * same event-loop turn share one barrier. Resolves with the silent logs of all those calls.
   */
  subscribed(logs: readonly LogId[]): Promise<readonly LogId[]> {
    if (this.#subscribing === undefined) {
      const all = new Set<LogId>()
      this.#subscribing = { logs: all, done: this.#settleSubscribing(all) }
    }
    for (const log of logs) this.#subscribing.logs.add(log)
    return this.#subscribing.done
  }

  async #settleSubscribing(logs: ReadonlySet<LogId>): Promise<readonly LogId[]> {
    await new Promise<void>((resolve) => this.#clock.endOfTurn(resolve))
    this.#subscribing = undefined
    const [silent] = await Promise.all([this.findSilent([...logs]), this.forwarding.confirmed(), this.catchUpCatalogue()])
    return silent
  }

  /**
   * Waits until the current leader has stored retained messages up to `position`. Resolves with false on timeout; acknowledged
   * messages are in the metadata regardless.
   */
  async retainedUpTo(log: LogId, position: Position): Promise<boolean> {
    const deadlineMs = this.#clock.monotonic() + RETAINED_MS_MAX
    while (this.has(log) && !this.unavailable.has(log)) {
      const leader = this.#leaderOf(log)
      try {
        if (leader === this.#options.node) await this.#logs.retainedUpTo(log, position)
        else if (leader !== NO_LEADER)
          await this.#options.client.unary(leader, `${LOG_SERVICE}/${RETAINED_CALL}`, encodeLogPosition(log, position), RETAINED_MS_MAX)
        if (leader !== NO_LEADER) return true
      } catch (error) {
        // Retry if a remote leader is stopping, because another will take over.
        if (!isPlatformError(error) || (error.code === ERROR_CODES.stopping && leader === this.#options.node)) throw error
      }
      if (this.#clock.monotonic() >= deadlineMs) break
      await sleep(this.#clock, RETRY_MS)
    }
    return false
  }

  #peers(): readonly NodeId[] {
    const { others, isMetaOnly } = this.#options
    return others().filter((node) => !isMetaOnly(node))
  }

  readonly #poll = (): void => {
    this.forwarding.setNodes(this.#peers())
    this.feed.setNodes(this.#options.others())
    this.unavailable.poll()
    this.#timer = this.#clock.after(POLL_MS, this.#poll)
  }
}
