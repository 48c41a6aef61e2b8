// SPDX-License-Identifier: Apache-2.0
// A client of another Kafka cluster: its connections, metadata and group coordinators. It repeats no request; callers decide that.
import { BoundedMap } from '#base/collection/bounded-map'
import type { BrokerAddress, RemoteCluster } from '#contract/client/kafka-gateway'
import type { Api } from '../codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { FIND_COORDINATOR } from '../group/message/member-messages.ts'
import { METADATA } from '../topic/request/metadata.ts'
import { BrokerConnection, type ClientPorts, type SendOptions } from './broker-connection.ts'
import { isBlocking, outage, throwIfError } from './client-error.ts'

/** Bounds how long new partitions go unnoticed. A moved leader shows at once, as an error. */
const METADATA_AGE_MS_MAX = 30_000
const CACHE_ENTRIES_MAX = 10_000
/** The last version that looks up a single key. Kafka 4 still has it. */
const FIND_COORDINATOR_VERSION_MAX = 3

export interface PartitionMetadata {
  readonly index: number
  readonly leader: BrokerAddress | undefined
  readonly leaderEpoch: number
}

export interface TopicMetadata {
  readonly name: string
  /** NO_UUID before Kafka 2.8. */
  readonly id: string
  readonly error: number
  readonly isInternal: boolean
  /** Ordered by index. */
  readonly partitions: readonly PartitionMetadata[]
}

export interface ClusterMetadata {
  readonly clusterId: string | undefined
  readonly brokers: readonly BrokerAddress[]
  readonly topics: readonly TopicMetadata[]
}

export interface RequestOptions extends SendOptions {
  /** Each channel has its own connections, because a request that the broker holds delays all that follow it. */
  readonly channel?: string
}

export class KafkaClient {
  readonly #ports: ClientPorts
  readonly #cluster: RemoteCluster
  readonly #connections = new Map<string, BrokerConnection>()
  /** One object for each address, so that callers can group by broker. */
  readonly #addresses = new BoundedMap<string, BrokerAddress>(CACHE_ENTRIES_MAX)
  readonly #topics = new BoundedMap<string, { readonly topic: TopicMetadata; readonly expiresAtMs: number }>(CACHE_ENTRIES_MAX)
  readonly #coordinators = new BoundedMap<string, BrokerAddress>(CACHE_ENTRIES_MAX)
  #brokers: readonly BrokerAddress[] = []
  /** The broker that has answered the last `requestAny`. */
  #preferred: BrokerAddress | undefined
  #isClosed = false

  /** Connects on the first request. */
  constructor(ports: ClientPorts, cluster: RemoteCluster) {
    this.#ports = ports
    this.#cluster = cluster
  }

  /** Uses the highest common version. The error codes in the response are left to the caller. */
  async request<Request extends Shape, Response extends Shape>(
    broker: BrokerAddress,
    kind: Api<Request, Response>,
    request: WrittenShape<Request>,
    options: RequestOptions = {},
  ): Promise<ReadShape<Response>> {
    return await this.#connectionTo(broker, options.channel ?? '').send(kind, request, options)
  }

  /** For a request that any broker can answer and that is safe to repeat. Tries the known brokers, then the bootstrap brokers. */
  async requestAny<Request extends Shape, Response extends Shape>(
    kind: Api<Request, Response>,
    request: WrittenShape<Request>,
    options?: RequestOptions,
  ): Promise<ReadShape<Response>> {
    const bootstrap = this.#cluster.brokers.map((broker) => this.#intern(broker))
    let failure: unknown
    for (const broker of new Set([...(this.#preferred ? [this.#preferred] : []), ...this.#brokers, ...bootstrap])) {
      try {
        const response = await this.request(broker, kind, request, options)
        this.#preferred = broker
        return response
      } catch (error) {
        if (isBlocking(error)) throw error
        failure = error
      }
    }
    throw failure
  }

  /** Asks the cluster, and updates the cache. Null names all topics. */
  async metadata(names: readonly string[] | null, allowsCreation = false): Promise<ClusterMetadata> {
    const response = await this.requestAny(METADATA, { topics: names?.map((name) => ({ name })) ?? null, allowsCreation })
    const brokers = new Map(response.brokers.map((broker) => [broker.nodeId, this.#intern(broker)]))
    const topics = response.topics.map(
      ({ name, id, error, isInternal, partitions }): TopicMetadata => ({
        name: name ?? '',
        id,
        error,
        isInternal,
        partitions: partitions
          .map(({ index, leader, leaderEpoch }) => ({ index, leader: brokers.get(leader), leaderEpoch }))
          .sort((a, b) => a.index - b.index),
      }),
    )
    this.#brokers = [...brokers.values()]
    const expiresAtMs = this.#ports.clock.monotonic() + METADATA_AGE_MS_MAX
    for (const topic of topics) {
      if (isUsable(topic)) this.#topics.set(topic.name, { topic, expiresAtMs })
      else this.invalidate(topic.name)
    }
    return { clusterId: response.clusterId || undefined, brokers: this.#brokers, topics }
  }

  /** The metadata of `names`, in their order, from the cache where possible. */
  async topics(names: readonly string[], allowsCreation = false): Promise<readonly TopicMetadata[]> {
    const nowMs = this.#ports.clock.monotonic()
    const found = new Map<string, TopicMetadata>()
    for (const name of names) {
      const cached = this.#topics.get(name)
      if (cached !== undefined && cached.expiresAtMs > nowMs) found.set(name, cached.topic)
    }
    const missing = new Set(names.filter((name) => !found.has(name)))
    if (missing.size > 0) for (const topic of (await this.metadata([...missing], allowsCreation)).topics) found.set(topic.name, topic)
    return names.map((name) => {
      const topic = found.get(name)
      if (topic === undefined) throw outage(`the cluster's metadata omits the topic ${name}`)
      return topic
    })
  }

  invalidate(topic: string): void {
    this.#topics.delete(topic)
  }

  async coordinator(group: string): Promise<BrokerAddress> {
    const cached = this.#coordinators.get(group)
    if (cached !== undefined) return cached
    const response = await this.requestAny(FIND_COORDINATOR, { key: group }, { versionMax: FIND_COORDINATOR_VERSION_MAX })
    throwIfError(response.error, `finding the coordinator of the group ${group}`)
    const coordinator = this.#intern(response)
    this.#coordinators.set(group, coordinator)
    return coordinator
  }

  /** The caller calls `forgetCoordinator` if the response says that the group has moved. */
  async requestCoordinator<Request extends Shape, Response extends Shape>(
    group: string,
    kind: Api<Request, Response>,
    request: WrittenShape<Request>,
    options?: RequestOptions,
  ): Promise<ReadShape<Response>> {
    try {
      return await this.request(await this.coordinator(group), kind, request, options)
    } catch (error) {
      this.forgetCoordinator(group)
      throw error
    }
  }

  forgetCoordinator(group: string): void {
    this.#coordinators.delete(group)
  }

  /** Rejects the pending and all later requests. */
  close(): void {
    this.#isClosed = true
    for (const connection of this.#connections.values()) connection.close()
    this.#connections.clear()
  }

  #connectionTo(broker: BrokerAddress, channel: string): BrokerConnection {
    if (this.#isClosed) throw outage('the Kafka client is closed')
    const key = `${keyOf(broker)} ${channel}`
    const existing = this.#connections.get(key)
    if (existing?.isOpen) return existing
    for (const [other, { isOpen }] of this.#connections) if (!isOpen) this.#connections.delete(other)
    const connection = new BrokerConnection(this.#ports, this.#cluster, broker)
    this.#connections.set(key, connection)
    return connection
  }

  #intern({ host, port }: BrokerAddress): BrokerAddress {
    const key = keyOf({ host, port })
    const address = this.#addresses.get(key) ?? { host, port }
    this.#addresses.set(key, address)
    return address
  }
}

const keyOf = ({ host, port }: BrokerAddress): string => `${host} ${port}`

const isUsable = ({ error, partitions }: TopicMetadata): boolean =>
  error === KAFKA_ERROR.none && partitions.length > 0 && partitions.every(({ leader }) => leader !== undefined)
