// SPDX-License-Identifier: Apache-2.0
// Agrees on the cluster's wall time: every node reports its clock to the metadata leader, which replies with the time
// that a majority of the machines supports.
//
//   time := version-u8 milliseconds-u64      reply := time; notReady while too few voters have reported; conflict in a tie

import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import { FieldReader } from '../../codec/field-reader.ts'
import { FieldWriter } from '../../codec/field-writer.ts'
import { countVotes, type Voter } from './clock-vote.ts'
import { type ClusterClock, SKEW_MS_MAX } from './cluster-clock.ts'
import { STEP_MS_MAX } from './trusted-time.ts'

const SERVICE = 'Time'
const METHOD = 'agree'
const VERSION = 1
const INTERVAL_MS = 2_000
const RPC_TIMEOUT_MS = 1_000
/** How long a starting node waits for the cluster time. Without it, expiry continues from the checkpoint. */
const START_MS_MAX = 2_000
const START_INTERVAL_MS = 50
const SAMPLE_AGE_MS_MAX = 3 * INTERVAL_MS
/** In a tie one of the clocks is wrong, so a starting node waits until the leader has given up on the missing voters. */
const TIED_START_MS_MAX = SAMPLE_AGE_MS_MAX + START_MS_MAX

export interface ClockSyncView {
  readonly self: NodeId
  /** The metadata leader; 0 if unknown. */
  leader(): NodeId
  others(): readonly NodeId[]
  machineOf(node: NodeId): string
  /** Whether this node started without data. */
  isNewCluster(): boolean
}

/** The agreed time, or why there is none. */
type Verdict = number | 'unknown' | 'tied'

interface Sample {
  /** The reported time minus the local monotonic time, which stays valid if the local wall clock is stepped. */
  readonly offsetMs: number
  readonly atMs: number
}

export class ClockSync implements Component {
  readonly name = 'time'
  readonly #clock: ClusterClock
  readonly #logger: Logger
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #view: ClockSyncView
  /** The latest sample from each node. Collected by the leader. */
  readonly #samples = new Map<NodeId, Sample>()
  /** Start of the current uninterrupted run of samples. */
  #samplingSinceMs = 0
  #timer: Timer | undefined
  #isStopped = false
  #wasSkewed = false

  constructor(
    clock: ClusterClock,
    logger: Logger,
    rpc: { readonly server: RpcServer; readonly client: Pick<RpcClient, 'unary'> },
    view: ClockSyncView,
  ) {
    this.#clock = clock
    this.#logger = logger.scope('time')
    this.#client = rpc.client
    this.#view = view
    const agree = async (request: Buffer, { nodeId }: { readonly nodeId: NodeId }): Promise<Buffer> => {
      this.#addSample(nodeId, decode(request))
      const verdict = this.#clock.isRestored ? this.#decide() : 'unknown'
      if (verdict === 'unknown') throw new PlatformError(ERROR_CODES.notReady, 'too few nodes have reported their time; retry')
      if (verdict === 'tied') throw new PlatformError(ERROR_CODES.conflict, 'the clocks of the nodes disagree; retry')
      return encode(verdict)
    }
    rpc.server.register(SERVICE, { unary: new Map([[METHOD, agree]]), serverStream: new Map() })
  }

  /** Waits for the cluster time, because the node stamps data as soon as it has started. */
  async start(): Promise<void> {
    const startedMs = this.#clock.monotonic()
    const mayWait = (verdict: Verdict): boolean =>
      typeof verdict !== 'number' && this.#clock.monotonic() - startedMs < (verdict === 'tied' ? TIED_START_MS_MAX : START_MS_MAX)
    while (mayWait(await this.#sync()) && !this.#isStopped) await sleep(this.#clock, START_INTERVAL_MS)
    this.#scheduleSync()
  }

  interrupt(): void {
    this.#isStopped = true
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  warnings(): readonly string[] {
    const { errorMs } = this.#clock
    return errorMs === 0 ? [] : [`the clock of this machine is ${describe(errorMs)} the other nodes, whose time is used; set it`]
  }

  #scheduleSync(): void {
    if (this.#isStopped) return
    this.#timer = this.#clock.after(INTERVAL_MS, () => void this.#sync().then(() => this.#scheduleSync()))
  }

  async #sync(): Promise<Verdict> {
    const leader = this.#view.leader()
    if (leader === 0) return 'unknown'
    const verdict = leader === this.#view.self ? this.#decide() : await this.#queryLeader(leader)
    if (typeof verdict !== 'number') return verdict
    this.#clock.agree(verdict)
    const isSkewed = this.#clock.errorMs !== 0
    if (isSkewed && !this.#wasSkewed) for (const warning of this.warnings()) this.#logger.log('warn', warning)
    this.#wasSkewed = isSkewed
    return verdict
  }

  async #queryLeader(leader: NodeId): Promise<Verdict> {
    try {
      return decode(await this.#client.unary(leader, `${SERVICE}/${METHOD}`, encode(this.#clock.machineTime), RPC_TIMEOUT_MS))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return error.code === ERROR_CODES.conflict ? 'tied' : 'unknown'
    }
  }

  #addSample(node: NodeId, timeMs: number): void {
    const nowMs = this.#clock.monotonic()
    if ([...this.#samples.values()].every(({ atMs }) => atMs < nowMs - SAMPLE_AGE_MS_MAX)) this.#samplingSinceMs = nowMs
    this.#samples.set(node, { offsetMs: timeMs - nowMs, atMs: nowMs })
  }

  /** The leader's verdict. An agreed time moves only as far as a majority of the machines has moved, so a tie changes nothing. */
  #decide(): Verdict {
    const { agreedTime } = this.#clock
    const voters = this.#voters()
    if (agreedTime === undefined) return this.#decideFirst(voters)
    const range = countVotes(voters, false)
    return range === undefined ? agreedTime : Math.min(Math.max(agreedTime, range.earliestMs), range.latestMs)
  }

  /** Decides without a previous time, after a start. A tie goes to the earlier clock, unless that predates the stored data. */
  #decideFirst(voters: readonly Voter[]): Verdict {
    const hasWaited = this.#samples.size > 0 && this.#clock.monotonic() - this.#samplingSinceMs >= SAMPLE_AGE_MS_MAX
    const range = countVotes(voters, hasWaited)
    if (range === undefined) return 'unknown'
    const { earliestMs, latestMs } = range
    if (latestMs - earliestMs <= SKEW_MS_MAX) return earliestMs
    if (!hasWaited && voters.some(({ timeMs }) => timeMs === undefined)) return 'tied'
    // A new cluster has nothing that the later clock could expire, whereas the earlier one would make new data look old.
    const reachedMs = this.#clock.checkpoint?.timeMs ?? (this.#view.isNewCluster() ? latestMs : earliestMs)
    return earliestMs >= reachedMs - STEP_MS_MAX ? earliestMs : latestMs
  }

  /** Brokers and workers hold no data, and have no vote. */
  #voters(): readonly Voter[] {
    const { self } = this.#view
    const nowMs = this.#clock.monotonic()
    for (const [node, { atMs }] of this.#samples) if (atMs < nowMs - SAMPLE_AGE_MS_MAX) this.#samples.delete(node)
    const timeOf = (node: NodeId): number | undefined => {
      const sample = this.#samples.get(node)
      return node === self ? this.#clock.machineTime : sample && sample.offsetMs + nowMs
    }
    const voters = [self, ...this.#view.others()].filter((node) => !isBrokerNode(node))
    return voters.map((node) => ({ machine: this.#view.machineOf(node), timeMs: timeOf(node) }))
  }
}

const encode = (timeMs: number): Buffer => new FieldWriter(VERSION).uint64(Math.max(0, Math.floor(timeMs))).take()

function decode(bytes: Buffer): number {
  const reader = new FieldReader(bytes, VERSION, 'a time of day')
  const timeMs = reader.uint64()
  reader.end()
  return timeMs
}

const describe = (errorMs: number): string => `${Math.round(Math.abs(errorMs) / 1000)} s ${errorMs > 0 ? 'ahead of' : 'behind'}`
