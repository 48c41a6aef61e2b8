// SPDX-License-Identifier: Apache-2.0
// Connects an engine to its cluster. Every node has a replica of each stored log. The local replica serves readers and subscribers;
// appends go to the leader.
import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { LogDirectory, LogReplication } from '#contract/client/cluster/log-catalogue'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { AppendOutcome, LogId, Position } from '#contract/client/engine-client'
import type { LogReplicaSet } from '#contract/client/partition-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { GroupMembers } from '#raft'
import { AppendLanes, NO_LEADER } from './append-lanes.ts'
import { LOG_SERVICE } from './append-stream.ts'
import { type BrokerIncarnations, encodeFences, FENCE_CALL, Fences } from './fences.ts'
import { Forwarding, type MemoryLogs } from './forwarding.ts'
import { createLogService, encodeLogPosition, fenceLocally, type LedLogs, RETAINED_CALL } from './log-service.ts'
import { type LogReads, type LogSearches, RemoteReads } from './remote-reads.ts'
import { type ReplicaGroup, Replicas } from './replicas.ts'

export interface EngineClusterOptions {
  readonly node: NodeId
  /** Increases with every start of this node. */
  readonly boot: number
  readonly incarnations: BrokerIncarnations
  readonly server: RpcServer
  readonly client: RpcClient
  /** The other nodes of the cluster, as of now. */
  readonly others: () => readonly NodeId[]
  /** Membership of the meta service. */
  readonly members: () => { readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] }
  /** The engines that may vote in a new log, and the other nodes that follow it. */
  readonly logHosts: () => GroupMembers
  /** The catalogue of logs other than the initial stripes. */
  readonly directory: LogDirectory
  /** The replication factor of each topic. */
  readonly replicas: { ofTopic(topic: string): number }
  /** Whether every member's version supports partitions and packed records. */
  readonly supportsPartitions: () => boolean
  /** Whether every member's version supports probes on forwarding streams. */
  readonly supportsForwardingProbes: () => boolean
}

/** The local logs, as exposed to other nodes. */
export interface LocalLogs extends LedLogs {
  readonly inMemory: MemoryLogs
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
/** Polling interval for membership changes. */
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
  readonly #lanes: AppendLanes
  readonly #logs: LocalLogs
  readonly forwarding: Forwarding
  /** Remote reads of records that the local replicas lack. */
  readonly reads: LogReads & LogSearches
  #timer: Timer | undefined
  /** Round-robin counter for placing new logs. */
  #placed = 0
  /** The barrier that calls of `subscribed` can still join. */
  #subscribing: { readonly logs: Set<LogId>; readonly done: Promise<void> } | undefined

  constructor({ clock, metrics }: Pick<Ports, 'clock' | 'metrics'>, options: EngineClusterOptions, logs: LocalLogs) {
    const { node, boot, incarnations, client, server } = options
    this.#clock = clock
    this.#options = options
    this.#logs = logs
    this.#replicas = new Replicas(clock)
    this.#catalogue = new Replicas(clock)
    this.#catalogue.add(CATALOGUE, { leader: NO_LEADER, readIndex: () => options.directory.upToDate() })
    this.#fences = new Fences({
      processBoot: boot,
      incarnations,
      members: () => [node, ...options.others()],
      send: async (leader, log, fences) => {
        if (leader === node) await fenceLocally(logs, log, fences)
        else await client.unary(leader, `${LOG_SERVICE}/${FENCE_CALL}`, encodeFences(log, fences), FENCE_MS_MAX)
      },
      onChange: () => this.#lanes.fenced(),
    })
    this.#lanes = new AppendLanes(client, clock, {
      node,
      fences: this.#fences,
      leaderOf: (log) => this.#replicas.leaderOf(log),
      replicaOf: (log) => must(logs.replicaOf(log), 'only logs with a replica here are appended to'),
      whenForwarded: (topics, done) => this.forwarding.whenForwarded(topics, done),
    })
    this.forwarding = new Forwarding({ clock, metrics }, client, logs.inMemory, options.supportsForwardingProbes)
    const storageNodes = (): readonly NodeId[] => options.others().filter((other) => !isBrokerNode(other))
    this.reads = new RemoteReads(client, clock, { leaderOf: (log) => this.#replicas.leaderOf(log), storageNodes })
    server.register(LOG_SERVICE, createLogService(logs, this.forwarding.serve))
  }

  get directory(): LogDirectory {
    return this.#options.directory
  }

  replicasOf(topic: string): number {
    return this.#options.replicas.ofTopic(topic)
  }

  add(log: LogId, group: ReplicaGroup): void {
    this.#replicas.add(log, group)
    this.#groups.set(log, group)
  }

  remove(log: LogId): void {
    this.#replicas.remove(log)
    this.#groups.delete(log)
    this.#lanes.remove(log)
    this.#fences.remove(log)
  }

  /**
   * Chooses the members of a new log, preferring reachable nodes as voters. The first voter campaigns first; it rotates, or with
   * `isLedHere` is this node if possible. Throws notReady without engines.
   */
  replicate(replicas: number, isLedHere = false): LogReplication {
    const { node, logHosts } = this.#options
    const { voters, learners } = logHosts()
    if (voters.length === 0) throw new PlatformError(ERROR_CODES.notReady, 'the cluster has no engine to store a new log yet')
    const ascending = [...voters].sort((a, b) => a - b)
    const reachable = ascending.filter((voter) => voter === node || this.forwarding.isResponsive(voter))
    const first = isLedHere && reachable.includes(node) ? reachable.indexOf(node) : this.#placed++ % Math.max(1, reachable.length)
    const ordered = [...reachable.slice(first), ...reachable.slice(0, first), ...ascending.filter((voter) => !reachable.includes(voter))]
    return { replicas, voters: ordered.slice(0, replicas), learners: [...ordered.slice(replicas), ...learners] }
  }

  /** Initial members of a log created on a standalone node. That node is the only voter; the others learn the membership from it. */
  inherited(): GroupMembers {
    const { node, members } = this.#options
    const { voters } = members()
    return { voters: voters.length === 1 && voters[0] === node ? voters : [], learners: [] }
  }

  has(log: LogId): boolean {
    return this.#replicas.has(log)
  }

  placeOf(log: LogId): LogReplicaSet {
    const group = must(this.#groups.get(log), 'only logs with replicas have a place in the cluster')
    return { leader: group.leader === NO_LEADER ? undefined : group.leader, replicas: group.status().conf.voters }
  }

  /** Throws notReady while a member runs a version that would crash on a packed record. */
  requirePartitions(): void {
    if (this.#options.supportsPartitions()) return
    throw new PlatformError(
      ERROR_CODES.notReady,
      'no partition can be created before all members of the cluster run a version that knows partitions; upgrade the nodes that are behind',
    )
  }

  /** Warns about leaderless logs. */
  warnings(): readonly string[] {
    const logs = this.#replicas.leaderless()
    const named = logs.slice(0, LEADERLESS_SHOWN).map((log) => `log ${log} has no leader: what is published there waits`)
    return logs.length > named.length ? [...named, `${logs.length - named.length} more logs have no leader`] : named
  }

  start(): void {
    this.#pollMembers()
  }

  /** Resolves when the local replicas have caught up, or on timeout. */
  async caughtUp(logs: readonly LogId[]): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + START_MS_MAX
    for (let behind = logs; behind.length > 0 && this.#clock.monotonic() < deadlineMs; ) behind = await this.#replicas.catchUp(behind)
  }

  stop(): void {
    this.#timer?.cancel()
    this.forwarding.stop()
    this.#lanes.stop()
  }

  /** Asks all nodes to forward messages that match the filter. Reference counted. */
  addInterest(filter: string): void {
    this.forwarding.add(filter)
  }

  removeInterest(filter: string): void {
    this.forwarding.drop(filter)
  }

  abandonAppends(): void {
    this.#lanes.abandon('busy')
  }

  append(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): void {
    this.#lanes.append(log, batch, done)
  }

  /** Resolves when the local replicas have everything committed before the call. Leaderless logs are skipped. */
  async catchUp(logs: readonly LogId[]): Promise<void> {
    await this.#replicas.catchUp(logs)
  }

  /**
   * Resolves when the catalogue and `logs` have everything committed before the call. Rejects with notReady if a leader is
   * unreachable.
   */
  async requireCaughtUp(logs: readonly LogId[]): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + CAUGHT_UP_MS_MAX
    const catchUpOrThrow = async (replicas: Replicas, requested: readonly LogId[], nameOf: (log: LogId) => string): Promise<void> => {
      for (let behind = await replicas.catchUp(requested); behind[0] !== undefined; behind = await replicas.catchUp(behind))
        if (this.#clock.monotonic() >= deadlineMs)
          throw new PlatformError(ERROR_CODES.notReady, `this node does not reach a leader of ${nameOf(behind[0])}; try again`)
    }
    await Promise.all([
      catchUpOrThrow(this.#catalogue, [CATALOGUE], () => 'the metadata'),
      catchUpOrThrow(this.#replicas, logs, (log) => `log ${log}`),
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
   * same tick share one barrier, because a session makes one call per filter.
   */
  subscribed(logs: readonly LogId[]): Promise<void> {
    if (this.#subscribing === undefined) {
      const all = new Set<LogId>()
      this.#subscribing = { logs: all, done: this.#settleSubscribing(all) }
    }
    for (const log of logs) this.#subscribing.logs.add(log)
    return this.#subscribing.done
  }

  async #settleSubscribing(logs: ReadonlySet<LogId>): Promise<void> {
    await undefined
    this.#subscribing = undefined
    await Promise.all([this.#replicas.catchUp([...logs]), this.forwarding.confirmed(), this.#catalogue.catchUp([CATALOGUE])])
  }

  /**
   * Waits until the current leader has stored retained messages up to `position`. Resolves with false on timeout; acknowledged
   * messages are in the metadata regardless.
   */
  async retainedUpTo(log: LogId, position: Position): Promise<boolean> {
    const deadlineMs = this.#clock.monotonic() + RETAINED_MS_MAX
    while (this.#replicas.has(log)) {
      const leader = this.#replicas.leaderOf(log)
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

  readonly #pollMembers = (): void => {
    this.forwarding.setNodes(this.#options.others())
    this.#timer = this.#clock.after(POLL_MS, this.#pollMembers)
  }
}
