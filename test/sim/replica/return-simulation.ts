// SPDX-License-Identifier: Apache-2.0
// Replicas of stripes, partitions, a queue log and meta groups leave their nodes and return, because an operator drains nodes and takes
// them back. Nodes die at each step of that, disks stall and snapshots are slow, so that background work outlasts its replica.
import type { BrokerNode, ClusterCommand } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { LivenessBroken } from '../cluster/liveness.ts'
import { calm } from '../cluster/network/conditions.ts'
import type { LogCollector } from '../port/logger.ts'
import { drawStall } from '../port/stall.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'
import { LeftoverChecker } from './leftover-checker.ts'
import { drawReplicaCluster, ReplicaCluster } from './replica-cluster.ts'

const DURATION_MS = 20_000
/** Long enough for logs to be compacted. */
const WARM_UP_MS = 5_000
const ABANDONED_MOVE_MS = 10_000
/** Long enough for a drained node to delete its last replicas. */
const RELEASE_MS = 3_000
const ORDER_ATTEMPTS = 5
const TRAFFIC_MS = 200
const STALL_MS = { every: 5_000, longest: 15_000 }
/** A slow transfer takes longer than a replica stays. */
const SNAPSHOT_CHUNK_MS = { quick: 20, slow: 6_000 }
/** The probes of the steps have this prefix. */
const STEP = 'replica.'
/** A run kills at each step at most once, and does so with this probability whenever the step is reached. */
const KILL_RATIO = 0.15

export class ReturnSimulation {
  readonly world: World
  readonly log: LogCollector
  readonly configuration: BrokerConfiguration
  readonly #cluster: ReplicaCluster
  readonly #random: SimRandom
  readonly #fatalSteps = new Set<string>()
  #isKilling = false

  constructor({ seed, recording = false }: { readonly seed: number; readonly recording?: boolean }) {
    this.world = new World({ seed, recording })
    this.#random = this.world.random.stream('returns')
    const drawn = drawReplicaCluster(this.world.random.stream('return configuration'), this.#random.pick([4, 4, 5]))
    this.configuration = { ...drawn, moves: true, faults: {} }
    this.#cluster = new ReplicaCluster(this.world, this.configuration)
    this.log = this.#cluster.log
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const cluster = this.#cluster
    const { nodes, probe, run } = cluster
    const leftovers = new LeftoverChecker(this.world, () => nodes.nodes())
    await cluster.start()
    cluster.startTraffic(this.world.random.stream('traffic'), TRAFFIC_MS)
    await this.#abandonMove()
    this.#isKilling = true
    probe.watch((name) => {
      if (name.startsWith(STEP) && this.#isKilling) this.#onStep(name)
    })
    await this.#thereAndBack()
    await this.#runFaults()
    this.#isKilling = false
    await run.until('all moves are finished', () => nodes.isServing && nodes.placement?.unfinishedMoves().length === 0)
    // A restart exposes any state that a dropped replica left behind.
    for (const node of nodes.nodes()) node.kill()
    await run.until('all nodes serve', () => nodes.isServing)
    await cluster.produceToAll(cluster.serving())
    await cluster.verify()
    return new Map([...probe.counts(), ...leftovers.counts])
  }

  /** The node whose event is running. */
  get #currentNode(): BrokerNode | undefined {
    return this.#cluster.nodes.nodes().find(({ incarnation }) => incarnation === this.world.eventIncarnation)
  }

  /** Drains a node, and then instead the node that is receiving a slow snapshot from it. */
  async #abandonMove(): Promise<void> {
    const { nodes, probe } = this.#cluster
    const drain = ({ id }: BrokerNode): void => void nodes.order({ action: 'drain', node: id })
    const undo = ({ id }: BrokerNode): Promise<void> => this.#order({ action: 'drain', node: id, isUndone: true })
    let receiver: BrokerNode | undefined
    await this.world.runFor(WARM_UP_MS)
    probe.watch((name) => {
      if (name === `${STEP}snapshot-begun`) receiver ??= this.#currentNode
    })
    this.#setSnapshotSpeed('slow')
    const first = this.#random.pick(nodes.withRole('engine'))
    drain(first)
    await this.world.reaches(ABANDONED_MOVE_MS, TRAFFIC_MS, () => receiver !== undefined)
    this.#setSnapshotSpeed('quick')
    await undo(first)
    const second = receiver
    if (second === undefined) return
    drain(second)
    await this.world.runFor(ABANDONED_MOVE_MS)
    await undo(second)
  }

  /** Drains two engines completely, one after the other. Among four engines, the first then gets all its replicas back. */
  async #thereAndBack(): Promise<void> {
    const engines = this.#cluster.nodes.withRole('engine')
    const first = this.#random.pick(engines.filter(hostsQueueLog))
    for (const { id } of [first, this.#random.pick(engines.filter((node) => node !== first))]) {
      await this.#order({ action: 'drain', node: id })
      await this.world.runFor(RELEASE_MS)
      await this.#order({ action: 'drain', node: id, isUndone: true })
    }
  }

  /** Retries a command that a kill has interrupted. */
  async #order(order: ClusterCommand): Promise<void> {
    const { nodes, run } = this.#cluster
    for (let attempt = 0; attempt < ORDER_ATTEMPTS; attempt++) if (await run.finish('an order ends', nodes.order(order))) return
    throw new LivenessBroken(`the order ${JSON.stringify(order)} keeps failing\n  ${nodes.describe()}`)
  }

  #setSnapshotSpeed(speed: keyof typeof SNAPSHOT_CHUNK_MS): void {
    const conditions = calm(this.configuration.peers)
    this.#cluster.nodes.peers.conditions = { ...conditions, snapshot: { ...conditions.snapshot, chunkMs: SNAPSHOT_CHUNK_MS[speed] } }
  }

  async #runFaults(): Promise<void> {
    const { nodes } = this.#cluster
    const stalls = this.world.random.stream('return stalls')
    nodes.beginFaultPhase()
    for (const endMs = this.world.nowMs + DURATION_MS; this.world.nowMs < endMs; ) {
      await this.world.runFor(2 * STALL_MS.every * stalls.fraction())
      this.#setSnapshotSpeed(stalls.chance(0.2) ? 'slow' : 'quick')
      stalls.pick(nodes.nodes()).stallDisk(drawStall(stalls), stalls.fraction() * STALL_MS.longest)
    }
    this.#cluster.stopTraffic()
    nodes.heal()
  }

  #onStep(step: string): void {
    const node = this.#currentNode
    if (node === undefined || this.#fatalSteps.has(step) || !this.#random.chance(KILL_RATIO)) return
    this.#fatalSteps.add(step)
    this.#cluster.probe.reached(`killed at ${step}`)
    const ending = this.#random.pick(['kill', 'crash'] as const)
    this.world.schedule('fault', undefined, 0, () => node[ending]())
  }
}

const hostsQueueLog = ({ program }: BrokerNode): boolean =>
  program?.engine.machines().some(({ id }) => program.engine.defaultTenant.describe(id)?.holdsQueues) === true
