// SPDX-License-Identifier: Apache-2.0
// One member's requests to its coordinator, in the classic group protocol. They ride out a coordinator's failover.
import { backoffMs } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CONSUMER_PROTOCOL_TYPE, decodeAssignment, encodeSubscription } from '../../group/core/consumer-protocol.ts'
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../group/message/member-messages.ts'
import { OFFSET_COMMIT } from '../../group/message/offset-messages.ts'
import { isBlocking, kafkaErrorOf, throwIfError } from '../client-error.ts'
import type { KafkaClient, TopicMetadata } from '../kafka-client.ts'
import { type CommittedOffset, committedOffsets, type TopicPartition } from '../offsets.ts'
import { assignRoundRobin, ROUND_ROBIN, subscribersOf } from './round-robin.ts'

/** The session timeout, which bounds how long a dead node keeps its partitions. */
const SESSION_MS = 10_000
const REBALANCE_MS = 60_000
const BACKOFF = { initialMs: 100, maxMs: 1_000 } as const
/** The coordinator holds JoinGroup and SyncGroup, which must not delay LeaveGroup. */
const REBALANCE_OPTIONS = { channel: 'rebalance', waitMs: REBALANCE_MS } as const
/** The last version that names topics. */
const OFFSET_COMMIT_VERSION_MAX = 9
const REJOIN_ERRORS: readonly (number | undefined)[] = [
  KAFKA_ERROR.rebalanceInProgress,
  KAFKA_ERROR.illegalGeneration,
  KAFKA_ERROR.unknownMemberId,
  KAFKA_ERROR.memberIdRequired,
]

export const requiresRejoin = (error: unknown): boolean => REJOIN_ERRORS.includes(kafkaErrorOf(error))

export interface PartitionOffset extends TopicPartition {
  readonly offset: number
}

/** A method that rejects with an error for which `requiresRejoin` holds asks for another `join`. */
export class GroupMember {
  readonly #client: KafkaClient
  readonly #clock: Clock
  readonly #groupId: string
  readonly #sleeper: Sleeper
  #memberId = ''
  #generation = -1
  /** The partition counts from which this member, as the leader, has made the assignment. */
  #assignedCounts: ReadonlyMap<string, number> = new Map()
  #isStopping = false

  constructor(client: KafkaClient, clock: Clock, groupId: string) {
    this.#client = client
    this.#clock = clock
    this.#groupId = groupId
    this.#sleeper = new Sleeper(clock)
  }

  /** Resolves with the assigned partitions. */
  join(topics: readonly string[]): Promise<readonly TopicPartition[]> {
    return this.#retrying(async () => {
      const assignment = await this.#sync(await this.#joinGroup(topics))
      // A kafkajs leader assigns its own topics to every member.
      return decodeAssignment(assignment)
        .filter(({ name }) => topics.includes(name))
        .flatMap(({ name, partitions }) => partitions.map((partition) => ({ topic: name, partition })))
    })
  }

  /** Whether this member leads the group, and a topic has gained or lost partitions since its assignment. */
  async isAssignmentStale(): Promise<boolean> {
    const counts = this.#assignedCounts
    const topics = await this.#client.topics([...counts.keys()])
    return topics.some(({ name, error, partitions }) => error === KAFKA_ERROR.none && partitions.length !== counts.get(name))
  }

  heartbeat(): Promise<void> {
    const request = this.#identity()
    return this.#retrying(async () => {
      const { error } = await this.#client.requestCoordinator(this.#groupId, HEARTBEAT, request)
      throwIfError(error, `sending a heartbeat to the group ${this.#groupId}`)
    })
  }

  committed(topics: readonly TopicMetadata[]): Promise<readonly CommittedOffset[]> {
    const requested = topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(({ index }) => index) }))
    return this.#retrying(() => committedOffsets(this.#client, this.#groupId, requested))
  }

  async commit(offsets: readonly PartitionOffset[]): Promise<void> {
    if (offsets.length === 0) return
    const topics = [...groupBy(offsets, ({ topic }) => topic)].map(([name, ofTopic]) => ({
      name,
      partitions: ofTopic.map(({ partition, offset }) => ({ index: partition, offset, metadata: '' })),
    }))
    const request = { ...this.#identity(), topics }
    await this.#retrying(async () => {
      const response = await this.#client.requestCoordinator(this.#groupId, OFFSET_COMMIT, request, {
        versionMax: OFFSET_COMMIT_VERSION_MAX,
      })
      for (const { name, partitions } of response.topics)
        for (const { index, error } of partitions) throwIfError(error, `committing ${name}-${index} for the group ${this.#groupId}`)
    })
  }

  /** From now on, no request is repeated. */
  stopRetrying(): void {
    this.#isStopping = true
    this.#sleeper.wake()
  }

  async leave(): Promise<void> {
    const { groupId, memberId } = this.#identity()
    if (memberId === '') return
    await this.#client.requestCoordinator(groupId, LEAVE_GROUP, { groupId, memberId, members: [{ memberId, instanceId: null }] })
  }

  #identity(): { readonly groupId: string; readonly generation: number; readonly memberId: string } {
    return { groupId: this.#groupId, generation: this.#generation, memberId: this.#memberId }
  }

  /** Resolves with the assignments of all members if this one is the leader. */
  async #joinGroup(topics: readonly string[]): Promise<ReturnType<typeof assignRoundRobin>> {
    const request = {
      ...this.#identity(),
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocols: [{ name: ROUND_ROBIN, metadata: encodeSubscription(topics) }],
    }
    const response = await this.#client.requestCoordinator(this.#groupId, JOIN_GROUP, request, REBALANCE_OPTIONS)
    const { error, memberId, generation, leader, members } = response
    if (error === KAFKA_ERROR.none || error === KAFKA_ERROR.memberIdRequired) this.#memberId = memberId
    else if (error === KAFKA_ERROR.unknownMemberId) this.#memberId = ''
    throwIfError(error, `joining the group ${this.#groupId}`)
    this.#generation = generation
    this.#assignedCounts = new Map()
    if (leader !== memberId) return []
    const subscribers = subscribersOf(members)
    const metadata = await this.#client.metadata([...new Set(subscribers.flatMap((subscriber) => subscriber.topics))])
    this.#assignedCounts = new Map(metadata.topics.map(({ name, partitions }) => [name, partitions.length]))
    return assignRoundRobin(subscribers, this.#assignedCounts)
  }

  async #sync(assignments: ReturnType<typeof assignRoundRobin>): Promise<Buffer> {
    const request = { ...this.#identity(), protocolType: CONSUMER_PROTOCOL_TYPE, protocolName: ROUND_ROBIN, assignments }
    const { error, assignment } = await this.#client.requestCoordinator(this.#groupId, SYNC_GROUP, request, REBALANCE_OPTIONS)
    throwIfError(error, `joining the group ${this.#groupId}`)
    return assignment
  }

  /** Repeats `attempt` during an outage, for as long as the session would last. */
  async #retrying<Result>(attempt: () => Promise<Result>): Promise<Result> {
    const deadlineMs = this.#clock.monotonic() + SESSION_MS
    for (let retry = 0; ; retry++) {
      try {
        return await attempt()
      } catch (error) {
        const isOutage = isPlatformError(error) && !isBlocking(error) && !requiresRejoin(error)
        if (!isOutage || this.#isStopping || this.#clock.monotonic() >= deadlineMs) throw error
        this.#client.forgetCoordinator(this.#groupId)
        await this.#sleeper.sleep(backoffMs(BACKOFF, retry))
        if (this.#isStopping) throw error
      }
    }
  }
}
