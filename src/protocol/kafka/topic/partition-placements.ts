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

/** A placement with the inputs that it depends on, besides its leader. */
interface Computed {
  readonly node: number
  readonly factor: number | undefined
  readonly replicas: readonly number[]
  readonly placement: PartitionPlacement
}

/** What one response knows of its client, and has computed so far. */
interface View {
  readonly near: readonly number[]
  readonly listed: Candidates
  /** By leader. */
  readonly known: Map<number, readonly Computed[]>
}

/** Searching more placements of one leader would cost more than computing one. */
const SIMILAR_MAX = 16

export const isSameNodes = (a: readonly number[], b: readonly number[]): boolean =>
  a.length === b.length && a.every((node, at) => node === b[at])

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

  /** `listed` are the brokers with the client's listener. */
  of(topic: KnownTopic, index: number, listed: Candidates = this.#brokers): PartitionPlacement {
    return this.#place(topic, index, { near: [], listed, known: new Map() })
  }

  /**
   * Returns a function that gives the placements of all partitions of a topic. Few of them differ, so each is computed once, and the
   * function must not be kept beyond this turn of the event loop. One of `near`, the brokers of the client's zone, is named as the leader.
   */
  survey(near: readonly number[], listed: Candidates): (topic: KnownTopic) => (partition: number) => PartitionPlacement {
    const view = { near, listed, known: new Map() }
    return (topic) => {
      if (topic.shared === undefined) return (partition) => this.#place(topic, partition, view)
      const byLog = Array.from({ length: Math.min(topic.shared.logs, topic.partitionCount) }, (_, index) => this.#place(topic, index, view))
      return (partition) => byLog[partition % byLog.length] as PartitionPlacement
    }
  }

  #place(topic: KnownTopic, index: number, { near, listed, known }: View): PartitionPlacement {
    const partition = topic.shared === undefined ? index : index % topic.shared.logs
    const { live } = this.#brokers
    const log = this.#topics.logOf(topic, partition)
    const place = log === undefined ? undefined : this.#context.partitions.replicaSetOf(log)
    const logLeader = (near.length > 0 ? nearestOf(near, place, log ?? partition) : undefined) ?? place?.leader
    const node = logLeader !== undefined && live.includes(logLeader) ? logLeader : this.#roundRobin(topic, partition)
    const preferred = this.#workerOf(node, topic, partition) ?? node
    const leader = listed.live.includes(preferred) ? preferred : inTurn(listed, topic, partition)
    if (topic.isInMemory) return atHome(this.#topics.homes.homeOf(topic, index) ?? leader, listed)
    // Tools take the first replica for the preferred leader, and verify a reassignment by the order of the replicas.
    const assignment = log === undefined ? undefined : this.#context.placement?.().assignmentOf(log)
    const replicas = place?.replicas ?? []
    if (replicas.length > 0 && assignment?.isPinned === true) return this.#ofWritten(replicas, leader, assignment.voters)
    const similar = known.get(leader) ?? []
    const same = similar.find((other) => other.node === node && other.factor === topic.replicas && isSameNodes(other.replicas, replicas))
    if (same !== undefined) return same.placement
    const placement = replicas.length === 0 ? this.#ofUnwritten(topic, leader, node) : this.#ofWritten(replicas, leader, [node])
    if (similar.length < SIMILAR_MAX) known.set(leader, [...similar, { node, factor: topic.replicas, replicas, placement }])
    return placement
  }

  /** The replicas in `order` come first. */
  #ofWritten(unordered: readonly number[], leader: number, order: readonly number[]): PartitionPlacement {
    const rankOf = (replica: number): number => (order.includes(replica) ? order.indexOf(replica) : order.length)
    const replicas = unordered.toSorted((a, b) => rankOf(a) - rankOf(b) || a - b)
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
