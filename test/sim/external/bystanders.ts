// SPDX-License-Identifier: Apache-2.0
// Two MQTT clients that random ones would rarely imitate: one that uses a local topic throughout an outage of the stores, and one that
// is offline while its messages move from intake objects to packs.
import { matches } from '#base/topic-filter'
import type { ArchiveCluster } from '../archive/archive-cluster.ts'
import type { ArchiveSetup } from '../archive/archive-configuration.ts'
import type { DeliveryOracle } from '../checker/delivery-oracle.ts'
import { EXPIRY_NEVER_SECONDS, MqttClient } from '../client/mqtt-client.ts'
import { ExternalViolation } from './violation.ts'

const POLL_MS = 250
const PUBLISH_MS = 1_000
/** Well below the deadline of an upload. */
const ROUND_TRIP_MS_MAX = 4_000
/** The client takes longer than other effects of a crash to give up a connection that the crash has left half-open. */
const HALF_OPEN_US = 12_000_000
export const LOCAL_TOPIC = 'local/beat'

type Cluster = ArchiveCluster<ArchiveSetup>

export const externalTopicsOf =
  ({ configuration }: Cluster) =>
  (topic: string): boolean =>
    configuration.tables.find(({ filter }) => matches(String(filter), topic))?.['storage'] === 'external'

/** Keeps a persistent session connected and subscribed, except while `isOffline`. */
function subscribe(cluster: Cluster, oracle: DeliveryOracle, id: string, filter: string, isOffline = () => false): MqttClient {
  const { world, network, nodes } = cluster
  const session = {
    id,
    version: 5,
    port: () => nodes.portFor(id),
    sessionExpirySeconds: EXPIRY_NEVER_SECONDS,
    keepAliveSeconds: 5,
    isExternal: externalTopicsOf(cluster),
  } as const
  const flow = { receiveMaximum: 20, acknowledgeDelayMs: 0, window: 10, reuseIds: false, topicAliasMaximum: 0, assignsAliases: false }
  const client = new MqttClient(world, network, world.random.stream(id), { ...session, ...flow }, oracle, nodes)
  const act = (): void => {
    if (client.isSubscribed(filter) && isOffline()) client.disconnect()
    else if (client.state === 'offline') client.connect(false, undefined)
    else if (client.ready && !client.isSubscribed(filter)) client.subscribe([{ filter, qos: 2 }])
    world.schedule('client', undefined, POLL_MS, act)
  }
  world.schedule('client', undefined, 0, act)
  return client
}

/** Subscribes to the workload's topics, and stays offline until `returnsAtMs`. */
export function createOfflineSubscriber(cluster: Cluster, oracle: DeliveryOracle, filter: string, returnsAtMs: number): MqttClient {
  return subscribe(cluster, oracle, 'offline', filter, () => cluster.world.nowMs < returnsAtMs)
}

/** Publishes to a local topic, and expects its messages back in time whenever the nodes are healthy. */
export class LocalClient {
  readonly #cluster: Cluster
  readonly #oracle: DeliveryOracle
  readonly client: MqttClient
  readonly #filter: string
  #sequence = 0
  #isStopped = false

  /** `filter` may also match external topics, whose backlog must not delay the local one. */
  constructor(cluster: Cluster, oracle: DeliveryOracle, filter: string) {
    this.#cluster = cluster
    this.#oracle = oracle
    this.#filter = filter
    this.client = subscribe(cluster, oracle, 'local', filter)
    this.#publishLater()
  }

  get backlog(): number {
    return this.client.backlog
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Whether the stores are down, and the effects of all other faults have passed. */
  get #isOnlyStoreDown(): boolean {
    const { world, nodes, backends, network } = this.#cluster
    if (network.login?.mayBeRefused === true) return false
    return nodes.deaths + HALF_OPEN_US < world.nowUs && nodes.isServing && [...backends.values()].every(({ isInOutage }) => isInOutage)
  }

  #publishLater(): void {
    this.#cluster.world.schedule('client', undefined, PUBLISH_MS, () => {
      if (this.#isStopped) return
      // The topic's log is not created before the cluster is assembled.
      const hasBegun = this.#sequence > 0 || this.#cluster.nodes.isInFaultPhase
      if (this.#isOnlyStoreDown || (hasBegun && this.client.isSubscribed(this.#filter))) this.#publish()
      this.#publishLater()
    })
  }

  #publish(): void {
    const { world, probe } = this.#cluster
    const sequence = this.#sequence++
    const payload = `local:${sequence};`
    this.client.publish({ publisher: 'local', sequence, topic: LOCAL_TOPIC, qos: 1, retain: false, payload })
    if (!this.#isOnlyStoreDown) return
    world.schedule('check', undefined, ROUND_TRIP_MS_MAX, () => {
      if (this.#oracle.hasArrived('local', payload)) probe.reached('local.delivered-in-outage')
      else if (this.#isOnlyStoreDown)
        throw new ExternalViolation('isolation', `${payload} did not reach the subscriber of ${this.#filter} in ${ROUND_TRIP_MS_MAX} ms`)
    })
  }
}
