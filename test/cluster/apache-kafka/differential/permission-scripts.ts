// SPDX-License-Identifier: Apache-2.0
// What a user can do and see through every request, under one set of ACLs after another.
import { must } from '#base/assert'
import { SimRandom } from '../../../sim/world/random.ts'
import { sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import {
  alterShareOffset,
  commitOffsets,
  consumerJoin,
  deleteGroup,
  deleteOffset,
  deleteShareOffsets,
  describeConsumerGroup,
  describeGroup,
  describeShareGroup,
  describeShareOffsets,
  fetchOffsets,
  findCoordinator,
  heartbeat,
  joinGroup,
  leaveGroup,
  offsetsOf,
  shareAcknowledge,
  shareFetch,
  shareHeartbeat,
  shareMemberId,
  sharePartition,
  syncGroup,
} from './group-requests.ts'
import type { Pair } from './pair.ts'
import { fetchFrom, produce, request } from './raw-requests.ts'
import { errorCodes, metadata, type Request, type Response, type Wire } from './wire.ts'

export interface Users {
  readonly admin: Wire
  /** Has only the ACLs that a script gives it. */
  readonly alice: Wire
}

const RESOURCE = Object.freeze({ topic: 2, broker: 4, group: 32 })
const OPERATIONS = {
  TOPIC: ['READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'ALL'],
  GROUP: ['READ', 'DELETE', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'ALL'],
  TRANSACTIONAL_ID: ['WRITE', 'DESCRIBE'],
  CLUSTER: ['CREATE', 'DELETE', 'ALTER', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'IDEMPOTENT_WRITE'],
} as const

/** Each grant is a resource type and an operation. */
const GRANTS: readonly (readonly string[])[] = [
  [],
  ...Object.entries(OPERATIONS).flatMap(([type, operations]) => operations.map((operation) => [`${type} ${operation}`])),
  ...['DESCRIBE', 'READ', 'WRITE'].map((operation) => ['GROUP ALL', 'TRANSACTIONAL_ID ALL', `TOPIC ${operation}`]),
  ['TRANSACTIONAL_ID WRITE', 'TOPIC ALL'],
]

const DESCRIBING_CLUSTER = ['DescribeCluster', 'DescribeLogDirs', 'DescribeQuorum', 'ListPartitionReassignments', 'ListConfigResources']

const namesOf = (prefix: string) => ({
  topic: `${prefix}topic`,
  missing: `${prefix}missing`,
  classic: `${prefix}classic`,
  consumers: `${prefix}consumers`,
  share: `${prefix}share`,
  transaction: `${prefix}transaction`,
})

type Names = ReturnType<typeof namesOf>

type Requests = Readonly<Record<string, Request>>

/** The requests that delete something come last. */
const requestsOf = (names: Names): Requests => ({
  ...topicRequests(names),
  ...groupRequests(names),
  ...transactionRequests(names),
  ...clusterRequests(names),
  ...deletions(names),
})

function topicRequests({ topic, missing, classic, consumers, share }: Names): Requests {
  const ofTopic = (name: string) => ({
    Metadata: metadata([name]),
    DescribeTopicPartitions: request('DESCRIBE_TOPIC_PARTITIONS', 0, { topics: [{ name }] }),
    Produce: produce(name, sentBatch([{ value: 'v' }])),
    Fetch: fetchFrom(name, 0),
    ListOffsets: request('LIST_OFFSETS', 9, { replicaId: -1, topics: [{ name, partitions: [{ timestamp: -1 }] }] }),
    OffsetForLeaderEpoch: request('OFFSET_FOR_LEADER_EPOCH', 4, { replicaId: -1, topics: [{ topic: name, partitions: [{}] }] }),
    DescribeProducers: request('DESCRIBE_PRODUCERS', 0, { topics: [{ name, partitionIndexes: [0] }] }),
    CreateTopics: request('CREATE_TOPICS', 7, { topics: [{ name, numPartitions: 1, replicationFactor: 1 }], validateOnly: true }),
    CreatePartitions: request('CREATE_PARTITIONS', 3, {
      topics: [{ name, count: 2, assignments: null }],
      timeoutMs: 10_000,
      validateOnly: true,
    }),
    DeleteRecords: request('DELETE_RECORDS', 2, { topics: [{ name, partitions: [{}] }], timeoutMs: 10_000 }),
    ...configRequests(RESOURCE.topic, name, 'retention.ms'),
    OffsetCommit: commitOffsets(classic, offsetsOf(name, 0)),
    OffsetFetch: fetchOffsets(classic, name),
    DescribeShareGroupOffsets: describeShareOffsets(share, name),
    AlterShareGroupOffsets: alterShareOffset(share, name, 0),
    ConsumerGroupHeartbeat: consumerJoin(`${consumers}-2`, 'm', [name]),
    ShareGroupHeartbeat: shareHeartbeat(`${share}-2`, shareMemberId(2), 0, [name]),
  })
  return {
    ...ofTopic(topic),
    ...suffixed(ofTopic(missing), 'of a missing topic'),
    'Metadata of all': metadata(null),
    'Metadata by id': metadata([], { topics: [{ name: null, topicId: `<${topic}>` }] }),
    'Fetch by id': request('FETCH', 17, { topics: [{ topicId: `<${topic}>`, partitions: [{ partitionMaxBytes: 1000 }] }] }),
    'DescribeTopicPartitions of all': request('DESCRIBE_TOPIC_PARTITIONS', 0),
  }
}

const groupRequests = ({ topic, missing, classic, consumers, share }: Names): Requests => ({
  FindCoordinator: findCoordinator(classic),
  JoinGroup: joinGroup(classic, { memberId: 'm' }),
  'JoinGroup with a wrong timeout': joinGroup(classic, { sessionTimeoutMs: 1 }),
  SyncGroup: syncGroup(classic, 'm', 1),
  Heartbeat: heartbeat(classic, 'm', 1),
  LeaveGroup: leaveGroup(classic, 'm'),
  'OffsetFetch of all': fetchOffsets(classic, null),
  ListGroups: request('LIST_GROUPS', 5),
  DescribeGroups: describeGroup(classic),
  'DescribeGroups of a missing group': describeGroup(missing),
  ConsumerGroupDescribe: describeConsumerGroup(consumers),
  ShareGroupDescribe: describeShareGroup(`${share}-active`),
  'DescribeShareGroupOffsets of all': describeShareOffsets(share, null),
  ShareFetch: shareFetch(`${share}-active`, shareMemberId(1), 0, sharePartition(topic), { maxWaitMs: 0 }),
  ShareAcknowledge: shareAcknowledge(`${share}-active`, shareMemberId(1), -1, []),
  ...suffixed(configRequests(RESOURCE.group, classic, 'consumer.session.timeout.ms'), 'of a group'),
})

function transactionRequests({ topic, classic, transaction }: Names): Requests {
  const producer = { transactionalId: transaction, producerId: '<producer>', producerEpoch: '<epoch>' }
  return {
    'FindCoordinator of a transaction': findCoordinator(transaction, 1),
    'InitProducerId without a transactional id': request('INIT_PRODUCER_ID', 5, { transactionalId: null }),
    InitProducerId: request('INIT_PRODUCER_ID', 5, { transactionalId: `${transaction}-2`, transactionTimeoutMs: 60_000 }),
    AddPartitionsToTxn: request('ADD_PARTITIONS_TO_TXN', 3, {
      v3AndBelowTransactionalId: transaction,
      v3AndBelowProducerId: '<producer>',
      v3AndBelowProducerEpoch: '<epoch>',
      v3AndBelowTopics: [{ name: topic, partitions: [0] }],
    }),
    AddOffsetsToTxn: request('ADD_OFFSETS_TO_TXN', 4, { ...producer, groupId: classic }),
    TxnOffsetCommit: request('TXN_OFFSET_COMMIT', 4, { ...producer, groupId: classic, topics: offsetsOf(topic, 0) }),
    DescribeTransactions: request('DESCRIBE_TRANSACTIONS', 0, { transactionalIds: [transaction] }),
    ListTransactions: request('LIST_TRANSACTIONS', 1),
    EndTxn: request('END_TXN', 4, { ...producer, committed: false }),
  }
}

const clusterRequests = ({ topic }: Names): Requests => ({
  DescribeCluster: request('DESCRIBE_CLUSTER', 1, { includeClusterAuthorizedOperations: true }),
  'DescribeConfigs of a broker': request('DESCRIBE_CONFIGS', 4, { resources: [{ resourceType: RESOURCE.broker, resourceName: '1' }] }),
  ListConfigResources: request('LIST_CONFIG_RESOURCES', 1, { resourceTypes: [RESOURCE.topic, RESOURCE.group] }),
  DescribeLogDirs: request('DESCRIBE_LOG_DIRS', 4, { topics: null }),
  DescribeQuorum: request('DESCRIBE_QUORUM', 1, { topics: [{ topicName: '__cluster_metadata', partitions: [{}] }] }),
  ElectLeaders: request('ELECT_LEADERS', 2, { topicPartitions: [{ topic, partitions: [0] }] }),
  AlterPartitionReassignments: request('ALTER_PARTITION_REASSIGNMENTS', 0, { topics: [{ name: topic, partitions: [{}] }] }),
  ListPartitionReassignments: request('LIST_PARTITION_REASSIGNMENTS', 0),
  DescribeAcls: request('DESCRIBE_ACLS', 3, { ...ANY_ACL, principalFilter: null }),
  CreateAcls: request('CREATE_ACLS', 3, {
    creations: [{ resourceType: 2, resourceName: 'unused', principal: 'User:bob', host: '*', operation: 3, permissionType: 3 }],
  }),
  DeleteAcls: request('DELETE_ACLS', 3, { filters: [{ ...ANY_ACL, principalFilter: 'User:bob' }] }),
  DescribeUserScramCredentials: request('DESCRIBE_USER_SCRAM_CREDENTIALS', 0),
  AlterUserScramCredentials: request('ALTER_USER_SCRAM_CREDENTIALS', 0, { deletions: [{ name: 'nobody', mechanism: 1 }] }),
  DescribeClientQuotas: request('DESCRIBE_CLIENT_QUOTAS', 1),
  AlterClientQuotas: request('ALTER_CLIENT_QUOTAS', 1, {
    entries: [{ entity: [{ entityType: 'user', entityName: 'bob' }], ops: [{ key: 'producer_byte_rate', value: 1000 }] }],
    validateOnly: true,
  }),
})

const deletions = ({ topic, missing, classic, share }: Names): Requests => ({
  OffsetDelete: deleteOffset(classic, topic),
  DeleteShareGroupOffsets: deleteShareOffsets(share, topic),
  DeleteGroups: deleteGroup(`${classic}-2`),
  'DeleteTopics of a missing topic': request('DELETE_TOPICS', 5, { topicNames: [missing], timeoutMs: 10_000 }),
  'DeleteTopics by id': request('DELETE_TOPICS', 6, { topics: [{ topicId: `<${topic}>` }], timeoutMs: 10_000 }),
})

const ANY_ACL = { resourceTypeFilter: 1, resourceNameFilter: null, patternTypeFilter: 1, hostFilter: null, operation: 1, permissionType: 1 }

const suffixed = (requests: Readonly<Record<string, Request>>, suffix: string) =>
  Object.fromEntries(Object.entries(requests).map(([name, one]) => [`${name} ${suffix}`, one]))

function configRequests(resourceType: number, resourceName: string, name: string) {
  const change = { resources: [{ resourceType, resourceName, configs: [{ name, value: '50000' }] }], validateOnly: true }
  return {
    DescribeConfigs: request('DESCRIBE_CONFIGS', 4, { resources: [{ resourceType, resourceName, configurationKeys: null }] }),
    AlterConfigs: request('ALTER_CONFIGS', 2, change),
    IncrementalAlterConfigs: request('INCREMENTAL_ALTER_CONFIGS', 1, change),
  }
}

/** What a response gives away: its error codes, the resources that it names, the authorized operations, and whether it has configs. */
function disclosedBy(response: Response, names: Names): unknown {
  const text = JSON.stringify(response)
  return {
    errors: errorCodes(response),
    names: Object.values(names).filter((name) => text.includes(`"${name}"`)),
    hasConfigs: text.includes('"configs":[{'),
    operations: [...new Set(text.match(/(?<=uthorizedOperations":)[1-9]\d*/g))],
  }
}

/** The deliberate difference that a request shows under these grants, if any. */
function acceptedFor(name: string, grants: readonly string[]): { readonly accepted?: string } {
  const has = (...wanted: readonly string[]): boolean => wanted.some((grant) => grants.includes(grant))
  const isOpen = {
    FindCoordinator: !has('GROUP READ', 'GROUP DELETE', 'GROUP DESCRIBE', 'GROUP ALL'),
    'InitProducerId without a transactional id': !has('TOPIC WRITE', 'TOPIC ALL', 'CLUSTER IDEMPOTENT_WRITE'),
  }[name]
  if (name.startsWith('DeleteRecords') && has('CLUSTER DELETE')) return { accepted: 'cluster-grant' }
  if (isOpen) return { accepted: 'open-requests' }
  if (DESCRIBING_CLUSTER.includes(name) && has('CLUSTER DESCRIBE_CONFIGS', 'CLUSTER ALTER_CONFIGS')) return { accepted: 'describe-cluster' }
  if (name.includes('GroupHeartbeat') && has('GROUP ALL') && has('TOPIC DESCRIBE', 'TOPIC WRITE'))
    return { accepted: 'subscribe-needs-read' }
  return {}
}

async function createResources(pair: Pair, admin: Wire, { topic, classic, consumers, share, transaction }: Names): Promise<void> {
  const onlyErrors = { view: errorCodes }
  const untilAssigned = { ...onlyErrors, until: ({ assignment }: Response) => assignment.topicPartitions.length > 0 }
  await admin.createTopic(topic, 1)
  await pair.step('alterConfigs', { type: 'GROUP', name: classic, changes: [{ key: 'consumer.session.timeout.ms', value: '50000' }] })
  for (const group of [classic, `${classic}-2`]) await admin.send(commitOffsets(group, offsetsOf(topic, 0)))
  await admin.eventually(consumerJoin(consumers, 'm', [topic]), untilAssigned)
  await admin.eventually(shareHeartbeat(`${share}-active`, shareMemberId(1), 0, [topic]), untilAssigned)
  await admin.send(alterShareOffset(share, topic, 0), onlyErrors)
  await admin.send(request('INIT_PRODUCER_ID', 5, { transactionalId: transaction, transactionTimeoutMs: 60_000 }), {
    ...onlyErrors,
    learn: ({ producerId, producerEpoch }) => ({ producer: producerId, epoch: producerEpoch }),
  })
}

/** Resolves when both brokers enforce exactly these ACLs for the user. */
async function setAcls(pair: Pair, acls: readonly object[]): Promise<void> {
  const principals = ['User:alice', 'User:*']
  await pair.step('deleteAcls', { filters: principals.map((principal) => ({ principal })) })
  await pair.eventually<unknown[]>('describeAcls', {}, { until: ({ length }) => length === 0 })
  const created = await pair.step<object>('createAcls', { acls: acls.map((acl) => ({ principal: principals[0], ...acl })) })
  await pair.eventually<unknown[]>('describeAcls', {}, { until: ({ length }) => length === Object.keys(created).length })
}

export async function everyRequest(pair: Pair, { admin, alice }: Users): Promise<void> {
  for (const [at, grants] of GRANTS.entries()) {
    const prefix = `p${at}-`
    const names = namesOf(prefix)
    await createResources(pair, admin, names)
    const acls = grants
      .map((grant) => grant.split(' '))
      .map(([type, operation]) => ({
        type,
        operation,
        ...(type === 'CLUSTER' ? { name: 'kafka-cluster' } : { name: prefix, pattern: 'PREFIXED' }),
      }))
    await setAcls(pair, acls)
    for (const [name, one] of Object.entries(requestsOf(names)))
      await pair.script(`every request: ${name} with [${grants.join(', ')}]`, () =>
        alice.send(one, { view: (response) => disclosedBy(response, names), ...acceptedFor(name, grants) }),
      )
  }
}

/** Literal, prefixed and wildcard ACLs that allow and deny, for users and hosts, decide the same operations on both brokers. */
export async function seededAcls(pair: Pair, { admin, alice }: Users, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const names = ['a', 'ab', 'abc', 'b'].map((name) => `s${seed}${name}`)
  for (const name of names) {
    await admin.createTopic(name, 1)
    await admin.send(commitOffsets(name, offsetsOf(name, 0)))
  }
  for (let round = 0; round < 15; round++) {
    const acls = Array.from({ length: random.range(2, 14) }, () => {
      const type = random.pick(['TOPIC', 'GROUP'] as const)
      return {
        type,
        name: random.pick([...names, '*']),
        pattern: random.pick(['LITERAL', 'PREFIXED']),
        principal: random.pick(['User:alice', 'User:*']),
        host: random.pick(['*', '*', '127.0.0.1', '192.0.2.1']),
        operation: random.pick(OPERATIONS[type]),
        permission: random.chance(0.25) ? 'DENY' : 'ALLOW',
      }
    })
    await setAcls(pair, acls)
    const topicsOf = ({ topics }: Response) =>
      topics.map(
        ({ name, errorCode, topicAuthorizedOperations }: Response) => `${name} ${errorCode} ${Math.max(0, topicAuthorizedOperations)}`,
      )
    await alice.send(metadata(names), { view: topicsOf })
    for (const name of names) {
      await alice.send(describeGroup(name))
      for (const one of [fetchFrom(name, 0), produce(name, sentBatch([{ value: 'v' }])), commitOffsets(name, offsetsOf(name, 0))])
        await alice.send(one, { view: errorCodes })
      await pair.step('describeAcls', { filter: { name, pattern: random.pick(['ANY', 'MATCH', 'LITERAL', 'PREFIXED']) } })
    }
  }
  await setAcls(pair, [])
}

export async function clusterGrants(pair: Pair, alice: Wire, superuser: Wire): Promise<void> {
  await setAcls(pair, [
    { type: 'CLUSTER', name: 'kafka-cluster', operation: 'CREATE' },
    { type: 'TOPIC', name: 'denied', operation: 'ALL', permission: 'DENY' },
  ])
  const { CreateTopics: create, AlterClientQuotas: alter } = requestsOf({ ...namesOf(''), topic: 'denied' })
  await alice.send(must(create, 'the request is listed'), { view: ({ topics }) => topics[0].errorCode, accepted: 'cluster-grant' })
  await superuser.send(must(alter, 'the request is listed'), { view: errorCodes, accepted: 'superusers' })
}
