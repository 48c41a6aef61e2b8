// SPDX-License-Identifier: Apache-2.0
// Membership in the classic and the consumer group protocol.
import { encodeAssignment } from '../../../../src/protocol/kafka/group/core/consumer-protocol.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { until } from '../../eventually.ts'
import {
  commitOffsets,
  consumerHeartbeat,
  consumerJoin,
  deleteGroup,
  deleteOffset,
  describeConsumerGroup,
  describeGroup,
  describeShareGroup,
  fetchOffsets,
  heartbeat,
  joinGroup,
  leaveGroup,
  offsetsOf,
  shareHeartbeat,
  shareMemberId,
  subscription,
  syncGroup,
} from './group-requests.ts'
import type { Pair } from './pair.ts'
import { errorCodes, metadata, type Response, Wire, type WireOptions } from './wire.ts'

const ONLY_ERRORS = { view: errorCodes }
/** The value of an epoch means nothing to a client. */
const EPOCHS = ['memberEpoch', 'groupEpoch', 'assignmentEpoch']
/** Kafka matches patterns against new topics every ten seconds. */
const REBALANCE_MS = 40_000

const asMember = (name: string): WireOptions => ({ learn: ({ memberId }) => ({ [name]: memberId }) })
const inState = (state: string): WireOptions => ({ until: ({ groups }) => groups[0].groupState === state })
const withEpoch = (name: string): WireOptions => ({
  learn: ({ memberEpoch }) => ({ [name]: memberEpoch }),
  omit: [...EPOCHS, 'heartbeatIntervalMs'],
})
const sentBy = (memberId: string, generationIdOrMemberEpoch: number | string, groupInstanceId: string | null = null) => ({
  memberId,
  generationIdOrMemberEpoch,
  groupInstanceId,
})
const assign = (memberId: string, ...partitions: readonly number[]) => ({
  memberId,
  assignment: encodeAssignment([{ name: 'joined', partitions }]).toString('base64'),
})

export async function classicRebalance(pair: Pair): Promise<void> {
  const wire = new Wire(pair)
  const group = 'classic'
  await wire.createTopic('joined', 3)
  await wire.createTopic('not-joined', 1)
  const offsets = offsetsOf('joined', 0)
  /** What current, outdated and unknown members and an administrator can do in the present state. */
  const probe = async (generation: number): Promise<void> => {
    for (const [member, claimed] of [
      ['<a>', generation],
      ['<a>', generation + 1],
      ['<a>', -1],
      ['nobody', generation],
      ['', -1],
    ] as const) {
      await wire.send(heartbeat(group, member, claimed))
      await wire.send(commitOffsets(group, offsets, sentBy(member, claimed)))
    }
    await wire.send(syncGroup(group, '<a>', generation + 1))
    await wire.send(syncGroup(group, 'nobody', generation))
    await wire.send(leaveGroup(group, 'nobody'))
    for (const topic of ['joined', 'not-joined']) await wire.send(deleteOffset(group, topic))
    await wire.send(describeConsumerGroup(group), ONLY_ERRORS)
    await wire.send(describeGroup(group))
    await pair.step('describeConsumerGroup', { group })
    await pair.step('describeClassicGroup', { group })
    await pair.step('listGroups', { prefix: group })
  }

  await wire.send(joinGroup(group), asMember('a'))
  await wire.send(joinGroup(group, { memberId: '<a>' }))
  await probe(1)
  await wire.send(syncGroup(group, '<a>', 1, { protocolName: 'other' }))
  await wire.send(syncGroup(group, '<a>', 1, { assignments: [assign('<a>', 0, 1, 2)] }))
  await wire.send(syncGroup(group, '<a>', 1))
  await probe(1)
  await wire.send(deleteGroup(group))
  for (const fields of [{ protocolType: 'connect' }, { protocols: [subscription('other')] }, { protocols: [] }, { memberId: 'nobody' }])
    await wire.send(joinGroup(group, fields), ONLY_ERRORS)

  const protocols = [subscription('sticky', 'joined'), subscription('range', 'joined')]
  await wire.send(joinGroup(group, { protocols }), asMember('b'))
  const joining = wire.send(joinGroup(group, { memberId: '<b>', protocols }))
  await wire.eventually(describeGroup(group), inState('PreparingRebalance'))
  await probe(1)
  await wire.send(syncGroup(group, '<a>', 1))
  await Promise.all([joining, wire.send(joinGroup(group, { memberId: '<a>' }))])
  await Promise.all([wire.send(syncGroup(group, '<b>', 2)), wire.send(syncGroup(group, '<a>', 2, { assignments: [assign('<a>', 0)] }))])
  await wire.send(joinGroup(group, { memberId: '<b>', protocols }))
  await probe(2)

  await wire.send(leaveGroup(group, '<a>'))
  await wire.send(heartbeat(group, '<b>', 2))
  await wire.send(joinGroup(group, { memberId: '<b>', protocols }))
  await wire.send(leaveGroup(group, '<b>'))
  await probe(4)
  await wire.send(deleteGroup(group))
  await wire.send(fetchOffsets(group, null))
}

export async function unknownGroups(pair: Pair): Promise<void> {
  const wire = new Wire(pair)
  await wire.createTopic('unknown', 1)
  for (const group of ['missing', '']) {
    for (const request of [
      joinGroup(group, { memberId: 'm' }),
      joinGroup(group, { sessionTimeoutMs: 10 }),
      joinGroup(group, { sessionTimeoutMs: 100_000_000 }),
      syncGroup(group, 'm', 1),
      heartbeat(group, 'm', 1),
      leaveGroup(group, 'm'),
      commitOffsets(group, offsetsOf('unknown', 0), sentBy('m', 1), 8),
      commitOffsets(group, offsetsOf('no-topic', 0)),
      deleteOffset(group, 'unknown'),
      describeConsumerGroup(group),
      describeShareGroup(group),
      deleteGroup(group),
    ])
      await wire.send(request, ONLY_ERRORS)
    for (const request of [describeGroup(group, 5), describeGroup(group), fetchOffsets(group, 'unknown'), fetchOffsets(group, null)])
      await wire.send(request)
    for (const op of ['describeConsumerGroup', 'describeClassicGroup', 'removeMembers']) await pair.step(op, { group })
    await pair.step('removeMembers', { group, instances: ['i'] })
  }
  for (const request of [
    consumerHeartbeat('missing', 'm', 1),
    shareHeartbeat('missing', shareMemberId(1), 1),
    commitOffsets('missing', offsetsOf('unknown', 0), sentBy('m', 1)),
  ])
    await wire.send(request, { ...ONLY_ERRORS, accepted: 'member-of-unknown-group' })
  await wire.send(joinGroup('brief', { sessionTimeoutMs: 1000 }), { ...ONLY_ERRORS, accepted: 'group-limits' })
  for (const [at, fields] of [
    { memberId: '' },
    { instanceId: '' },
    { rackId: '' },
    { memberEpoch: -2 },
    { memberEpoch: -3 },
    { rebalanceTimeoutMs: -1 },
    { subscribedTopicNames: null },
    { topicPartitions: [{ topicId: '<unknown>', partitions: [0] }] },
    { serverAssignor: 'other' },
    { subscribedTopicRegex: '(' },
    { subscribedTopicRegex: '(?=a)' },
    { subscribedTopicNames: [] },
    { subscribedTopicNames: ['no-topic', 'not a name'] },
  ].entries())
    await wire.send(consumerJoin(`odd-join-${at}`, 'm', ['unknown'], fields), ONLY_ERRORS)
}

export async function classicStaticMembers(pair: Pair): Promise<void> {
  const wire = new Wire(pair)
  const group = 'static-classic'
  await wire.createTopic(group, 1)
  const join = (fields = {}, version = 9) => joinGroup(group, { groupInstanceId: 'i', ...fields }, version)
  await wire.send(join(), asMember('first'))
  await wire.send(syncGroup(group, '<first>', 1, { groupInstanceId: 'i', assignments: [assign('<first>', 0)] }))
  await wire.send(join({}, 8), asMember('second'))
  await wire.send(join(), asMember('third'))
  await wire.send(syncGroup(group, '<third>', 1, { groupInstanceId: 'i' }))
  for (const member of ['<first>', '<third>'])
    for (const instance of ['i', 'other', null]) {
      await wire.send(heartbeat(group, member, 1, instance))
      await wire.send(commitOffsets(group, offsetsOf(group, 0), sentBy(member, 1, instance)))
    }
  await wire.send(join({ memberId: '<first>' }), ONLY_ERRORS)
  await wire.send(leaveGroup(group, '<first>', 'i'))
  await wire.send(describeGroup(group))
  await pair.step('removeMembers', { group, instances: ['other'] })
  await pair.step('removeMembers', { group, instances: ['i'] })
  await wire.send(heartbeat(group, '<third>', 1, 'i'))
  await wire.send(describeGroup(group))
}

export async function consumerReconciliation(pair: Pair): Promise<void> {
  const wire = new Wire(pair)
  const group = 'reconciled'
  await wire.createTopic(group, 2)
  await wire.createTopic('reconciled-too', 1)
  const owns = (...partitions: readonly number[]) => ({ topicPartitions: [{ topicId: `<${group}>`, partitions }] })
  const join = (member: string, instanceId: string) =>
    consumerJoin(group, member, [group], { instanceId, serverAssignor: 'range', rackId: 'r' })
  /** Which commits and fetches of member a count, with each epoch that it has had. */
  const probe = async (...epochs: readonly string[]): Promise<void> => {
    for (const epoch of [...epochs, 1000, -1]) {
      for (const offsets of [offsetsOf(group, 0), offsetsOf(group, 1), offsetsOf('reconciled-too', 0)])
        await wire.send(commitOffsets(group, offsets, sentBy('a', epoch)))
      await wire.send(fetchOffsets(group, group, { memberId: 'a', memberEpoch: epoch }), ONLY_ERRORS)
    }
    await wire.send(describeConsumerGroup(group), { omit: EPOCHS })
    await pair.step('describeConsumerGroup', { group })
    await pair.step('listGroups', { prefix: group, types: ['consumer'] })
  }

  await wire.send(join('a', 'i1'), withEpoch('first'))
  await wire.send(consumerHeartbeat(group, 'a', '<first>', owns(0, 1)), withEpoch('first'))
  await probe('<first>')
  await wire.send(join('b', 'i2'), withEpoch('b'))
  await wire.send(consumerHeartbeat(group, 'a', '<first>'), withEpoch('first'))
  await probe('<first>')
  await wire.send(consumerHeartbeat(group, 'a', '<first>', owns(0)), { ...withEpoch('second'), ...ONLY_ERRORS })
  await wire.send(consumerHeartbeat(group, 'b', '<b>'), withEpoch('b'))
  await probe('<first>', '<second>')
  await wire.send(consumerHeartbeat(group, 'a', '<first>', owns(0)), ONLY_ERRORS)
  for (const request of [
    consumerHeartbeat(group, 'a', '<first>', owns(0, 1)),
    consumerHeartbeat(group, 'a', 1000),
    consumerHeartbeat(group, 'nobody', 1),
    consumerHeartbeat(group, 'nobody', -1),
    consumerHeartbeat(group, 'nobody', 1, { instanceId: 'i1' }),
    consumerHeartbeat(group, 'a', '<second>', { instanceId: 'other' }),
    join('c', 'i1'),
    commitOffsets(group, offsetsOf(group, 0)),
    commitOffsets(group, offsetsOf(group, 0), sentBy('nobody', 1, 'i1')),
    fetchOffsets(group, group, { memberId: 'nobody', memberEpoch: 1 }),
    deleteOffset(group, group),
    deleteOffset(group, 'reconciled-too'),
    deleteGroup(group),
    describeGroup(group),
    describeShareGroup(group),
    shareHeartbeat(group, shareMemberId(1), 0, [group]),
    heartbeat(group, 'a', 1),
  ])
    await wire.send(request, ONLY_ERRORS)
  await wire.send(describeGroup(group, 5), { view: ({ groups }) => groups[0].groupState, accepted: 'old-describe-groups' })

  await wire.send(consumerHeartbeat(group, 'b', -2, { instanceId: 'i2' }), ONLY_ERRORS)
  await wire.send(describeConsumerGroup(group), { omit: EPOCHS })
  await wire.send(join('c', 'i2'), withEpoch('c'))
  await wire.send(consumerHeartbeat(group, 'b', '<b>', { instanceId: 'i2' }), ONLY_ERRORS)
  await pair.step('removeMembers', { group, instances: ['i2'] })
  await wire.send(consumerHeartbeat(group, 'a', '<second>'), withEpoch('third'))
  await probe('<first>', '<second>', '<third>')
  await wire.send(consumerHeartbeat(group, 'a', -1), ONLY_ERRORS)
  await probe('<third>')
  await pair.step('deleteGroups', { groups: [group] })
}

/** Members join, leave and change their topics. The range assignor orders static members, so both brokers must assign alike. */
export async function seededMembership(pair: Pair, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const wire = new Wire(pair)
  const group = `churn-${seed}`
  const topics = [`${group}-a`, `${group}-b`, `${group}-c`]
  for (const topic of topics) await wire.createTopic(topic, random.range(1, 7))
  const members = new Set<string>()
  const tracked = (member: string): WireOptions => ({
    learn: ({ memberEpoch, assignment }) => ({
      [member]: memberEpoch,
      ...(assignment && { [`${member} owns`]: assignment.topicPartitions }),
    }),
    view: errorCodes,
  })
  const beat = (member: string, fields = {}): Promise<Response> =>
    wire.send(consumerHeartbeat(group, member, `<${member}>`, { topicPartitions: `<${member} owns>`, ...fields }), tracked(member))
  // A member learns what to revoke, confirms it, and then receives what the others have revoked. Kafka's coordinator sees a change of
  // the topics a little after its broker, and then needs further rounds.
  const compareSettled = async (): Promise<void> => {
    await until(async () => {
      for (let round = 0; round < 3; round++) for (const each of members) await beat(each)
      const { groups } = await wire.send(describeConsumerGroup(group), { view: errorCodes })
      return ['Stable', 'Empty'].includes(groups[0].groupState)
    })
    await wire.send(describeConsumerGroup(group), { omit: EPOCHS })
  }
  for (let step = 0; step < 25; step++) {
    const member = random.pick(['m1', 'm2', 'm3', 'm4'])
    const subscribedTopicNames = topics.filter(() => random.chance(0.7))
    if (!members.has(member)) {
      members.add(member)
      await wire.send(consumerJoin(group, member, subscribedTopicNames, { instanceId: member, serverAssignor: 'range' }), tracked(member))
    } else if (random.chance(0.6)) await beat(member, { subscribedTopicNames })
    else {
      members.delete(member)
      await wire.send(consumerHeartbeat(group, member, -1), ONLY_ERRORS)
    }
    await compareSettled()
  }
  await pair.step('deleteTopics', { names: [topics[0]] })
  await wire.eventually(metadata(topics), { view: errorCodes, until: (response) => errorCodes(response).length > 0 })
  await compareSettled()
}

export async function javaConsumers(pair: Pair, protocol: 'classic' | 'consumer'): Promise<void> {
  const group = `java-${protocol}`
  const start = (client: string, subscribed: object, properties = {}) =>
    pair.step('startMember', {
      client: `${group}-${client}`,
      ...subscribed,
      properties: {
        'group.id': group,
        'group.protocol': protocol,
        'auto.offset.reset': 'earliest',
        'metadata.max.age.ms': '500',
        ...(protocol === 'classic' && { 'heartbeat.interval.ms': '200' }),
        ...properties,
      },
    })
  const untilStable = (members: number, partitions: number) =>
    pair.eventually<Response>(
      'describeConsumerGroup',
      { group },
      {
        timeoutMs: REBALANCE_MS,
        until: (found) =>
          found.state === 'Stable' &&
          Object.values<Response>(found.members).filter((one) => one.partitions === partitions).length === members,
      },
    )
  await pair.createTopic(`${group}-1`, 4)
  await pair.step('open', { client: group, kind: 'producer' })
  await pair.step(
    'send',
    { client: group, records: [0, 1, 2, 3].map((partition) => ({ topic: `${group}-1`, partition, value: `v${partition}` })) },
    { view: () => null },
  )

  await start('a', { [protocol === 'classic' ? 'pattern' : 'serverPattern']: `${group}-\\d` })
  await pair.eventually<Response>(
    'memberState',
    { client: `${group}-a` },
    { timeoutMs: REBALANCE_MS, until: ({ values }) => values?.length === 4 },
  )
  await start('b', { topics: [`${group}-1`] }, { 'group.instance.id': 'b' })
  await untilStable(2, 2)
  await pair.step('alterGroupOffsets', { group, offsets: [{ partition: `${group}-1-0`, offset: 0 }] })
  await pair.step('deleteGroupOffsets', { group, partitions: [`${group}-1-0`] })
  await pair.step('deleteGroups', { groups: [group] })
  await pair.step('listGroups', { prefix: group, states: ['Stable'] })
  await pair.step('listGroups', { prefix: group, states: ['Empty'] })

  await pair.step('close', { client: `${group}-b` })
  await pair.step('removeMembers', { group, instances: ['b'] })
  await untilStable(1, 4)
  await pair.step('createPartitions', { topic: `${group}-1`, count: 5 })
  await untilStable(1, 5)
  await pair.createTopic(`${group}-2`, 1)
  await untilStable(1, 6)
  await pair.step('close', { client: `${group}-a` })
  await pair.step('describeConsumerGroup', { group })
  await pair.step('listGroupOffsets', { group, partitions: [0, 1, 2, 3].map((index) => `${group}-1-${index}`) })
  await pair.step('removeMembers', { group })
}

/** A classic member and a KIP-848 member in one group. */
export async function migration(pair: Pair): Promise<void> {
  const group = 'migrating'
  const start = (client: string, protocol: string, properties = {}) =>
    pair.step('startMember', { client, topics: [group], properties: { 'group.id': group, 'group.protocol': protocol, ...properties } })
  const untilStable = (type: string, ...counts: readonly number[]) =>
    pair.eventually<Response>(
      'describeConsumerGroup',
      { group },
      {
        timeoutMs: REBALANCE_MS,
        until: (found) =>
          found.state === 'Stable' &&
          found.type === type &&
          Object.values<Response>(found.members)
            .map(({ partitions }) => partitions)
            .join() === counts.join(),
      },
    )
  await pair.createTopic(group, 4)
  await start('old', 'classic', { 'heartbeat.interval.ms': '200' })
  await untilStable('Classic', 4)
  await start('new', 'consumer')
  await untilStable('Consumer', 2, 2)
  await pair.step('close', { client: 'new' })
  await untilStable('Classic', 4)
  await pair.step('close', { client: 'old' })
}

export async function groupConfigs(pair: Pair): Promise<void> {
  const resource = { type: 'GROUP', name: 'configured' }
  const valid = {
    'consumer.session.timeout.ms': '50000',
    'consumer.heartbeat.interval.ms': '6000',
    'share.auto.offset.reset': 'by_duration:PT1H',
    'share.isolation.level': 'read_committed',
    'share.record.lock.duration.ms': '20000',
    'share.delivery.count.limit': '3',
    'share.partition.max.record.locks': '200',
    'share.renew.acknowledge.enable': 'false',
    'share.session.timeout.ms': '50000',
    'share.heartbeat.interval.ms': '6000',
  }
  const untilSet = (keys: readonly string[], value: string) =>
    pair.eventually('describeConfigs', { ...resource, keys }, { until: (configs) => JSON.stringify(configs).includes(value) })
  await pair.step('describeConfigs', { ...resource, keys: Object.keys(valid).filter((key) => !key.includes('heartbeat')) })
  for (const key of [...Object.keys(valid), 'no.such.config'])
    for (const value of ['-1', 'nonsense', '']) await pair.step('alterConfigs', { ...resource, changes: [{ key, value }] })
  await pair.step('alterConfigs', { ...resource, changes: Object.entries(valid).map(([key, value]) => ({ key, value })) })
  await untilSet(Object.keys(valid), 'PT1H')
  const wire = new Wire(pair)
  await wire.send(consumerJoin(resource.name, 'm', ['no-topic']), { omit: EPOCHS })
  await pair.step('alterConfigs', { ...resource, changes: [{ key: 'share.isolation.level', value: 'read_committed', op: 'APPEND' }] })
  await pair.step('alterConfigs', { ...resource, changes: [{ key: 'no.such.config', op: 'DELETE' }] })
  await pair.step('alterConfigs', { ...resource, changes: [{ key: 'share.auto.offset.reset', op: 'DELETE' }] })
  await untilSet(['share.auto.offset.reset'], 'latest')
  await pair.step('alterConfigs', { ...resource, name: '', changes: [{ key: 'share.auto.offset.reset', value: 'earliest' }] })
  for (const [key, value] of [
    ['consumer.assignment.interval.ms', '500'],
    ['errors.deadletterqueue.topic.name', 'dlq.configured'],
  ])
    await pair.step('alterConfigs', { ...resource, changes: [{ key, value }], validateOnly: true }, { accepted: 'group-configs' })
}
