// SPDX-License-Identifier: Apache-2.0
// A simulated MQTT cluster: its running nodes, its leaders, client routing, and the time of the last fault.

import { isBrokerNode } from '#base/node-kind'
import type { NodeId, PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { runCtl } from '#cli'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MessagingEngine } from '#engine'
import { RpcAdminClient } from '#meta'
import { GROUP } from '../../../../roles/wiring/group-ids.ts'
import { ageInstallation } from '../../aged/ageing.ts'
import { createPartitionLogs } from '../../aged/partition-logs.ts'
import type { ServerHistory } from '../../client/client-observer.ts'
import type { LogCollector } from '../../port/logger.ts'
import type { SimNetwork } from '../../port/network.ts'
import type { SimProbe } from '../../port/probe.ts'
import { storeBefore } from '../../upgrade/installation.ts'
import { Incarnation } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { FaultTarget } from '../cluster-faults.ts'
import { type ClusterDependencies, ClusterNode, type DataCopy, type WriteObserver } from '../cluster-node.ts'
import { waitUntil } from '../liveness.ts'
import { GroupStatuses } from '../meta/group-statuses.ts'
import { calmRpc } from '../meta/meta-configuration.ts'
import { addressOf, SimAddressBook } from '../meta/meta-program.ts'
import { RpcNetwork } from '../meta/rpc/rpc-network.ts'
import { calm } from '../network/conditions.ts'
import { IdentifiedTransport } from '../network/identified-transport.ts'
import { PeerNetwork } from '../network/peer-network.ts'
import { NodeTime } from '../node-time.ts'
import { Supervisor } from '../supervisor.ts'
import { asStandalone, type BrokerConfiguration } from './broker-configuration.ts'
import { BrokerOnlyNodes } from './broker-only-nodes.ts'
import { type BrokerProgram, composeBrokerNode, portOf } from './broker-program.ts'
import { FullReplicaChecker } from './full-replica-checker.ts'
import { Moves } from './moves.ts'
import { PlacementChecker } from './placement-checker.ts'
import { rolesOf } from './role-layout.ts'

export type BrokerNode = ClusterNode<BrokerProgram>

export type ClusterCommand = Parameters<typeof runCtl>[0]['order']

const ASK_MS = 500
const ORDER_MS = 60_000
/** No node has this id. */
const OPERATOR = 999
const CLOCK_OFFSET_MS_MAX = 3_600_000
/** The time after which the effects of a fault, such as a node's stale view, have passed. */
const AFTERMATH_US = 15_000_000
const POLL_MS = 50
/** The probability that a client reconnects to its previous node, if that node is up. */
const SAME_NODE_RATIO = 0.5

export class BrokerCluster implements FaultTarget, ServerHistory {
  readonly mayLag = true
  readonly world: World
  /** A restore changes the layout. */
  configuration: BrokerConfiguration
  readonly network: SimNetwork
  readonly probe: SimProbe
  readonly peers: PeerNetwork
  readonly rpc: RpcNetwork
  readonly writeObservers: WriteObserver[] = []
  readonly #random: SimRandom
  readonly #nodes: BrokerNode[]
  readonly #createNode: (id: NodeId) => BrokerNode
  readonly #brokers: BrokerOnlyNodes
  /** Undefined where every node has every log. */
  readonly fullReplicas: FullReplicaChecker | undefined
  readonly placement: PlacementChecker | undefined
  readonly #statuses: GroupStatuses
  readonly #frozen = new Set<NodeId>()
  /** Removed nodes, which exit when they learn of their removal. */
  readonly #removed = new Set<NodeId>()
  /** The node that each client has connected to last. */
  readonly #homes = new Map<string, BrokerNode>()
  #agedGroups: ReadonlySet<number> = new Set()
  #disturbedAtUs = Number.NEGATIVE_INFINITY
  #isInFaultPhase = false

  constructor(world: World, configuration: BrokerConfiguration, network: SimNetwork, log: LogCollector, probe: SimProbe) {
    this.world = world
    this.configuration = configuration
    this.probe = probe
    this.network = network
    this.#random = world.random.stream('cluster')
    this.peers = new PeerNetwork(world, world.random.stream('peers'), calm(configuration.peers))
    this.rpc = new RpcNetwork(world, world.random.stream('rpc'), calmRpc(configuration.rpc), this.peers)
    this.#statuses = new GroupStatuses(world, this.rpc)
    const realtimeOffsetMs = this.#random.range(-CLOCK_OFFSET_MS_MAX, CLOCK_OFFSET_MS_MAX)
    // A broker-only node that was unreachable for long may find that it has been removed.
    const isLeaving = (id: NodeId): boolean => isBrokerNode(id) || this.#removed.has(id)
    const onWrite: WriteObserver = (node, bytes, path) => {
      for (const observer of this.writeObservers) observer(node, bytes, path)
    }
    const dependencies = { world, peers: this.peers, network, log, probe, isLeaving, onWrite }
    this.#createNode = (id) => this.#create(id, dependencies, realtimeOffsetMs)
    this.#nodes = Array.from({ length: configuration.layout?.length ?? configuration.voters }, (_, at) => this.#createNode(at + 1))
    this.#brokers = new BrokerOnlyNodes(world, world.random.stream('brokers'), {
      count: configuration.brokers,
      admit: () => this.#operator().admitBroker('broker:1228'),
      create: this.#createNode,
      isDisturbed: () => this.#isInFaultPhase && configuration.sparesBrokers !== true,
    })
    if (configuration.moves)
      new Moves(world, world.random.stream('moves'), {
        ids: this.#nodes.map(({ id }) => id),
        isDisturbed: () => this.#isInFaultPhase,
        drain: (node, isDrained) => this.#operator().drain(node, isDrained),
      })
    const scales = configuration.scaling !== undefined
    this.placement = configuration.moves || scales ? new PlacementChecker(world, () => this.#nodes) : undefined
    this.fullReplicas = this.placement && new FullReplicaChecker(world, () => this.#nodes, this.placement)
    new Supervisor(
      world,
      this.#random,
      () => this.#nodes,
      ({ id, hasLostData }) => !this.#frozen.has(id) && !hasLostData,
    )
    this.#askLater()
    this.#pollLater()
  }

  nodes(): readonly BrokerNode[] {
    return this.#nodes
  }

  /** Creates a machine that is configured to join, but is not yet a member. */
  add(): BrokerNode {
    const node = this.#createNode(this.#nodes.length + 1)
    this.#nodes.push(node)
    return node
  }

  /** Ages the stored data if the seed has drawn that, and resolves when the nodes are ready again. Call it before messages are sent. */
  async age(): Promise<void> {
    const { age, archivesOf, host } = this.configuration
    // An archive would lack the records that a log seems to have had.
    if (age === undefined || archivesOf !== undefined) return
    await this.world.runUntil(createPartitionLogs(this.servers()[0]?.components ?? []))
    const halt = async (): Promise<void> => {
      for (const node of this.#nodes) node.kill()
      this.freeze(this.#nodes)
    }
    this.#agedGroups = await ageInstallation({ world: this.world, probe: this.probe, nodes: this.#nodes, halt }, age)
    this.thaw()
    const isReady = (): boolean => this.isServing && this.servers().every(({ unready }) => unready.length === 0)
    await waitUntil(this.world, host, 'the aged nodes are ready', isReady, () => this.describe())
  }

  /** The position of a log's first record. */
  startOf(log: LogId): Position {
    const { age } = this.configuration
    return age !== undefined && this.#agedGroups.has(GROUP.log + log) ? age.startOf('position', GROUP.log + log) : 0
  }

  /** Destroys every node, and puts a standalone node with this data in their place. */
  restoreTo(data: DataCopy): BrokerNode {
    for (const node of this.#nodes.splice(0)) node.loseData()
    this.#brokers.crashAll()
    this.configuration = asStandalone(this.configuration)
    const node = this.add()
    node.replaceData(data)
    return node
  }

  get isInFaultPhase(): boolean {
    return this.#isInFaultPhase
  }

  /** Whether all nodes are serving, except permanently lost ones. */
  get isServing(): boolean {
    return this.#nodes.every(({ serving, hasLostData }) => serving || hasLostData) && this.#brokers.isServing
  }

  /** The running nodes that accept clients. */
  servers(): readonly BrokerNode[] {
    return [...this.withRole('broker').filter(({ alive }) => alive), ...this.#brokers.running]
  }

  /** A process's engine as the tenant of the clients sees it. Undefined until that tenant has started there. */
  viewOf(program: BrokerProgram | undefined): MessagingEngine | undefined {
    return this.network.login === undefined ? program?.engine.defaultTenant : program?.tenantViews.at(-1)
  }

  /** The machine that a live process runs on. */
  nodeOf(incarnation: Incarnation): BrokerNode | undefined {
    return (isBrokerNode(incarnation.node) ? this.#brokers.running : this.#nodes).find((node) => node.incarnation === incarnation)
  }

  /** The nodes with a role, excluding broker-only nodes. */
  withRole(role: string): readonly BrokerNode[] {
    return this.#nodes.filter(({ id }) => rolesOf(id, this.configuration).includes(role))
  }

  running(): readonly BrokerNode[] {
    return this.#nodes.filter(({ alive }) => alive)
  }

  /** The leader of an arbitrary group. Each log has its own. */
  leader(): BrokerNode | undefined {
    const running = this.running()
    const groups = running.flatMap(({ id }) => this.#statuses.groupsOf(id))
    return groups.length === 0 ? undefined : this.#statuses.leader(running, this.#random.pick(groups))
  }

  /** No node can be replaced yet. */
  canSpare(): boolean {
    return false
  }

  loseData(): void {}

  /** Where a client connects to next. It knows all nodes, and tries those that answer. */
  portFor(client: string): number {
    const home = this.#homes.get(client)
    const running = this.servers()
    const isLoyal = home?.alive === true && this.#random.chance(SAME_NODE_RATIO)
    const next = isLoyal ? home : this.#random.pick(running.length === 0 ? this.#nodes : running)
    this.#homes.set(client, next)
    return portOf(next.id)
  }

  /** Keeps the nodes down until they are thawed. */
  freeze(nodes: readonly BrokerNode[]): void {
    for (const node of nodes) {
      this.#frozen.add(node.id)
      node.crash()
    }
  }

  thaw(): void {
    this.#frozen.clear()
  }

  /** Enables the configured network faults. */
  disturb(): void {
    const { peers, rpc, faults, scaling } = this.configuration
    this.peers.conditions = peers
    this.rpc.conditions = rpc
    this.#isInFaultPhase = Object.keys(faults).length > 0 || scaling !== undefined
  }

  /** Makes clients tolerate the effects of faults at all times, until the cluster is healed. */
  beginFaultPhase(): void {
    this.#isInFaultPhase = true
  }

  /** Makes clients tolerate what they would after a fault at this moment. */
  noteDisturbance(): void {
    this.#disturbedAtUs = this.world.nowUs
  }

  /** Whether the node may have a stale view: it is paused, one of its links is cut or slow, or there is no quorum. */
  mayBeStale(node: NodeId): boolean {
    const isFree = (from: NodeId, to: NodeId): boolean => this.peers.passes(from, to) && this.peers.extraDelayMs(from, to) === 0
    const serving = this.#nodes.filter((one) => one.serving)
    if (serving.length * 2 <= this.#nodes.length || ![...serving, ...this.#servingBrokers()].some(({ id }) => id === node)) return true
    const metas = this.withRole('meta')
    if (metas.filter((one) => one.serving).length * 2 <= metas.length) return true
    return serving.some(({ id }) => !isFree(id, node) || !isFree(node, id))
  }

  #servingBrokers(): readonly BrokerNode[] {
    return this.#brokers.running.filter(({ serving }) => serving)
  }

  /** An admin client that may ask any node. */
  #operator(): RpcAdminClient {
    const client = this.rpc.clientFor({ nodeId: OPERATOR, bootEpoch: 1 }, new Incarnation(OPERATOR, 1))
    return new RpcAdminClient(client, this.#random.pick(this.#nodes.filter(({ hasLostData }) => !hasLostData)).id, ASK_MS * 10)
  }

  /** The node that leads a Raft group, as of the last status poll. */
  leaderOf(group: number): BrokerNode | undefined {
    return this.#statuses.leader(this.running(), group)
  }

  /** Transfers a group's leadership to a node, as an operator would. */
  async transfer(group: number, to: BrokerNode): Promise<void> {
    const leader = this.leaderOf(group)
    if (leader === undefined || leader === to) return
    const client = this.rpc.clientFor({ nodeId: OPERATOR, bootEpoch: 1 }, new Incarnation(OPERATOR, 1))
    await new RpcAdminClient(client, leader.id).transferLeadership(group, to.id)
  }

  /** Runs a `robustmq ctl cluster` command. Resolves with whether it succeeded. */
  order(order: ClusterCommand): Promise<boolean> {
    if (order.action === 'remove') this.#removed.add(order.node)
    const incarnation = new Incarnation(OPERATOR, 1)
    const client = this.rpc.clientFor({ nodeId: OPERATOR, bootEpoch: 1 }, incarnation)
    const admin = (node: NodeId, deadlineMs: number): RpcAdminClient => new RpcAdminClient(client, node, deadlineMs)
    const note = (line: string): void => this.#nodes[0]?.note(`operator: ${line}`)
    const addresses = new Map(this.#nodes.slice(0, this.configuration.voters).map(({ id }) => [id, addressOf(id)]))
    const clock = new NodeTime(1, 0, 0).clock(this.world, incarnation, this.#random.stream('operator'))
    const options = { file: undefined, settings: [], via: undefined, timeoutMs: ORDER_MS, renewsTimeout: false, isJson: false }
    return runCtl({ kind: 'ctl', order, options }, addresses, { admin, setPeers: () => {} }, clock, { out: note, err: note })
  }

  /** Ends all faults. Their effects may linger. */
  heal(): void {
    this.peers.conditions = calm(this.configuration.peers)
    this.rpc.conditions = calmRpc(this.configuration.rpc)
    this.peers.heal()
    for (const node of [...this.#nodes, ...this.#brokers.running]) node.heal()
    this.#disturbedAtUs = this.world.nowUs
    this.#isInFaultPhase = false
  }

  // Clients tolerate redeliveries when these counters change, so they advance continuously during a disturbance.

  get incarnations(): number {
    return this.deaths
  }

  get deaths(): number {
    if (this.#isInFaultPhase) return this.world.nowUs
    return Math.max(0, Math.min(this.world.nowUs, this.#disturbedAtUs + AFTERMATH_US))
  }

  describe(): string {
    return [...this.#nodes, ...this.#brokers.running]
      .map((node) => {
        const state = node.paused ? 'paused' : node.serving ? 'serving' : node.alive ? 'starting' : 'down'
        return `node ${node.id} ${state}${this.#frozen.has(node.id) ? ' frozen' : ''}; ${this.#statuses.describe(node.id)}`
      })
      .join('\n  ')
  }

  #create(id: NodeId, dependencies: ClusterDependencies, realtimeOffsetMs: number): BrokerNode {
    const { configuration, rpc } = this
    const time = new NodeTime(1, realtimeOffsetMs, configuration.turnMsMax, configuration.roundMs)
    const book = new SimAddressBook()
    const compose = (node: BrokerNode, ports: Ports, transport: PeerTransport): BrokerProgram => {
      if (!configuration.identified) return composeBrokerNode(node.incarnation, ports, configuration, { transport, book, rpc })
      const identified = new IdentifiedTransport(id, ports, transport)
      const program = composeBrokerNode(node.incarnation, ports, configuration, { transport: identified, book, rpc })
      return { ...program, components: [identified.identity, ...program.components] }
    }
    const node: BrokerNode = new ClusterNode(id, dependencies, time, configuration.machine, (_, ports, transport) =>
      compose(node, ports, transport),
    )
    if (configuration.upgrade !== undefined) node.preload(storeBefore(configuration.upgrade, configuration.voters))
    return node
  }

  #askLater(): void {
    this.world.schedule('check', undefined, ASK_MS, () => {
      for (const node of this.#nodes) this.#statuses.ask(node)
      this.#askLater()
    })
  }

  #pollLater(): void {
    this.world.schedule('check', undefined, POLL_MS, () => {
      if (!this.isServing) this.#disturbedAtUs = this.world.nowUs
      this.#pollLater()
    })
  }
}
