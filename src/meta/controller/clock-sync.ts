// SPDX-License-Identifier: Apache-2.0
// Agrees on the cluster's wall time: every node reports its clock to the metadata leader, which replies with the median.
//
//   time := version-u8 milliseconds-u64      reply := time, or notReady while the leader has too few samples

import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import { FieldReader } from '../codec/field-reader.ts'
import { FieldWriter } from '../codec/field-writer.ts'
import { type ClusterClock, SKEW_MS_MAX } from './cluster-clock.ts'

const SERVICE = 'Time'
const METHOD = 'agree'
const VERSION = 1
const INTERVAL_MS = 2_000
const RPC_TIMEOUT_MS = 1_000
/** How long a starting node waits for the cluster time before it falls back to its own clock. */
const START_MS_MAX = 2_000
const START_INTERVAL_MS = 50
const SAMPLE_AGE_MS_MAX = 3 * INTERVAL_MS

export interface ClockSyncView {
  readonly self: NodeId
  /** The metadata leader; 0 if unknown. */
  leader(): NodeId
  others(): readonly NodeId[]
}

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
      const timeMs = this.#median()
      if (timeMs === undefined) throw new PlatformError(ERROR_CODES.notReady, 'too few nodes have reported their time; retry')
      return encode(timeMs)
    }
    rpc.server.register(SERVICE, { unary: new Map([[METHOD, agree]]), serverStream: new Map() })
  }

  /** Waits for the cluster time, because the node expires sessions by its clock as soon as it has started. */
  async start(): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + START_MS_MAX
    while (!(await this.#sync()) && this.#clock.monotonic() < deadlineMs && !this.#isStopped) await sleep(this.#clock, START_INTERVAL_MS)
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

  /** Returns false if no agreed time is available. */
  async #sync(): Promise<boolean> {
    const leader = this.#view.leader()
    if (leader === 0) return false
    const timeMs = leader === this.#view.self ? this.#median() : await this.#queryLeader(leader)
    if (timeMs === undefined) return false
    this.#clock.agree(timeMs)
    const isSkewed = this.#clock.errorMs !== 0
    if (isSkewed && !this.#wasSkewed) for (const warning of this.warnings()) this.#logger.log('warn', warning)
    this.#wasSkewed = isSkewed
    return true
  }

  async #queryLeader(leader: NodeId): Promise<number | undefined> {
    try {
      return decode(await this.#client.unary(leader, `${SERVICE}/${METHOD}`, encode(this.#clock.machineTime), RPC_TIMEOUT_MS))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return undefined
    }
  }

  #addSample(node: NodeId, timeMs: number): void {
    const nowMs = this.#clock.monotonic()
    if ([...this.#samples.values()].every(({ atMs }) => atMs < nowMs - SAMPLE_AGE_MS_MAX)) this.#samplingSinceMs = nowMs
    this.#samples.set(node, { offsetMs: timeMs - nowMs, atMs: nowMs })
  }

  /** The median time, once a majority has reported. An even count takes the earlier value, which expires nothing prematurely. */
  #median(): number | undefined {
    const others = this.#view.others()
    const sinceMs = this.#clock.monotonic() - SAMPLE_AGE_MS_MAX
    const known = others.flatMap((node) => this.#samples.get(node) ?? []).filter(({ atMs }) => atMs >= sinceMs)
    const ownMs = this.#clock.machineTime - this.#clock.monotonic()
    const differences = [0, ...known.map(({ offsetMs }) => offsetMs - ownMs)].sort((a, b) => a - b)
    if (differences.length * 2 <= others.length + 1) return undefined
    // A node with a wrong clock may be the first to report to a new leader. If the samples disagree, wait for the rest.
    const isEarly = known.length < others.length && this.#clock.monotonic() - this.#samplingSinceMs < SAMPLE_AGE_MS_MAX
    if (isEarly && (differences.at(-1) as number) - (differences[0] as number) > SKEW_MS_MAX) return undefined
    return this.#clock.machineTime + (differences[(differences.length - 1) >> 1] as number)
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
