// SPDX-License-Identifier: Apache-2.0
// What Kafka ACLs hide from a user, and the validation of quota requests.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OPERATION, PATTERN_TYPE, PERMISSION, RESOURCE_TYPE } from '../../../src/protocol/kafka/codec/acl-codes.ts'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { DELETE_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { ALTER_CLIENT_QUOTAS, DESCRIBE_CLIENT_QUOTAS } from '../../../src/protocol/kafka/quota/quota-services.ts'
import { CREATE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_TOPICS } from '../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { DESCRIBE_CLUSTER, DESCRIBE_LOG_DIRS } from '../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { LIST_PARTITION_REASSIGNMENTS } from '../../../src/protocol/kafka/topic/request/reassignments.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

const config = `
[kafka]
cluster_admins = ["admin"]
[security]
acl_default = "deny"
users = [{ user_name = "admin", password = "secret", superuser = true }, { user_name = "ann", password = "secret" }]
`

const errorsOf = (results: readonly { readonly error: number }[]): readonly number[] => results.map(({ error }) => error)

test('a user with a few Kafka ACLs', async (context) => {
  const { kafkaPort } = await startKafkaNode(context, { config })
  const loggedIn = async (userName: string): Promise<WireClient> => {
    const wire = await WireClient.connect(context, kafkaPort)
    await wire.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assert.equal((await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${userName}\0secret`) })).error, 0)
    return wire
  }
  const [admin, ann] = [await loggedIn('admin'), await loggedIn('ann')]
  const common = { patternType: PATTERN_TYPE.prefixed, principal: 'User:ann', host: '*', permission: PERMISSION.allow }
  await admin.call(CREATE_ACLS, {
    acls: [
      { ...common, resourceType: RESOURCE_TYPE.topic, name: 'new', operation: OPERATION.create },
      { ...common, resourceType: RESOURCE_TYPE.topic, name: 'seen', operation: OPERATION.describe },
      { ...common, resourceType: RESOURCE_TYPE.group, name: 'old', operation: OPERATION.delete },
    ],
  })
  await admin.call(CREATE_TOPICS, { topics: [{ name: 'seen' }] })

  await context.test('does not get the configs of a topic that it creates', async () => {
    const [created] = (await ann.call(CREATE_TOPICS, { topics: [{ name: 'new' }] })).topics
    assert.deepEqual([created?.error, created?.settings, created?.settingsError], [0, [], KAFKA_ERROR.topicAuthorizationFailed])
  })

  await context.test('learns nothing about disks and replicas', async () => {
    const responses = [await ann.call(DESCRIBE_LOG_DIRS, { topics: null }), await ann.call(LIST_PARTITION_REASSIGNMENTS, { topics: null })]
    assert.deepEqual(errorsOf(responses), [KAFKA_ERROR.clusterAuthorizationFailed, KAFKA_ERROR.clusterAuthorizationFailed])
    assert.equal((await ann.call(DESCRIBE_CLUSTER, { wantsOperations: true })).operations, 0)
  })

  await context.test('learns that a topic is missing only if it may describe the topic', async () => {
    const { topics } = await ann.call(DELETE_TOPICS, { topics: ['seen', 'seen-not', 'other'].map((name) => ({ name })) })
    const { topicAuthorizationFailed: denied, unknownTopicOrPartition: unknown } = KAFKA_ERROR
    assert.deepEqual(errorsOf(topics), [denied, unknown, denied])
  })

  await context.test('deletes a group by its ACL alone', async () => {
    const topics = [{ name: 'seen', partitions: [{ index: 0, offset: 0, metadata: '' }] }]
    await admin.call(OFFSET_COMMIT, { groupId: 'old', generation: -1, memberId: '', topics })
    assert.deepEqual(errorsOf((await ann.call(DELETE_GROUPS, { groupIds: ['old'] })).results), [0])
  })

  await context.test('gets no quota from a request that is ambiguous or out of range', async () => {
    const entryOf = (name: string, key: string, value: number, isRemoval = false) => ({
      entity: [{ type: 'user', name }],
      changes: [{ key, value, isRemoval }],
    })
    const twice = entryOf('ann', 'producer_byte_rate', 1000)
    const { entries } = await admin.call(ALTER_CLIENT_QUOTAS, {
      entries: [twice, twice, entryOf('bob', 'producer_byte_rate', 1e30), entryOf('eve', 'unknown_rate', 0, true)],
    })
    const { invalidRequest, unsupportedVersion } = KAFKA_ERROR
    assert.deepEqual(errorsOf(entries), [invalidRequest, invalidRequest, invalidRequest, 0])
    const quotasOf = (...types: readonly string[]) =>
      admin.call(DESCRIBE_CLIENT_QUOTAS, { components: types.map((entityType) => ({ entityType, matchType: 2, match: null })) })
    assert.deepEqual((await quotasOf()).quotas, [])
    assert.deepEqual(errorsOf([await quotasOf('ip'), await quotasOf('ip', 'user'), await quotasOf('other')]), [
      0,
      invalidRequest,
      unsupportedVersion,
    ])
  })
})
