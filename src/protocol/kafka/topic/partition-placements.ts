// SPDX-License-Identifier: Apache-2.0
// The leader, replicas and ISR advertised for a partition. Any broker can serve any partition, but its log leader saves a hop (D-823).
// Only its home serves a memory partition.
import type { PartitionClient } from '#contract/client/partition-client'
import type { Brokers } from '../cluster/brokers.ts'
import { nearestOf } from '../cluster/racks.ts'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import type { PartitionHomes } from './memory/partition-homes.ts'
import type { KafkaTopics } from './topic.ts'
import type { KnownTopic } from './topics.ts'

export interface PartitionPlacement {
  /** Set while a memory partition's home is down. */
  readonly error?: KafkaError
  /** A live broker, or -1 with an error. */
  readonly leader: number
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
  readonly offline: readonly number[]
}

type PlacementContext = Pick<KafkaContext, 'config' | 'roster' | 'placement'> & {
  readonly partitions: Pick<PartitionClient, 'replicaSetOf'>
}

/** The brokers that may be named as leaders. */
type Candidates = Pick<Brokers, 'live' | 'pick'>

type PlacedTopics = Pick<KafkaTopics, 'logOf'> & { readonly homes: Pick<PartitionHomes, 'homeOf'> }

const atHome = (home: number, { live }: Candidates): PartitionPlacement =>
  live.includes(home)
    ? { leader: home, replicas: [home], inSync: [home], offline: [] }
    : { error: KAFKA_ERROR.leaderNotAvailable, leader: -1, replicas: [home], inSync: [], offline: [home] }

const inTurn = (brokers: Candidates, topic: KnownTopic, partition: number): number =>
  brokers.live[(brokers.live.indexOf(brokers.pick(topic.id)) + partition) % brokers.live.length] as number

export class PartitionPlacements {
  readonly #context: PlacementContext
  readonly #topics: PlacedTopics
  readonly #brokers: Pick<Brokers, 'live' | 'workers' | 'pick'>

  constructor(context: PlacementContext, topics: PlacedTopics, brokers: Pick<Brokers, 'live' | 'workers' | 'pick'>) {
    this.#context = context
    this.#topics = topics
    this.#brokers = brokers
  }

  /** The replication factor, capped by the number of engines. `wanted` is undefined for the default. */
  replicationFactor(wanted: number | undefined): number {
    return Math.min(wanted ?? this.#context.config().engine.defaultReplicas, this.#engines().length)
  }

  /** The placements of all partitions. Those that share a log have the same one, which is computed once. */
  allOf(topic: KnownTopic, near: readonly number[] = [], listed: Candidates = this.#brokers): (partition: number) => PartitionPlacement {
    if (topic.shared === undefined) return (partition) => this.of(topic, partition, near, listed)
    const byLog = Array.from({ length: Math.min(topic.shared.logs, topic.partitionCount) }, (_, index) =>
      this.of(topic, index, near, listed),
    )
    return (partition) => byLog[partition % byLog.length] as PartitionPlacement
  }

  /** `near` are the brokers of the client's zone, one of which is named as the leader. `listed` are those with its listener. */
  of(topic: KnownTopic, index: number, near: readonly number[] = [], listed: Candidates = this.#brokers): PartitionPlacement {
    const partition = topic.shared === undefined ? index : index % topic.shared.logs
    const { live } = this.#brokers
    const log = this.#topics.logOf(topic, partition)
    const place = log === undefined ? undefined : this.#context.partitions.replicaSetOf(log)
    const logLeader = (near.length > 0 ? nearestOf(near, place, log ?? partition) : undefined) ?? place?.leader
    const node = logLeader !== undefined && live.includes(logLeader) ? logLeader : this.#roundRobin(topic, partition)
    const preferred = this.#workerOf(node, topic, partition) ?? node
    const leader = listed.live.includes(preferred) ? preferred : inTurn(listed, topic, partition)
    if (topic.isInMemory) return atHome(this.#topics.homes.homeOf(topic, index) ?? leader, listed)
    if (log === undefined || place === undefined || place.replicas.length === 0) return this.#ofUnwritten(topic, leader, node)
    // Tools take the first replica for the preferred leader, and verify a reassignment by the order of the replicas.
    const assignment = this.#context.placement?.().assignmentOf(log)
    const order = assignment?.isPinned === true ? assignment.voters : [node]
    const rankOf = (replica: number): number => (order.includes(replica) ? order.indexOf(replica) : order.length)
    const replicas = place.replicas.toSorted((a, b) => rankOf(a) - rankOf(b) || a - b)
    const offline = this.#offlineOf(replicas)
    return { leader, replicas, inSync: replicas.filter((replica) => !offline.includes(replica)), offline }
  }

  /** A partition without a log is in sync on every live engine. Offline engines complete its replication factor. */
  #ofUnwritten(topic: KnownTopic, leader: number, node: number): PartitionPlacement {
    const engines = this.#engines()
    const down = this.#offlineOf(engines)
    const live = engines.filter((engine) => !down.includes(engine))
    const first = Math.max(0, live.indexOf(node))
    const factor = this.replicationFactor(topic.replicas)
    const inSync = [...live.slice(first), ...live.slice(0, first)].slice(0, factor)
    const offline = down.slice(0, factor - inSync.length)
    return { leader, replicas: [...inSync, ...offline], inSync, offline }
  }

  /** The list of Kafka brokers shows a failure sooner than the roster, but says nothing about engines that serve no Kafka clients. */
  #offlineOf(engines: readonly number[]): readonly number[] {
    const { live } = this.#brokers
    const { roster } = this.#context
    const unlisted = engines.filter((node) => !live.includes(node))
    const servesKafka = (node: number): boolean => unlisted.length < engines.length && (roster?.hasRole(node, 'broker') ?? true)
    return unlisted.filter((node) => servesKafka(node) || roster?.isDown(node) === true)
  }

  #engines(): readonly number[] {
    return this.#context.roster?.members('engine') ?? this.#brokers.live
  }

  /** Round-robin spreads leadership, because the first broker produced to creates and leads the log. */
  #roundRobin(topic: KnownTopic, partition: number): number {
    const { live } = this.#brokers
    const nodes = this.#nodes()
    return nodes[(live.indexOf(this.#brokers.pick(topic.id)) + partition) % nodes.length] as number
  }

  /** A node's workers serve its partitions in turn. The node leads about every nth partition of a topic if there are n nodes. */
  #workerOf(node: number, topic: KnownTopic, partition: number): number | undefined {
    const { live, workers } = this.#brokers
    const own = workers.get(node)
    return own?.[(live.indexOf(this.#brokers.pick(topic.id)) + Math.floor(partition / this.#nodes().length)) % own.length]
  }

  /** The live brokers, without the workers of those among them. */
  #nodes(): readonly number[] {
    const { live, workers } = this.#brokers
    if (workers.size === 0) return live
    const represented = new Set(live.flatMap((node) => workers.get(node) ?? []))
    return live.filter((node) => !represented.has(node))
  }
}
