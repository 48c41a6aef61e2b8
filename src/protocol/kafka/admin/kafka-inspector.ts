// SPDX-License-Identifier: Apache-2.0
// Describes Kafka connections, and diagnoses a consumer: ACLs, group, assignment, committed offsets and the topic itself.

import { ignoreFailure } from '#base/error'
import {
  type ClientInspector,
  type ConnectionDetail,
  counted,
  type DeliveryQuestion,
  FINDING,
  type Finding,
  listed,
  type ProbeRequest,
  quoted,
  similarName,
} from '#broker'
import { ScanBudget } from '#messaging'
import type { KafkaConnection } from '../connection/connection.ts'
import type { KafkaContext } from '../context.ts'
import type { Ends, PartitionEnds } from '../fetch/partition-ends.ts'
import type { GroupDescription, GroupDirectory, GroupOffset, Membership } from '../group/group-directory.ts'
import type { KafkaTopic, KafkaTopics } from '../topic/topic.ts'
import { viewAdviceOf } from '../topic/view/view-advice.ts'
import { isViewable } from '../topic/view/view-layout.ts'

interface Facts {
  readonly address: string
  readonly mayRead: boolean
  /** Groups that the client has tried to use, and still may not. */
  readonly deniedGroups: readonly string[]
}

const { cause, hint, good } = FINDING
const GROUPS_MAX = 3
const ACL_ADVICE = 'Allow it with an ACL rule or a Kafka ACL. A denial in either of them wins.'

export class KafkaInspector implements ClientInspector<Facts> {
  readonly #context: KafkaContext
  readonly #topics: KafkaTopics
  readonly #ends: PartitionEnds
  readonly #groups: GroupDirectory

  constructor(context: KafkaContext, topics: KafkaTopics, ends: PartitionEnds, groups: GroupDirectory) {
    this.#context = context
    this.#topics = topics
    this.#ends = ends
    this.#groups = groups
  }

  /** A client joins its group on one connection and fetches on others, so members are matched by client id and host. */
  async describe({ clientId = '', address }: KafkaConnection): Promise<ConnectionDetail> {
    const { memberships, isComplete } = await this.#groups.membershipsOf(clientId)
    const subscriptions = memberships
      .filter((member) => member.address === address)
      .flatMap((member) =>
        (member.topics ?? []).map((name) => ({ name, group: member.group, state: partitionsText(partitionsOf([member], name)) })),
      )
    return isComplete || subscriptions.length > 0 ? { subscriptions } : {}
  }

  probe({ permissions, address }: KafkaConnection, { topic, refusals }: ProbeRequest): Facts {
    return {
      address,
      mayRead: permissions.can('read', 'topic', topic, this.#topics.byName(topic)?.filter),
      deniedGroups: refusals.flatMap(({ group }) => (group === undefined || permissions.can('read', 'group', group) ? [] : group)),
    }
  }

  async diagnose(question: DeliveryQuestion<Facts>): Promise<readonly Finding[]> {
    const { topic: name, facts } = question
    const findings: Finding[] = []
    const deniedGroups = facts.flatMap((fact) => fact.deniedGroups)
    if (facts.some(({ mayRead }) => !mayRead)) findings.push(cause('denied', `The client may not read the topic '${name}'.`, ACL_ADVICE))
    if (deniedGroups.length > 0)
      findings.push(cause('group-denied', `The client may not use the group ${quoted(deniedGroups)}.`, ACL_ADVICE))
    const isDenied = findings.length > 0
    await this.#topics.upToDate()
    const topic = this.#topics.byName(name)
    if (topic === undefined) {
      const similar = similarName(
        name,
        this.#topics.all().map((known) => known.name),
      )
      const advice =
        'Create the topic or correct its name. Kafka clients read MQTT topics through a view: robustmq ctl kafka-views create NAME FILTER'
      return [...findings, cause('no-topic', `There is no Kafka topic '${name}'.${similar}`, advice)]
    }
    const before = await this.#endsOf(topic)
    findings.push(...(await this.#listenForOtherProtocols(question, before)))
    const ends = await this.#endsOf(topic)
    if (question.isConnected && !isDenied) findings.push(...(await this.#checkGroups(question, ends)))
    return [...findings, ...this.#checkTransactions(topic, ends), checkRecords(name, before, ends)]
  }

  /** Looks for messages that were published to the topic's name: stored ones, and any that pass this node while the operator waits. */
  async #listenForOtherProtocols({ topic, listen }: DeliveryQuestion<Facts>, ends: readonly Ends[]): Promise<readonly Finding[]> {
    let isPublished = false
    const stop = this.#context.shared.messaging.publisher.traffic.observe({
      add: (batch) => {
        isPublished ||= !batch.hasPacked && batch.topics.includes(topic)
      },
    })
    await listen().finally(stop)
    const advice = viewAdviceOf(this.#topics, topic)
    const finding = ends.some(({ first, end }) => end > first) ? hint : cause
    // The stored messages of a memory topic may be its relayed records.
    return advice !== undefined && (isPublished || (!this.#topics.byName(topic)?.isInMemory && (await this.#isStored(topic))))
      ? [finding('needs-view', advice.problem, advice.remedy)]
      : []
  }

  async #isStored(topic: string): Promise<boolean> {
    const { shared, partitions } = this.#context
    const logs = shared.messaging.store
      .logsOf(topic)
      .filter(isViewable)
      .map(({ id }) => id)
    await shared.messaging.store.confirm(logs)
    const ends = await Promise.all(logs.map((log) => partitions.endOfMatching(log, topic).catch(ignoreFailure)))
    return ends.some((end) => end !== undefined)
  }

  async #endsOf(topic: KafkaTopic): Promise<readonly Ends[]> {
    const partitions = Array.from({ length: topic.partitionCount }, (_, index) => ({ topic, index }))
    await this.#ends.catchUp(partitions)
    const budget = new ScanBudget(this.#context.ports.clock)
    return await Promise.all(partitions.map(({ index }) => this.#ends.of(topic, index, budget)))
  }

  #checkTransactions(topic: KafkaTopic, ends: readonly Ends[]): readonly Finding[] {
    const held = ends.flatMap(({ end }, index) => (this.#ends.ofLog(topic, index).stableEnd < end ? index : []))
    const text = `An open transaction holds back ${partitionsText(held)} from read_committed consumers.`
    return held.length === 0
      ? []
      : [hint('open-transaction', text, 'If this lasts, find its producer: robustmq ctl kafka-transactions list')]
  }

  async #checkGroups(question: DeliveryQuestion<Facts>, ends: readonly Ends[]): Promise<readonly Finding[]> {
    const { clientId, topic, facts } = question
    const { memberships, isComplete } = await this.#groups.membershipsOf(clientId)
    const own = memberships.filter((member) => !question.isComplete || facts.some(({ address }) => address === member.address))
    const subscribed = own.filter(({ topics }) => topics?.includes(topic) ?? true)
    if (subscribed.length === 0) return [checkUnsubscribed(topic, own, isComplete)]
    const findings: Finding[] = []
    if (subscribed.length > 1) {
      const idle = subscribed.filter((member) => partitionsOf([member], topic).length === 0).length
      const text = `${subscribed.length} consumers use this client id, ${idle} of them without a partition. The findings cover them together.`
      findings.push(hint('shared-id', text, 'Give each consumer its own client.id to tell them apart.'))
    }
    for (const name of [...new Set(subscribed.map(({ group }) => group))].slice(0, GROUPS_MAX)) {
      const partitions = partitionsOf(
        subscribed.filter(({ group }) => group === name),
        topic,
      )
      findings.push(...checkGroup(await this.#groups.describe(name), topic, partitions, ends))
    }
    return findings
  }
}

const partitionsOf = (members: readonly Membership[], topic: string): readonly number[] =>
  [...new Set(members.flatMap(({ assignment }) => assignment.find(({ name }) => name === topic)?.partitions ?? []))].sort((a, b) => a - b)

const partitionsText = (indexes: readonly number[]): string =>
  indexes.length === 0 ? 'no partition' : `partition${indexes.length === 1 ? '' : 's'} ${listed(indexes)}`

function checkUnsubscribed(topic: string, own: readonly Membership[], isComplete: boolean): Finding {
  if (!isComplete) return hint('groups-unknown', "The client's group was not found, but a node is not responding.")
  if (own.length === 0) {
    const advice =
      'That is normal with assign(). Otherwise it must subscribe and poll: a consumer that exceeds max.poll.interval.ms leaves its group.'
    return hint('no-group', 'The client is not a member of any consumer group.', advice)
  }
  const others = quoted(own.flatMap(({ topics = [] }) => topics)) || 'nothing'
  const text = `In the group ${quoted(own.map(({ group }) => group))}, the client subscribes to ${others}, and not to '${topic}'.`
  return cause('no-subscription', text, 'Correct the subscription in the client.')
}

function checkGroup(group: GroupDescription, topic: string, partitions: readonly number[], ends: readonly Ends[]): readonly Finding[] {
  const { name, state, memberCount } = group
  if (partitions.length === 0 && state !== 'Stable') {
    const advice = 'If this lasts, look for a member that keeps restarting or does not poll.'
    return [cause('rebalancing', `The group '${name}' is rebalancing (${state}), and the client has no partition yet.`, advice)]
  }
  if (partitions.length === 0) {
    const text = `The group '${name}' has ${counted(memberCount, 'member')} for ${counted(ends.length, 'partition')}, and the client has none.`
    return [cause('no-partitions', text, 'Add partitions, or give the client its own group.id if it must see every record.')]
  }
  const text = `In the group '${name}', the client is assigned ${partitionsText(partitions)} of ${ends.length}.`
  const isShared = partitions.length < ends.length || (group.type === 'share' && memberCount > 1)
  const assigned = new Set(partitions)
  const offsets = group.offsets.filter((offset) => offset.topic === topic && assigned.has(offset.partition))
  return [
    isShared ? hint('shared', text, 'Other members get the other records.') : good('assigned', text),
    ...checkOffsets(name, offsets, ends),
  ]
}

function* checkOffsets(group: string, offsets: readonly GroupOffset[], ends: readonly Ends[]): Iterable<Finding> {
  const where = (test: (offset: number | undefined, first: number, end: number) => boolean): readonly number[] =>
    offsets.flatMap(({ partition, offset, end }) => (test(offset, ends[partition]?.first ?? 0, end) ? partition : []))
  const advice = `With auto.offset.reset=latest, the default, existing records are skipped. To read them, stop the group and reset its offsets.`
  const uncommitted = where((offset, first, end) => offset === undefined && end > first)
  if (uncommitted.length > 0)
    yield hint('no-offset', `The group '${group}' has committed no offset for ${partitionsText(uncommitted)}.`, advice)
  const outside = where((offset, first, end) => offset !== undefined && (offset < first || offset > end))
  if (outside.length > 0)
    yield hint('offset-out-of-range', `The committed offset of ${partitionsText(outside)} lies outside the stored records.`, advice)
  const committed = offsets.filter(({ offset }) => offset !== undefined)
  const lag = committed.reduce((sum, offset) => sum + (offset.lag ?? 0), 0)
  const lastMs = Math.max(0, ...committed.map(({ committedAtMs = 0 }) => committedAtMs)) || undefined
  if (lag > 0) {
    const text = `The group's last commit is ${counted(lag, 'record')} behind on the client's partitions.`
    yield hint('lag', text, 'If the lag keeps growing, the client is slow, has paused its partitions, or does not commit.', lastMs)
  } else if (committed.length > 0 && uncommitted.length + outside.length === 0)
    yield good(
      'caught-up',
      "The group has committed the end of the client's partitions, so only new records are delivered.",
      undefined,
      lastMs,
    )
}

function checkRecords(topic: string, before: readonly Ends[], ends: readonly Ends[]): Finding {
  const grown = ends.flatMap(({ end }, index) => (end > (before[index]?.end ?? 0) ? index : []))
  if (grown.length > 0) return good('published', `Records are being produced to ${partitionsText(grown)} of '${topic}'.`)
  if (ends.some(({ first, end }) => end > first)) return good('published', `'${topic}' has records, but none was added during this check.`)
  const advice =
    'Check the producer and the retention of the topic, or send a test message. MQTT messages reach Kafka consumers only through a view.'
  return hint('not-published', `'${topic}' has no records.`, advice)
}
