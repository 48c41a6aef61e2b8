// SPDX-License-Identifier: Apache-2.0
// Which broker clients are sent to for a partition, and which nodes have it. Any broker can serve any partition: the leader of its log does so with one hop less (D-823).
import type { PartitionClient } from '#contract/client/partition-client'
import type { Brokers } from '../cluster/brokers.ts'
import type { KafkaContext } from '../context.ts'
import type { KafkaTopics } from './topic.ts'
import type { KnownTopic } from './topics.ts'

export interface PartitionPlace {
  /** A live broker. */
  readonly leader: number
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
  readonly offline: readonly number[]
}

type PlaceContext = Pick<KafkaContext, 'config'> & { readonly partitions: Pick<PartitionClient, 'placeOf'> }

export class PartitionPlaces {
  readonly #context: PlaceContext
  readonly #topics: Pick<KafkaTopics, 'logOf'>
  readonly #brokers: Pick<Brokers, 'live' | 'pick'>

  constructor(context: PlaceContext, topics: Pick<KafkaTopics, 'logOf'>, brokers: Pick<Brokers, 'live' | 'pick'>) {
    this.#context = context
    this.#topics = topics
    this.#brokers = brokers
  }

  /** How many replicas a partition gets, as far as there are brokers for them. `wanted`: undefined for the usual number. */
  replicationFactor(wanted: number | undefined): number {
    return Math.min(wanted ?? this.#context.config().engine.defaultReplicas, this.#brokers.live.length)
  }

  of(topic: KnownTopic, partition: number): PartitionPlace {
    const { live } = this.#brokers
    const log = this.#topics.logOf(topic, partition)
    const place = log === undefined ? undefined : this.#context.partitions.placeOf(log)
    const logLeader = place?.leader
    const leader = logLeader !== undefined && live.includes(logLeader) ? logLeader : this.#inTurn(topic, partition)
    if (place === undefined || place.replicas.length === 0) {
      // It is empty, so every broker has all of it.
      const first = live.indexOf(leader)
      const replicas = [...live.slice(first), ...live.slice(0, first)].slice(0, this.replicationFactor(topic.replicas))
      return { leader, replicas, inSync: replicas, offline: [] }
    }
    // Tools take the first replica for the preferred leader.
    const replicas = [...place.replicas].sort((a, b) => Number(b === leader) - Number(a === leader) || a - b)
    // Where storage has nodes of its own, the list of brokers says nothing about them.
    const areBrokers = replicas.some((node) => live.includes(node))
    const offline = areBrokers ? replicas.filter((node) => !live.includes(node)) : []
    return { leader, replicas, inSync: replicas.filter((node) => !offline.includes(node)), offline }
  }

  /** The broker that is first produced to makes the log and leads it, so the partitions of a topic are dealt out evenly. */
  #inTurn(topic: KnownTopic, partition: number): number {
    const { live } = this.#brokers
    return live[(live.indexOf(this.#brokers.pick(topic.id)) + partition) % live.length] as number
  }
}
