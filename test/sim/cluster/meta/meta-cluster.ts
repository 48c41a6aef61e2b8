// SPDX-License-Identifier: Apache-2.0
// A simulated metadata cluster: its running nodes, its leaders, and a checker that sees every change to their stores.
import { must } from '#base/assert'
import type { NodeId } from '#base/port/peer-transport'
import type { LogCollector } from '../../port/logger.ts'
import { SimNetwork } from '../../port/network.ts'
import type { SimProbe } from '../../port/probe.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { FaultTarget } from '../cluster-faults.ts'
import { type ClusterDependencies, ClusterNode, type Program } from '../cluster-node.ts'
import { PeerNetwork } from '../network/peer-network.ts'
import { NodeTime } from '../node-time.ts'
import { Supervisor } from '../supervisor.ts'
import { GroupStatuses } from './group-statuses.ts'
import type { MetaConfiguration } from './meta-configuration.ts'
import { type ClusterPlace, composeMetaNode, META_GROUPS, SimAddressBook } from './meta-program.ts'
import { RpcNetwork } from './rpc/rpc-network.ts'
import type { SessionWorkload } from './session/session-workload.ts'
import { StateChecker } from './state-checker.ts'

export type MetaNode = ClusterNode<Program>

const [METADATA] = META_GROUPS

/** The interval at which replicas are compared and leaders are polled. */
const COMPARE_MS = 500
/** The maximum number of nodes added during a run. */
const ADDED_MAX = 5
/** Sessions of clients last for an hour: clocks that differ by more end them early. */
const CLOCK_OFFSET_MS_MAX = 600_000

export class MetaCluster implements FaultTarget {
  readonly world: World
  readonly configuration: MetaConfiguration
  readonly peers: PeerNetwork
  readonly rpc: RpcNetwork
  readonly #random: SimRandom
  readonly #dependencies: ClusterDependencies
  readonly #sessions: SessionWorkload
  readonly #nodes = new Map<NodeId, MetaNode>()
  /** The voters of all groups, as of the last change that is finished. */
  #members: readonly NodeId[]
  readonly #retired = new Set<NodeId>()
  /** Tracks removals that have started. */
  readonly #leaving = new Set<NodeId>()
  /** Until this time, a membership change is in progress or a delayed request may still apply. */
  #membershipOpenUntilMs = 0
  readonly #frozen = new Set<NodeId>()
  readonly #checker = new StateChecker(META_GROUPS)
  readonly #statuses: GroupStatuses

  constructor(world: World, configuration: MetaConfiguration, log: LogCollector, probe: SimProbe, sessions: SessionWorkload) {
    this.world = world
    this.configuration = configuration
    this.#random = world.random.stream('cluster')
    this.peers = new PeerNetwork(world, world.random.stream('peers'), configuration.peers)
    this.rpc = new RpcNetwork(world, world.random.stream('rpc'), configuration.rpc, this.peers)
    this.#statuses = new GroupStatuses(world, this.rpc)
    const unused = { delayMs: 1, splitRatio: 0, stallRatio: 0, stallMsMax: 1, windowBytes: 65_536, halfOpenRatio: 0 }
    const network = new SimNetwork(world, world.random.stream('network'), unused)
    this.#dependencies = { world, peers: this.peers, network, log, probe, isLeaving: (id) => this.#leaving.has(id) }
    this.#sessions = sessions
    this.#members = Array.from({ length: configuration.voters }, (_, at) => at + 1)
    for (const id of this.#members) this.#create(id, { founders: this.#members, joins: false })
    world.addChecker(() => this.#look())
    new Supervisor(
      world,
      this.#random,
      () => this.nodes(),
      (node) => this.#mayRun(node),
    )
    this.#compareLater()
  }

  nodes(): readonly MetaNode[] {
    return [...this.#nodes.values()]
  }

  running(): readonly MetaNode[] {
    return this.nodes().filter(({ id, alive }) => alive && !this.#frozen.has(id))
  }

  /** The metadata leader as of the last poll. */
  leader(): MetaNode | undefined {
    return this.#statuses.leader(this.running(), METADATA)
  }

  /** The ids of all current and future nodes. */
  ids(): readonly NodeId[] {
    return Array.from({ length: this.configuration.voters + ADDED_MAX }, (_, at) => at + 1)
  }

  /** The nodes that vote, once no change is in progress. */
  members(): readonly MetaNode[] {
    return this.#members.map((id) => must(this.#nodes.get(id), 'a member is a known node'))
  }

  /** How many nodes may yet be added. */
  get spareCount(): number {
    return this.configuration.voters + ADDED_MAX - this.#nodes.size
  }

  /** Creates a machine that is configured to join, but is not yet a member. */
  add(): MetaNode {
    return this.#create(Math.max(...this.#nodes.keys()) + 1, { founders: this.#members, joins: true })
  }

  openMembership(): void {
    this.#membershipOpenUntilMs = Number.POSITIVE_INFINITY
  }

  /** Records that `fresh` has replaced `old`. An abandoned request may still arrive. */
  closeMembership(old: NodeId, fresh: NodeId): void {
    this.#members = [...this.#members.filter((id) => id !== old), fresh].sort((a, b) => a - b)
    this.#membershipOpenUntilMs = this.world.nowMs + this.configuration.rpc.tailMs + 2 * COMPARE_MS
  }

  /** Whether no change is in progress and each group's most advanced replica has the expected members. */
  get isSettled(): boolean {
    if (this.world.nowMs < this.#membershipOpenUntilMs) return false
    return META_GROUPS.every((group) => {
      const latest = [...this.#statuses.ofGroup(group)].sort((a, b) => b.applied - a.applied)[0]
      return latest?.learners.length === 0 && latest.voters.join() === this.#members.join()
    })
  }

  /** Records that the node's removal may take effect from now on. */
  leave(id: NodeId): void {
    this.#leaving.add(id)
  }

  /** Permanently shuts down a removed node. */
  retire(id: NodeId): void {
    this.#retired.add(id)
    must(this.#nodes.get(id), 'only a known node is retired').kill()
  }

  /** Whether a quorum would survive the permanent loss of another member (T10), with enough spare nodes to replace all losses. */
  canSpare(node: MetaNode): boolean {
    const members = this.members()
    const isIntact = members.filter((member) => member !== node && member.isIntact).length
    return this.isSettled && isIntact * 2 > members.length && members.length - isIntact <= this.spareCount
  }

  loseData(node: MetaNode): void {
    node.loseData()
  }

  readonly note = (text: string): void => {
    const { trace, nowMs } = this.world
    if (trace.recording) trace.line(`${nowMs.toFixed(3).padStart(12)} ${text.trimEnd()}`)
  }

  /** Keeps the nodes down until they are thawed. */
  freeze(ids: readonly NodeId[]): void {
    for (const id of ids) {
      this.#frozen.add(id)
      must(this.#nodes.get(id), 'only a known node is frozen').crash()
    }
  }

  thaw(): void {
    this.#frozen.clear()
  }

  heal(): void {
    this.peers.heal()
    for (const node of this.nodes()) node.heal()
  }

  /** Whether every node is serving and all replicas are equal. */
  agreed(): boolean {
    // Corruption may be detected only at the last start, when nodes are no longer replaced.
    return this.members().every(({ serving, hasLostData }) => serving || hasLostData) && this.#compare()
  }

  describe(): string {
    return this.nodes()
      .map((node) => {
        const gone = this.#retired.has(node.id) ? 'retired' : node.hasLostData ? 'ruined' : undefined
        const state = gone ?? (node.paused ? 'paused' : node.serving ? 'serving' : node.alive ? 'starting' : 'down')
        return `node ${node.id} ${state}${this.#frozen.has(node.id) ? ' frozen' : ''}; ${this.#statuses.describe(node.id)}`
      })
      .join('\n  ')
  }

  /** Checks only the process that ran the last event, because no other store can have changed. */
  #look(): void {
    const { eventIncarnation } = this.world
    const node = eventIncarnation === undefined ? undefined : this.#nodes.get(eventIncarnation.node)
    if (node !== undefined && node.incarnation === eventIncarnation) this.#checker.look(node.id, node.stored)
  }

  #compare(): boolean {
    return this.#checker.compare(new Map(this.#standing().map(({ id, stored }) => [id, stored])))
  }

  /** The members to compare. Excludes lost, joining and leaving nodes, which may never catch up. */
  #standing(): readonly MetaNode[] {
    return this.members().filter(({ hasLostData }) => !hasLostData)
  }

  #compareLater(): void {
    this.world.schedule('check', undefined, COMPARE_MS, () => {
      this.#compare()
      for (const node of this.nodes()) this.#statuses.ask(node)
      this.#compareLater()
    })
  }

  #mayRun({ id, hasLostData }: MetaNode): boolean {
    return !hasLostData && !this.#retired.has(id) && !this.#frozen.has(id)
  }

  #create(id: NodeId, place: ClusterPlace): MetaNode {
    const { configuration } = this
    const random = this.#random.stream(`machine ${id}`)
    const rate = 1 + (random.fraction() * 2 - 1) * configuration.driftMax
    const time = new NodeTime(rate, random.range(-CLOCK_OFFSET_MS_MAX, CLOCK_OFFSET_MS_MAX), configuration.turnMsMax)
    const book = new SimAddressBook()
    const node: MetaNode = new ClusterNode(id, this.#dependencies, time, configuration.machine, (_, ports, transport) =>
      composeMetaNode(node.incarnation, place, ports, configuration.host, { transport, book, rpc: this.rpc, sessions: this.#sessions }),
    )
    this.#nodes.set(id, node)
    return node
  }
}
