// SPDX-License-Identifier: Apache-2.0
// Admin operations on the groups that this node coordinates.

import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ScanBudget } from '#messaging'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import type { HomeQueries } from '../../fetch/home-queries.ts'
import type { PartitionEnds, TopicPartition } from '../../fetch/partition-ends.ts'
import type { TimeSearch } from '../../fetch/time-search.ts'
import { hasPartition } from '../../topic/topic.ts'
import type { Topics } from '../../topic/topics.ts'
import type { Access } from '../coordinator.ts'
import { CONSUMER_PROTOCOL_TYPE, decodeAssignment, decodeSubscription } from '../core/consumer-protocol.ts'
import { COPIED_EPOCH } from '../core/offset-table.ts'
import type {
  CopiedOffsets,
  GroupDescription,
  GroupMember,
  GroupOffset,
  GroupPage,
  GroupSummary,
  Membership,
  OffsetReset,
  ResetTarget,
} from '../group-directory.ts'
import type { LoadedGroup } from '../loaded-group.ts'
import { assignorOf, memberViews } from '../member-views.ts'
import type { GroupDeps } from '../service/group-deps.ts'
import type { ShareState } from '../share-state.ts'
import { type Lag, LagCalculator, sumOf } from './lag.ts'

export interface OffsetLookups {
  readonly ends: Pick<PartitionEnds, 'of' | 'count' | 'catchUp' | 'ofUnavailable' | 'startRound'>
  readonly search: Pick<TimeSearch, 'firstSince'>
  readonly homeQueries: Pick<HomeQueries, 'firstSince'>
  readonly shares: ShareState
  readonly topics: Pick<Topics, 'stored'>
}

/** `isWhole`: false while some groups of the node could not be read. */
export type LocalGroupPage = Omit<GroupPage, 'missing'> & { readonly isWhole: boolean }

/** Per node. Many clients keep their library's default id. */
export const MEMBERSHIPS_MAX = 1000

export class LocalGroups {
  readonly #deps: GroupDeps
  readonly #lookups: OffsetLookups
  readonly #share: LoopShare

  constructor(deps: GroupDeps, lookups: OffsetLookups) {
    this.#deps = deps
    this.#lookups = lookups
    this.#share = new LoopShare(deps.ports.clock)
  }

  coordinatorOf(name: string): Promise<number> {
    return this.#deps.coordinator.nodeOf(name)
  }

  async page(after: string | undefined, limit: number, topic: string | undefined): Promise<LocalGroupPage> {
    const { coordinator, topics } = this.#deps
    const isWhole = await coordinator.loadAll()
    const topicId = topics.byName(topic ?? '')?.id ?? ''
    const all = [...coordinator.groups.values()].filter((group) => topic === undefined || this.#topicIdsOf(group).has(topicId))
    const following = all.filter(({ id }) => after === undefined || id > after).sort((one, other) => (one.id < other.id ? -1 : 1))
    const calculator = this.#newCalculator()
    const groups: GroupSummary[] = []
    for (const group of following.slice(0, limit)) {
      await this.#share.enter()
      groups.push(await this.#summaryOf(group, calculator))
    }
    return { groups, next: following.length > limit ? groups.at(-1)?.name : undefined, total: all.length, isWhole }
  }

  async membershipsOf(clientId: string): Promise<readonly Membership[]> {
    const found: Membership[] = []
    for (const { id: group, members } of [...this.#deps.coordinator.groups.values()]) {
      if (members.protocolType !== CONSUMER_PROTOCOL_TYPE && members.type !== 'share') continue
      await this.#share.enter()
      for (const { clientId: id, host, metadata, assignment } of memberViews(this.#deps.topics, members)) {
        if (id !== clientId) continue
        found.push({
          group,
          address: host.replace(/^\//, ''),
          topics: decodeSubscription(metadata),
          assignment: decodeAssignment(assignment),
        })
        if (found.length === MEMBERSHIPS_MAX) return found
      }
    }
    return found
  }

  describe(name: string): Promise<GroupDescription> {
    return this.#use(name, 'find', async (group) => {
      const { topics } = this.#deps
      const calculator = this.#newCalculator()
      const { generation, protocolType, type } = group.members
      const assignor = assignorOf(group.members)
      const members = memberViews(topics, group.members).map(({ memberId, instanceId, clientId, host, assignment }) => ({
        memberId,
        instanceId: instanceId ?? undefined,
        clientId,
        address: host.replace(/^\//, ''),
        assignment: protocolType === CONSUMER_PROTOCOL_TYPE || type === 'share' ? decodeAssignment(assignment) : [],
      }))
      const offsets = await this.#offsetsOf(group, type === 'share' ? [] : members, calculator)
      return { ...(await this.#summaryOf(group, calculator)), generation, assignor, members, offsets }
    })
  }

  async resetOffsets(name: string, reset: OffsetReset): Promise<readonly GroupOffset[]> {
    const { ports } = this.#deps
    const found = await this.#targetsOf(name, reset, this.#newCalculator())
    return await this.#use(name, 'create', async (group) => {
      if (group.members.size > 0 || !group.staged.isEmpty) throw failureOf(name, KAFKA_ERROR.nonEmptyGroup)
      const committedAtMs = ports.clock.realtime()
      const { members } = group
      group.step(() => {
        if (members.type === 'share') members.trackTopics(found.map(({ topic }) => topic.name))
        else
          for (const { topic, index, offset } of found)
            group.offsets.set(topic.id, index, { offset, leaderEpoch: -1, metadata: '', committedAtMs })
      })
      if (!(await group.saved())) throw failureOf(name, KAFKA_ERROR.notCoordinator)
      if (members.type === 'share') {
        if (!(await group.confirmed())) throw failureOf(name, KAFKA_ERROR.notCoordinator)
        await Promise.all(found.map((partition) => this.#lookups.shares.reset(name, partition, partition.offset)))
      }
      await this.#deps.announceReader(found.map(({ topic }) => topic.filter ?? topic.name))
      return found.map(({ topic, index, offset, end, lag, isLagEstimated }) => ({
        topic: topic.name,
        partition: index,
        offset,
        committedAtMs,
        end,
        lag,
        isLagEstimated,
        memberId: undefined,
      }))
    })
  }

  /**
   * The offsets get no leader epoch: clients would ignore metadata with a lower one than that of the other cluster (D-1952). Consumers can
   * read a mirror's topic, so a copy never rewinds what they have consumed here (D-4253).
   */
  async copyOffsets(name: string, { topic: wanted, isShare, offsets }: CopiedOffsets): Promise<void> {
    await this.#deps.topics.upToDate()
    await this.#use(name, 'create', async (group) => {
      const topic = this.#lookups.topics.stored(wanted.name)
      if (topic?.id !== wanted.id || topic.unfinished === undefined)
        throw new PlatformError(ERROR_CODES.conflict, `the Kafka topic '${wanted.name}' is no longer being copied`)
      if (topic.unfinished !== 'hidden' && group.members.size > 0) throw failureOf(name, KAFKA_ERROR.nonEmptyGroup)
      const share = isShare ? group.step(() => group.asShare()) : undefined
      if (isShare !== (group.members.type === 'share'))
        throw new PlatformError(ERROR_CODES.conflict, `the group '${name}' is ${isShare ? 'no longer' : 'now'} a share group`)
      const committedAtMs = this.#deps.ports.clock.realtime()
      group.step(() => {
        if (share !== undefined) share.trackTopics([topic.name], () => topic)
        else
          for (const { partition, ...one } of offsets) {
            const own = group.offsets.get(topic.id, partition)
            if (own === undefined || own.leaderEpoch === COPIED_EPOCH || own.offset < one.offset || topic.unfinished === 'hidden')
              group.offsets.set(topic.id, partition, { ...one, leaderEpoch: COPIED_EPOCH, committedAtMs })
          }
      })
      if (!(await group.confirmed())) throw failureOf(name, KAFKA_ERROR.notCoordinator)
      const advance = async ({ partition: index, offset }: CopiedOffsets['offsets'][number]): Promise<void> => {
        const own = await this.#lookups.shares.progressOf(name, { topic, index })
        if (own === undefined || own.start < offset) await this.#lookups.shares.reset(name, { topic, index }, offset)
      }
      if (isShare) await Promise.all(offsets.map(advance))
    })
  }

  /** A partition without an offset counts from its start, if the group reads its topic: some clients commit only where they have read. */
  async countSkipped(name: string, reset: OffsetReset): Promise<number> {
    const calculator = this.#newCalculator()
    const targets = await this.#targetsOf(name, reset, calculator)
    return await this.#use(name, 'find', async (group) => {
      const ids = new Set(group.topicIds)
      let skipped = 0
      for (const { topic, index, lag } of targets.filter((target) => ids.has(target.topic.id))) {
        const before = (await calculator.positionsOf(group, topic, [index])).get(index) ?? (await calculator.lagOf(topic, index, 0))
        skipped += Math.max(0, before.lag - lag)
      }
      return skipped
    })
  }

  async delete(name: string): Promise<void> {
    const error = await this.#use(name, 'find', (group) => this.#deps.coordinator.delete(group))
    if (error !== KAFKA_ERROR.none) throw failureOf(name, error)
  }

  async #targetsOf(name: string, reset: OffsetReset, calculator: LagCalculator) {
    await this.#deps.topics.upToDate()
    const partitions = await this.#partitionsOf(name, reset)
    await this.#lookups.ends.catchUp(partitions)
    const targets: (TopicPartition & Lag & { readonly offset: number; readonly end: number })[] = []
    for (const partition of partitions) {
      const { offset, end } = await this.#locate(partition, reset.to)
      targets.push({ ...partition, offset, end, ...(await calculator.lagOf(partition.topic, partition.index, offset)) })
    }
    return targets
  }

  #newCalculator(): LagCalculator {
    return new LagCalculator(this.#deps.topics, this.#lookups.ends, this.#lookups.shares, new ScanBudget(this.#deps.ports.clock))
  }

  async #use<T>(name: string, access: Access, found: (group: LoadedGroup) => T | Promise<T>): Promise<T> {
    return await this.#deps.coordinator.use(name, access, found, (error) => {
      throw failureOf(name, error)
    })
  }

  /** The topics in which the group has offsets, or to which its members subscribe. */
  #topicIdsOf({ topicIds, members }: LoadedGroup): ReadonlySet<string> {
    const subscribed = [...(members.subscribedTopics() ?? [])].flatMap((name) => this.#deps.topics.byName(name)?.id ?? [])
    return new Set([...topicIds, ...subscribed])
  }

  async #summaryOf(group: LoadedGroup, calculator: LagCalculator): Promise<GroupSummary> {
    const { state, type, protocolType, size } = group.members
    const lags = await calculator.lagByTopic(group, this.#topicIdsOf(group))
    return {
      name: group.id,
      state,
      type,
      protocolType,
      coordinator: this.#deps.brokers.self,
      memberCount: size,
      topics: [...lags.keys()].sort(),
      ...sumOf([...lags.values()]),
    }
  }

  async #offsetsOf(group: LoadedGroup, members: readonly GroupMember[], calculator: LagCalculator): Promise<readonly GroupOffset[]> {
    const { topics } = this.#deps
    const owners = new Map<string, Map<number, string>>()
    for (const { memberId, assignment } of members) {
      for (const { name, partitions } of assignment) {
        const ofTopic = owners.get(name) ?? new Map<number, string>()
        owners.set(name, ofTopic)
        for (const partition of partitions) ofTopic.set(partition, memberId)
      }
    }
    const rows: GroupOffset[] = []
    const ids = this.#topicIdsOf(group)
    for (const topic of topics.all().filter(({ id, name }) => ids.has(id) || owners.has(name))) {
      const positions = await calculator.lagsOf(group, topic)
      for (const [partition, ends] of (await calculator.endsOf(topic)).entries()) {
        const { offset, committedAtMs, lag, isLagEstimated } = positions.get(partition) ?? {}
        const memberId = owners.get(topic.name)?.get(partition)
        if (lag !== undefined || memberId !== undefined)
          rows.push({ topic: topic.name, partition, offset, committedAtMs, end: ends.end, lag, isLagEstimated, memberId })
      }
    }
    return rows
  }

  async #partitionsOf(name: string, reset: OffsetReset): Promise<readonly TopicPartition[]> {
    const { topics } = this.#deps
    const ids = reset.topic === undefined ? await this.#use(name, 'find', ({ topicIds }) => new Set(topicIds)) : undefined
    const chosen = topics.all().filter((topic) => ids?.has(topic.id) ?? topic.name === reset.topic)
    if (ids === undefined && chosen.length === 0) throw new PlatformError(ERROR_CODES.notFound, `there is no Kafka topic '${reset.topic}'`)
    return chosen.flatMap((topic) => {
      const indexes = [...new Set(reset.partitions ?? new Array(topic.partitionCount).keys())]
      const { name: topicName } = topic
      const missing = indexes.find((index) => !hasPartition(topic, index))
      if (missing !== undefined) throw new PlatformError(ERROR_CODES.notFound, `the Kafka topic '${topicName}' has no partition ${missing}`)
      return indexes.map((index) => ({ topic, index }))
    })
  }

  async #locate({ topic, index }: TopicPartition, to: ResetTarget): Promise<{ readonly offset: number; readonly end: number }> {
    const { first, end } = await this.#lookups.ends.of(topic, index)
    if (to === 'earliest') return { offset: first, end }
    if (to === 'latest') return { offset: end, end }
    const wanted = 'offset' in to ? to.offset : ((await this.#firstSince({ topic, index }, to.timeMs)) ?? end)
    return { offset: Math.min(end, Math.max(first, wanted)), end }
  }

  async #firstSince(partition: TopicPartition, timeMs: number): Promise<number | undefined> {
    const { search, homeQueries } = this.#lookups
    if (partition.topic.isInMemory) return await homeQueries.firstSince(partition, timeMs)
    const log = this.#deps.topics.logOf(partition.topic, partition.index)
    return log === undefined ? undefined : (await search.firstSince(partition, log, timeMs))?.offset
  }
}

export function failureOf(name: string, error: KafkaError): PlatformError {
  if (error === KAFKA_ERROR.groupIdNotFound || error === KAFKA_ERROR.invalidGroupId)
    return new PlatformError(ERROR_CODES.notFound, `there is no consumer group '${name}'`)
  if (error === KAFKA_ERROR.nonEmptyGroup)
    return new PlatformError(ERROR_CODES.conflict, `the consumer group '${name}' has members or open transactions; stop them first`)
  if (error === KAFKA_ERROR.policyViolation)
    return new PlatformError(
      ERROR_CODES.quotaExceeded,
      `the consumer group '${name}' is not created: its node has kafka.groups_max of them`,
    )
  return new PlatformError(ERROR_CODES.notReady, `the consumer group '${name}' has no coordinator at the moment; try again`)
}
