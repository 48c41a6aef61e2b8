// SPDX-License-Identifier: Apache-2.0
// Kafka's admin clients manage users, ACLs and quotas in a cluster that was upgraded from the previous release.

import assert from 'node:assert/strict'
import { pbkdf2Sync } from 'node:crypto'
import { test } from 'node:test'
import { Admin } from '@platformatic/kafka'
import kafkajs, { type AclEntry, type SASLOptions } from 'kafkajs'
import { connectAsync } from 'mqtt'
import { DELETE_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { ALTER_CLIENT_QUOTAS } from '../../../src/protocol/kafka/quota/quota-services.ts'
import { CREATE_ACLS, DELETE_ACLS, DESCRIBE_ACLS } from '../../../src/protocol/kafka/security/acl-api.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../src/protocol/kafka/security/sasl.ts'
import { ALTER_USER_SCRAM_CREDENTIALS, DESCRIBE_USER_SCRAM_CREDENTIALS } from '../../../src/protocol/kafka/security/scram-services.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { eventually, until } from '../eventually.ts'
import { PREVIOUS_RELEASE } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { startKafkaCluster } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

const { AclResourceTypes: TYPE, AclOperationTypes: OPERATION, AclPermissionTypes: PERMISSION, ResourcePatternTypes: PATTERN } = kafkajs
const password = 'secret'
const config = `[security]
acl_default = "deny"
users = [{ user_name = "admin", password = "secret", superuser = true }, { user_name = "root", password = "secret", superuser = true }]
acl = [{ permission = "allow", action = "all", topics = ["news"] }]`

const ACL = { resourceType: 2, name: 'bulk', patternType: 3, principal: 'User:bulk', host: '*', operation: 3, permission: 3 }

const aclOf = (resourceType: number, operation: number, more: Partial<AclEntry> = {}): AclEntry => ({
  resourceType,
  operation,
  resourceName: 'shop.',
  resourcePatternType: PATTERN.PREFIXED,
  principal: 'User:ann',
  host: '*',
  permissionType: PERMISSION.ALLOW,
  ...more,
})

function credential(name: string, mechanism: number, iterations = 4096) {
  const salt = Buffer.from(`salt of ${name}`)
  return {
    name,
    mechanism,
    iterations,
    salt,
    saltedPassword: pbkdf2Sync(password, salt, iterations, 32 * mechanism, `sha${256 * mechanism}`),
  }
}

const errorsOf = (results: readonly { readonly error: number }[]): number[] => results.map(({ error }) => error)

test('users, ACLs and quotas through the Kafka protocol', async (context) => {
  const { executable } = buildReleased(PREVIOUS_RELEASE)
  const { cluster, bootstrap, kafkaPortOf } = await startKafkaCluster(context, {
    executable,
    config,
    settingsOf: () => ['kafka.cluster_admins=admin'],
  })
  const brokers = bootstrap.split(',')
  const restart = async (node: number): Promise<void> => {
    await cluster.process(node).stop()
    await (await cluster.spawn(node)).untilReady()
  }
  const wireOf = async (userName: string, node = 1): Promise<WireClient> => {
    const wire = await WireClient.connect(context, kafkaPortOf(node))
    await wire.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assert.equal((await wire.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${userName}\0${password}`) })).error, 0)
    return wire
  }
  const kafkaOf = (username: string, mechanism = 'scram-sha-256') =>
    new kafkajs.Kafka({ brokers, sasl: { mechanism, username, password } as SASLOptions, logLevel: 0, connectionTimeout: 30_000 })
  const connected = async <Client extends Pick<kafkajs.Admin, 'connect' | 'disconnect'>>(client: Client): Promise<Client> => {
    context.after(() => client.disconnect())
    await client.connect()
    return client
  }
  const changeAll = async (client: WireClient) =>
    errorsOf([
      ...(await client.call(CREATE_ACLS, { acls: [ACL] })).results,
      ...(await client.call(DELETE_ACLS, { filters: [ACL] })).results,
      ...(await client.call(ALTER_USER_SCRAM_CREDENTIALS, { deletions: [], upsertions: [credential('ann', 1)] })).results,
      ...(await client.call(ALTER_CLIENT_QUOTAS, { entries: [{ entity: [{ type: 'user', name: 'ann' }], changes: [] }] })).entries,
    ])
  await restart(1)
  const wire = await wireOf('admin')

  await context.test('changes work during and after the upgrade, and superusers gain nothing', async () => {
    assert.deepEqual(await changeAll(wire), [0, 0, 0, 0])
    for (const node of [2, 3]) await restart(node)
    await eventually(async () => assert.deepEqual(await changeAll(wire), [0, 0, 0, 0]))
    assert.deepEqual(await changeAll(await wireOf('root')), [31, 31, 31, 31])
  })

  await context.test('a user has one credential per mechanism', async () => {
    const upsertions = [credential('ann', 2, 8192), credential('root', 1), credential('weak', 1, 10), credential('', 1)]
    const altered = await wire.call(ALTER_USER_SCRAM_CREDENTIALS, { deletions: [{ name: 'nobody', mechanism: 1 }], upsertions })
    assert.deepEqual(errorsOf(altered.results), [91, 0, 44, 93, 93])
    const { results } = await wire.call(DESCRIBE_USER_SCRAM_CREDENTIALS, { users: [{ name: 'ann' }] })
    assert.deepEqual(results[0]?.credentials.map(Object.values), [
      [1, 4096],
      [2, 8192],
    ])
  })

  const admin = await connected(kafkaOf('admin').admin())
  await context.test('kafkajs manages ACLs on topics, groups and transactional ids', async () => {
    const acl = [
      aclOf(TYPE.TOPIC, OPERATION.CREATE),
      aclOf(TYPE.TOPIC, OPERATION.WRITE),
      aclOf(TYPE.GROUP, OPERATION.READ),
      aclOf(TYPE.TRANSACTIONAL_ID, OPERATION.WRITE, { principal: 'User:bob' }),
    ]
    await admin.createAcls({ acl })
    await restart(2)
    const filter = aclOf(TYPE.TOPIC, OPERATION.ANY, { resourceName: 'shop.orders', resourcePatternType: PATTERN.MATCH })
    const { resources } = await admin.describeAcls(filter)
    assert.deepEqual(
      resources.map(({ resourceName, acls }) => [resourceName, acls.length]),
      [['shop.', 2]],
    )
    const producer = await connected(kafkaOf('ann', 'scram-sha-512').producer())
    const send = (topic: string) => producer.send({ topic, messages: [{ value: 'one' }] })
    await eventually(() => assert.doesNotReject(send('shop.orders')))
    const ann = await connected(kafkaOf('ann').admin())
    await assert.rejects(ann.deleteTopics({ topics: ['shop.orders'] }), /Topic authorization failed/)
    await assert.rejects(ann.fetchTopicMetadata({ topics: ['other'] }), /Topic authorization failed/)
    assert.deepEqual(errorsOf((await (await wireOf('ann')).call(DELETE_GROUPS, { groupIds: ['shop.billing'] })).results), [30])
    const transactional = await connected(kafkaOf('ann').producer({ transactionalId: 'shop.1', retry: { retries: 1 } }))
    await assert.rejects(transactional.transaction(), /coordinator|authorization/i)
    await admin.createAcls({ acl: [aclOf(TYPE.TRANSACTIONAL_ID, OPERATION.WRITE)] })
    await eventually(() => assert.doesNotReject(async () => (await transactional.transaction()).abort()))
    await admin.deleteAcls({ filters: [aclOf(TYPE.TOPIC, OPERATION.WRITE)] })
    await eventually(() => assert.rejects(send('shop.orders'), /Topic authorization failed/))
  })

  await context.test('a deny ACL disconnects an MQTT subscriber', async () => {
    const client = await connectAsync({ host: '127.0.0.1', port: cluster.process(3).port, username: 'ann', password, reconnectPeriod: 0 })
    await client.subscribeAsync('news')
    await admin.createAcls({ acl: [aclOf(TYPE.TOPIC, OPERATION.READ, { resourceName: 'new', permissionType: PERMISSION.DENY })] })
    await until(() => !client.connected)
  })

  await context.test('a large request succeeds apart from its mistakes, and ACL rules cannot be deleted', async () => {
    const mistakes = [{ principal: 'ann' }, { host: 'localhost' }, { operation: 1 }, { name: 'x'.repeat(3000) }]
    const many = Array.from({ length: 1000 }, (_, at) => ({ name: `bulk${at}` }))
    const created = await wire.call(CREATE_ACLS, { acls: [...mistakes, ...many].map((one) => ({ ...ACL, ...one })) })
    assert.deepEqual(errorsOf(created.results), [42, 42, 42, 42, ...many.map(() => 0)])
    const all = { ...ACL, name: null }
    assert.equal((await (await wireOf('root', 3)).call(DESCRIBE_ACLS, all)).resources.length, 1000)
    const deleted = await wire.call(DELETE_ACLS, { filters: [all, { ...all, principal: 'User:*', operation: 1 }] })
    assert.deepEqual(
      deleted.results.map(({ acls }) => errorsOf(acls)),
      [many.map(() => 0), [44]],
    )
  })

  await context.test('@platformatic/kafka sets a quota, which limits partition creation', async (step) => {
    const sasl = { mechanism: 'PLAIN', username: 'admin', password } as const
    const tool = new Admin({ clientId: 'tool', bootstrapBrokers: brokers, sasl, connectTimeout: 60_000, timeout: 60_000 })
    step.after(() => tool.close())
    const entities = [{ entityType: 'user', entityName: 'ann' } as const]
    const quota = { key: 'controller_mutation_rate' as never, value: 0.0625 }
    await tool.alterClientQuotas({ entries: [{ entities, ops: [{ ...quota, remove: false }] }] })
    assert.deepEqual(await tool.describeClientQuotas({ components: [{ entityType: 'user', matchType: 2 }] }), [
      { entity: entities, values: [quota] },
    ])
    const create = async (name: string) => (await wireOf('ann')).call(CREATE_TOPICS, { topics: [{ name, partitionCount: 10 }] })
    const first = await create('shop.a')
    assert.deepEqual([errorsOf(first.topics), first.throttleMs], [[0], 159_000])
    assert.deepEqual(errorsOf((await create('shop.b')).topics), [89])
  })

  await context.test('deleting the last credential deletes the user', async () => {
    const ann = await wireOf('ann', 3)
    await wire.call(ALTER_USER_SCRAM_CREDENTIALS, { deletions: [1, 2].map((mechanism) => ({ name: 'ann', mechanism })), upsertions: [] })
    await until(() => ann.socket.destroyed)
    assert.deepEqual(errorsOf((await wire.call(DESCRIBE_USER_SCRAM_CREDENTIALS, { users: [{ name: 'ann' }] })).results), [91])
  })
})
