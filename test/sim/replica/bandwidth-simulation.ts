// SPDX-License-Identifier: Apache-2.0
// An engine behind a slow line. It returns from an outage and must catch up under load, while it is unready and leads nothing. Then the
// load exceeds the line, under faults. Once both end, every backlog must drain in a time proportional to what was written.
import type { GroupStatus } from '#raft'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { ClusterFaults } from '../cluster/cluster-faults.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import type { LogCollector } from '../port/logger.ts'
import type { SimRandom } from '../world/random.ts'
import { SimFailure, World } from '../world/world.ts'
import { drawReplicaCluster, ReplicaCluster } from './replica-cluster.ts'

const KIB = 1024
const LINE_RATES = [96 * KIB, 128 * KIB, 192 * KIB]
const STRIPE_RECORD_BYTES = 32 * KIB
/** The mean over all logs. */
const RECORD_BYTES = 11 * KIB
/** Loads are multiples of the line's rate. */
const OUTAGE = { load: 6, durationMs: 4_000 }
const STEADY_LOAD = 0.3
const OVERLOAD = { loads: [2, 4], durationMs: 6_000 }
/** A backlog may take this multiple of the time that the line needs for everything written, plus the time for restarts and elections. */
const DRAIN = { factor: 2, extraMs: 30_000 }
/** A node that lacks entries this old is far behind by any measure. */
const FAR_BEHIND_MS = 15_000
const POLL_MS = 250
/** The line is the only bottleneck, and a snapshot takes several times as long as the write-ahead log lasts. */
const HOST = {
  segmentBytes: 32 * KIB,
  walBytesMax: 128 * KIB,
  messageBytesMax: 32 * KIB,
  inflightMessagesMax: 64,
  inflightBytesMax: 128 * KIB,
  trailingBytes: 32 * KIB,
  uncommittedBytesMax: 1024 * KIB,
  writeBytesMax: 1024 * KIB,
}
const MACHINE = { kv: { delayMs: 0.1, syncDelayMs: 2 }, disk: { delayMs: 0.1, syncDelayMs: 2 } }

class ReadinessViolation extends SimFailure {
  readonly checker = 'readiness'
}

export class BandwidthSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: BrokerConfiguration
  readonly #cluster: ReplicaCluster
  readonly #random: SimRandom
  readonly #bytesPerSecond: number
  /** How long the line needs for everything written so far. */
  #writtenMs = 0

  constructor({ seed, recording = false }: { readonly seed: number; readonly recording?: boolean }) {
    this.world = new World({ seed, recording })
    this.#random = this.world.random.stream('bandwidth')
    this.#bytesPerSecond = this.#random.pick(LINE_RATES)
    const drawn = drawReplicaCluster(this.world.random.stream('bandwidth configuration'), 3)
    const peers = { ...drawn.peers, framesMax: 4_096, snapshot: { ...drawn.peers.snapshot, chunkMs: 1 } }
    this.configuration = { ...drawn, host: { ...drawn.host, ...HOST }, machine: MACHINE, peers }
    this.#cluster = new ReplicaCluster(this.world, this.configuration, STRIPE_RECORD_BYTES)
    this.log = this.#cluster.log
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const cluster = this.#cluster
    await cluster.start()
    await cluster.run.until('all groups have their voters', () => this.#allGroups().every(({ conf }) => conf.voters.length === 3))
    const node = this.#random.pick(cluster.nodes.withRole('engine'))
    cluster.nodes.peers.bandwidth.limit(node.id, this.#bytesPerSecond)
    await this.#returnUnderLoad(node)
    await this.#overload()
    await cluster.produceToAll(cluster.serving())
    await cluster.verify()
    return cluster.probe.counts()
  }

  async #returnUnderLoad(node: BrokerNode): Promise<void> {
    const cluster = this.#cluster
    cluster.nodes.freeze([node])
    await cluster.produceToAll(cluster.serving())
    await this.#write(OUTAGE.load, OUTAGE.durationMs)
    const missed = this.#commits()
    const returnedMs = this.world.nowMs
    cluster.nodes.thaw()
    this.#startLoad(STEADY_LOAD)
    await this.#drain(`node ${node.id} catches up under load`, 1 - STEADY_LOAD, () => {
      if (node.serving && this.world.nowMs - returnedMs > FAR_BEHIND_MS) this.#checkStandsBack(node, missed)
      return backlogsOf(node, this.#commits())
    })
    cluster.stopTraffic()
    this.#writtenMs += STEADY_LOAD * (this.world.nowMs - returnedMs)
  }

  #checkStandsBack(node: BrokerNode, missed: ReadonlyMap<number, number>): void {
    const groups = groupsOf(node)
    const behind = groups.find(({ id, leader, commit }) => leader !== 0 && commit < (missed.get(id) ?? 0))
    if (behind === undefined) return
    this.#cluster.probe.reached('bandwidth.far-behind')
    const led = groups.find(({ role }) => role === 'leader')
    if (node.unready.length === 0 || led !== undefined)
      throw new ReadinessViolation(`node ${node.id} is far behind in group ${behind.id}, but ${led ? `leads group ${led.id}` : 'is ready'}`)
    // An operator's request must not get it a group either.
    this.#cluster.nodes.transfer(this.#random.pick(groups).id, node).catch(() => {})
  }

  async #overload(): Promise<void> {
    const cluster = this.#cluster
    const { nodes } = cluster
    nodes.disturb()
    const faults = new ClusterFaults(nodes, this.world.random.stream('faults'), this.configuration.faults)
    await this.#write(this.#random.pick(OVERLOAD.loads), OVERLOAD.durationMs)
    faults.stop()
    nodes.heal()
    await this.#drain('all backlogs drain', 1, () => {
      const commits = this.#commits()
      return [
        ...cluster.pendingCalls,
        ...nodes.nodes().flatMap((node) => backlogsOf(node, commits)),
        ...nodes.nodes().flatMap(({ id }) => (nodes.peers.bandwidth.backlogMs(id) > POLL_MS ? `the line to node ${id} is busy` : [])),
      ]
    })
  }

  #startLoad(load: number): void {
    this.#cluster.startTraffic(this.#random, (1000 * RECORD_BYTES) / (load * this.#bytesPerSecond))
  }

  async #write(load: number, durationMs: number): Promise<void> {
    this.#startLoad(load)
    await this.world.runFor(durationMs)
    this.#cluster.stopTraffic()
    this.#writtenMs += load * durationMs
  }

  /** `spare` is the part of the line that new writes leave free. */
  async #drain(what: string, spare: number, backlogs: () => readonly string[]): Promise<void> {
    const limitMs = Math.ceil((DRAIN.factor * this.#writtenMs) / spare) + DRAIN.extraMs
    if (await this.world.reaches(limitMs, POLL_MS, () => backlogs().length === 0)) return
    throw new LivenessBroken([`not within ${limitMs} ms: ${what}`, ...backlogs(), this.#cluster.nodes.describe()].join('\n  '))
  }

  #allGroups(): readonly GroupStatus[] {
    return this.#cluster.nodes.nodes().flatMap(groupsOf)
  }

  /** The highest commit index of each group. */
  #commits(): ReadonlyMap<number, number> {
    const commits = new Map<number, number>()
    for (const { id, commit } of this.#allGroups()) commits.set(id, Math.max(commit, commits.get(id) ?? 0))
    return commits
  }
}

const groupsOf = ({ program }: BrokerNode): readonly GroupStatus[] =>
  Array.from(program?.host.replicas.values() ?? [], (group) => group.status())

function backlogsOf(node: BrokerNode, commits: ReadonlyMap<number, number>): readonly string[] {
  const behind = groupsOf(node).filter(({ id, applied }) => applied < (commits.get(id) ?? 0))
  const problems = [...(node.serving ? node.unready : ['it does not serve']), ...behind.map(({ id }) => `it lacks entries of group ${id}`)]
  return problems.map((problem) => `node ${node.id}: ${problem}`)
}
