// SPDX-License-Identifier: Apache-2.0
// The environment of a scenario: a ready cluster, its clients and virtual time.
import type { NodeId } from '#base/port/peer-transport'
import type { DeliveryOracle } from '../../../checker/delivery-oracle.ts'
import { ShareChecker } from '../../../checker/share-checker.ts'
import { ClientConnection, type ConnectionOwner } from '../../../client/client-connection.ts'
import type { ClientObserver } from '../../../client/client-observer.ts'
import { EXPIRY_NEVER_SECONDS, MqttClient, type MqttClientOptions } from '../../../client/mqtt-client.ts'
import type { CheckedClients } from '../../../final-checks.ts'
import type { SimNetwork } from '../../../port/network.ts'
import type { SimRandom } from '../../../world/random.ts'
import { SimFailure, type World } from '../../../world/world.ts'
import type { BrokerCluster, BrokerNode } from '../broker-cluster.ts'
import { portOf } from '../broker-program.ts'
import { LatencyProbe } from './latency-probe.ts'
import { type ClientBehaviour, ScenarioClient } from './scenario-client.ts'

const UNTIL_MS_MAX = 60_000
const POLL_MS = 20

/** Thrown when a scenario's expectation fails. */
export class ScenarioFailure extends SimFailure {
  readonly checker = 'story'
}

export interface ScenarioClientOptions extends Partial<MqttClientOptions> {
  /** Chooses the node for each connection. Defaults to any running node, preferring the previous one. */
  readonly at?: () => NodeId
  /** Makes the client a member of this shared subscription. */
  readonly group?: ShareChecker
}

export class Stage implements CheckedClients {
  readonly world: World
  readonly cluster: BrokerCluster
  readonly random: SimRandom
  readonly oracle: DeliveryOracle
  readonly #network: SimNetwork
  readonly #clients: ScenarioClient[] = []
  readonly #latencyProbes: LatencyProbe[] = []

  constructor(cluster: BrokerCluster, network: SimNetwork, oracle: DeliveryOracle) {
    this.world = cluster.world
    this.cluster = cluster
    this.random = cluster.world.random.stream('story')
    this.oracle = oracle
    this.#network = network
  }

  get clients(): readonly MqttClient[] {
    return this.#clients.map(({ client }) => client)
  }

  client(id: string, part: ClientBehaviour, { at, group, ...options }: ScenarioClientOptions = {}): ScenarioClient {
    const { world, random, cluster } = this
    const own = random.stream(`player ${id}`)
    const observer: ClientObserver = group ?? this.oracle
    const all: MqttClientOptions = {
      id,
      version: 5,
      port: () => (at === undefined ? cluster.portFor(id) : portOf(at())),
      sessionExpirySeconds: EXPIRY_NEVER_SECONDS,
      keepAliveSeconds: 5,
      receiveMaximum: own.pick([3, 20, 1000]),
      acknowledgeDelayMs: own.pick([0, 5, 100]),
      window: own.pick([1, 10, 100]),
      reuseIds: own.chance(0.5),
      topicAliasMaximum: 0,
      assignsAliases: false,
      shares: group !== undefined,
      ...options,
    }
    const client = new MqttClient(world, this.#network, own.stream('protocol'), all, observer, cluster)
    const created = new ScenarioClient(world, own.stream('player'), client, part)
    this.#clients.push(created)
    return created
  }

  /** Creates a shared subscription. `permanentMember` is the id of a member that never leaves it. */
  group(filter: string, permanentMember: string): ShareChecker {
    const group = new ShareChecker('workers', filter, permanentMember, false, this.cluster, this.oracle.fates)
    this.oracle.shares.push(group)
    return group
  }

  /** Starts measuring acknowledgement gaps for a topic on a healthy node. */
  latencyProbe(node: BrokerNode, topic: string): LatencyProbe {
    const latencyProbe = new LatencyProbe(this.world, this.#network, this.random.stream('pulse'), portOf(node.id), topic)
    this.#latencyProbes.push(latencyProbe)
    return latencyProbe
  }

  /** Opens a bare connection that the oracle does not track. */
  connect(client: string, node: NodeId, owner: ConnectionOwner): ClientConnection {
    const options = { client, port: portOf(node), version: 5, keepAliveMs: 0 } as const
    return new ClientConnection(this.world, this.#network, this.random.stream('connection'), options, owner)
  }

  others(than: BrokerNode): readonly BrokerNode[] {
    return this.cluster.nodes().filter((node) => node !== than)
  }

  /** Cuts the link from one node to the other. */
  cut(from: BrokerNode, to: BrokerNode): void {
    this.cluster.peers.cut(from.id, to.id)
  }

  cutBoth(a: BrokerNode, b: BrokerNode): void {
    this.cut(a, b)
    this.cut(b, a)
  }

  isolate(node: BrokerNode): void {
    for (const other of this.others(node)) this.cutBoth(node, other)
  }

  /** Undoes `isolate`, and nothing else. */
  rejoin(node: BrokerNode): void {
    for (const { id } of this.others(node)) {
      this.cluster.peers.restore(node.id, id)
      this.cluster.peers.restore(id, node.id)
    }
  }

  /** Applies a fault or another change to the cluster. */
  async act(does: () => void): Promise<void> {
    this.cluster.beginFaultPhase()
    this.world.schedule('fault', undefined, 0, does)
    await this.world.runFor(1)
  }

  runFor(durationMs: number): Promise<void> {
    return this.world.runFor(durationMs)
  }

  /** Waits for a condition, and fails on timeout. */
  async until(what: string, holds: () => boolean, limitMs = UNTIL_MS_MAX): Promise<void> {
    if (await this.world.reaches(limitMs, POLL_MS, holds)) return
    throw new ScenarioFailure([`not within ${limitMs} ms: ${what}`, this.cluster.describe(), ...this.unsettledClients()].join('\n  '))
  }

  /** Waits until all clients are connected and subscribed. */
  ready(): Promise<void> {
    return this.until('all players are there', () => this.#clients.every(({ isReady }) => isReady))
  }

  // At the end of a scenario, all clients reconnect and stop publishing.

  settle(): void {
    for (const latencyProbe of this.#latencyProbes) latencyProbe.close()
    for (const client of this.#clients) {
      client.silence()
      client.comeBack()
    }
  }

  get backlog(): number {
    return this.#clients.reduce((sum, { client }) => sum + client.backlog, 0)
  }

  get isSettled(): boolean {
    return this.#clients.every(({ isSettled }) => isSettled)
  }

  unsettledClients(): readonly string[] {
    return this.#clients
      .filter(({ isSettled }) => !isSettled)
      .map(({ client }) => `${client.options.id} is ${client.state}, ${client.backlog} unacknowledged`)
  }
}
