// SPDX-License-Identifier: Apache-2.0
// Creates the seeded clients of a run, and tracks whether they have settled.
import type { DeliveryOracle } from '../checker/delivery-oracle.ts'
import { ShareChecker } from '../checker/share-checker.ts'
import type { Qos, ServerHistory } from '../client/client-observer.ts'
import { type ClientSubscription, EXPIRY_NEVER_SECONDS, MqttClient, type MqttClientOptions } from '../client/mqtt-client.ts'
import type { WorkloadConfiguration } from '../configuration.ts'
import type { SimNetwork } from '../port/network.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { type ActorOptions, ClientActor } from './client-actor.ts'
import { drawFilter, MessageSource, rootOf, WILL_FILTER } from './message-source.ts'
import { WorkerActor } from './worker-actor.ts'

/** The dependencies that all clients share. */
export interface ClientPoolDependencies {
  readonly world: World
  readonly network: SimNetwork
  readonly workload: WorkloadConfiguration
  readonly oracle: DeliveryOracle
  readonly server: ServerHistory
  /** Chooses the port for each connection of a client. */
  readonly portOf: (client: string) => number
  readonly isExternal?: (topic: string) => boolean
}

export class ClientPool {
  readonly #dependencies: ClientPoolDependencies
  readonly #actors: (ClientActor | WorkerActor)[] = []

  constructor(dependencies: ClientPoolDependencies) {
    this.#dependencies = dependencies
  }

  /** Matches all topics but those of will messages. */
  get filter(): string {
    return `${rootOf(this.#dependencies.workload)}/#`
  }

  get clients(): readonly MqttClient[] {
    return this.#actors.map(({ client }) => client)
  }

  /** The number of queued or unacknowledged messages across all clients. */
  get backlog(): number {
    return this.#actors.reduce((sum, { client }) => sum + client.backlog, 0)
  }

  get isSettled(): boolean {
    return this.#actors.every(({ settled }) => settled)
  }

  /** Describes the clients that have not settled. */
  unsettledClients(): readonly string[] {
    return this.#actors
      .filter(({ settled }) => !settled)
      .map(({ client }) => `${client.options.id} is ${client.state}, ${client.backlog} unacknowledged`)
  }

  /** From now on, all clients stay connected and complete their in-flight messages. */
  settle(): void {
    for (const actor of this.#actors) actor.settle()
  }

  /** Creates one client that subscribes to everything, and others that act at random. */
  createClients(random: SimRandom): void {
    const { workload } = this.#dependencies
    // This client's session and subscriptions last for the whole run, so everything that is acknowledged must reach it.
    const everything = [
      { filter: WILL_FILTER, qos: 2 },
      { filter: this.filter, qos: 2 },
    ] as const
    const watching = { steady: everything, publishes: false, staysConnected: random.chance(0.5), keepsSession: true }
    this.#createClient('watcher', random.stream('watcher'), EXPIRY_NEVER_SECONDS, watching)
    for (let at = 1; at <= workload.clients; at++) {
      const own = random.stream(`client ${at}`)
      const expirySeconds = own.pick([0, 10, 3600, EXPIRY_NEVER_SECONDS, EXPIRY_NEVER_SECONDS])
      const steady = drawSubscriptions(own, workload)
      this.#createClient(`client-${at}`, own, expirySeconds, {
        steady,
        publishes: own.chance(0.8),
        staysConnected: own.chance(0.3),
        keepsSession: own.chance(0.5),
      })
    }
  }

  /**
   * Creates one shared subscription. Its first member is persistent. Non-persistent members get QoS 1, so that their messages are
   * redelivered.
   */
  createWorkers(random: SimRandom, isCalm: boolean): void {
    const { world, network, workload, oracle, server } = this.#dependencies
    const checker = new ShareChecker('workers', drawFilter(random, workload), 'worker-1', isCalm, server, oracle.fates)
    oracle.shares.push(checker)
    for (let at = 1; at <= workload.workers; at++) {
      const own = random.stream(`worker ${at}`)
      const isPermanent = at === 1 || own.chance(0.4)
      const expirySeconds = isPermanent ? EXPIRY_NEVER_SECONDS : own.pick([0, 0, 3, 3600])
      const options: MqttClientOptions = { ...this.#drawClient(`worker-${at}`, own, expirySeconds), shares: true }
      const client = new MqttClient(world, network, own.stream('protocol'), options, checker, server)
      const qos = isPermanent ? own.pick<Qos>([1, 2]) : 1
      const membership = { qos, isPermanent, leavesMs: workload.workerLeavesMs }
      this.#actors.push(new WorkerActor(world, own.stream('actor'), client, checker, membership))
    }
  }

  #createClient(id: string, random: SimRandom, sessionExpirySeconds: number, options: ActorOptions): void {
    const { world, network, workload, oracle, server } = this.#dependencies
    const clientOptions = this.#drawClient(id, random, sessionExpirySeconds)
    const client = new MqttClient(world, network, random.stream('protocol'), clientOptions, oracle, server)
    const source = new MessageSource(random.stream('messages'), workload, id, clientOptions.version === 5)
    this.#actors.push(new ClientActor(world, random.stream('actor'), workload, client, source, options))
  }

  #drawClient(id: string, random: SimRandom, sessionExpirySeconds: number): MqttClientOptions {
    return {
      id,
      isExternal: this.#dependencies.isExternal,
      version: random.pick([4, 5]),
      port: () => this.#dependencies.portOf(id),
      sessionExpirySeconds,
      keepAliveSeconds: random.pick([0, 5, 30]),
      receiveMaximum: random.pick([1, 3, 20, 1000]),
      acknowledgeDelayMs: random.pick([0, 5, 200]),
      window: random.pick([1, 10, 100]),
      reuseIds: random.chance(0.5),
      topicAliasMaximum: random.stream('aliases').pick([0, 1, 5, 100]),
      assignsAliases: random.stream('gives aliases').chance(0.5),
    }
  }
}

/** Up to three filters, each once. They may overlap. */
function drawSubscriptions(random: SimRandom, workload: WorkloadConfiguration): readonly ClientSubscription[] {
  const byFilter = new Map<string, ClientSubscription>()
  for (let left = random.range(0, 3); left > 0; left--) {
    const filter = drawFilter(random, workload)
    byFilter.set(filter, { filter, qos: random.pick<Qos>([0, 1, 2]) })
  }
  return [...byFilter.values()]
}
