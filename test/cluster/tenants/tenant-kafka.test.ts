// SPDX-License-Identifier: Apache-2.0
// A tenant's Kafka clients find the brokers and coordinators of three nodes, and cannot manage those nodes.

import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { ALTER_USER_SCRAM_CREDENTIALS } from '../../../src/protocol/kafka/security/scram-services.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { DESCRIBE_CLUSTER, DESCRIBE_LOG_DIRS } from '../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { DESCRIBE_CONFIGS } from '../../../src/protocol/kafka/topic/request/describe-configs.ts'
import { DESCRIBE_QUORUM } from '../../../src/protocol/kafka/topic/request/describe-quorum.ts'
import { ELECT_LEADERS } from '../../../src/protocol/kafka/topic/request/elect-leaders.ts'
import { ALTER_PARTITION_REASSIGNMENTS, LIST_PARTITION_REASSIGNMENTS } from '../../../src/protocol/kafka/topic/request/reassignments.ts'
import { RESOURCE } from '../../../src/protocol/kafka/topic/request/resource.ts'
import { eventually } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { TopicClient } from '../kafka/shared/shared-topic.ts'
import { KAFKA } from '../rules/drivers.ts'
import { signedToken } from '../rules/matrix-node.ts'
import { suiteFixture } from './suite-fixture.ts'

const SECRET = 'a secret that only the issuer has'
const NODES = [1, 2, 3]

describe('Kafka clients of a tenant on three nodes', () => {
  const jwt = [{ name: 'tokens', secret: SECRET, audience: 'broker', tenant: 'fresh' }]
  const started = suiteFixture(
    () => ({ nodes: NODES.length, config: { authentication: { jwt }, kafka: { cluster_admins: ['root', 'acme+root'] } } }),
    async (fixture) => {
      for (const tenant of ['fresh', 'acme']) await eventually(() => fixture.setTenant(tenant))
    },
  )

  test('the login that first uses a tenant produces and consumes in a group, and each node then lists all brokers', async () => {
    const fixture = started()
    const password = signedToken({ sub: 'ann', aud: 'broker' }, SECRET)
    const sasl = ['security.protocol=SASL_PLAINTEXT', 'sasl.mechanism=PLAIN', 'sasl.username=ann', `sasl.password=${password}`]
    const kcat = (node: number, words: string, input?: string): Promise<string[]> =>
      runKcat(`127.0.0.1:${fixture.at(node).ports.kafka}`, `-X ${sasl.join(' -X ')} ${words}`, input)
    // kcat gives up after the retriable refusal of a tenant that is slow to start.
    await eventually(() => kcat(2, '-L'))
    await kcat(2, '-P -t orders', 'first\nsecond\n')
    assert.deepEqual((await kcat(3, '-G readers -X auto.offset.reset=earliest -q -c 2 orders')).sort(), ['first', 'second'])
    for (const node of NODES) {
      const { wire } = await fixture.connect(KAFKA, { username: 'ann', password }, node)
      const { brokers } = await wire.call(DESCRIBE_CLUSTER, {})
      assert.deepEqual(
        brokers.map(({ port }) => port),
        NODES.map((other) => fixture.at(other).ports.kafka),
      )
    }
  })

  test("a tenant changes a replication factor, and __consumer_offsets has only the tenant's own groups", async () => {
    const fixture = started()
    const { api } = fixture.at(1, 'fresh')
    await api.ask('PATCH', '/kafka/topics/orders', { replicas: 1 })
    await eventually(async () => assert.match(JSON.stringify(await api.ask('GET', '/kafka/topics/orders/partitions')), /"replicas":\[\d\]/))
    for (const [tenant, count] of [
      ['fresh', 2],
      ['default', 0],
    ] as const) {
      const { wire } = await fixture.connect(KAFKA, await fixture.createUser(tenant, 'monitor', { superuser: true }))
      await eventually(async () => assert.equal((await new TopicClient(wire, '__consumer_offsets').readAll(0)).length, count))
    }
  })

  test("a tenant's administrator manages its users, but nothing of the nodes", async () => {
    const fixture = started()
    const logIn = async (tenant: string) =>
      (await fixture.connect(KAFKA, await fixture.createUser(tenant, 'root', { superuser: true }))).wire
    await eventually(() => fixture.at(1, 'acme').api.ask('GET', '/users'))
    const [own, cluster] = [await logIn('acme'), await logIn('default')]
    const errorsOf = async (wire: typeof own) => {
      const resources = [{ type: RESOURCE.broker, name: '', settings: [] }]
      const loggers = [{ type: RESOURCE.brokerLogger, name: '1' }]
      return [
        (await wire.call(ALTER_PARTITION_REASSIGNMENTS, { topics: [] })).error,
        (await wire.call(LIST_PARTITION_REASSIGNMENTS, { topics: null })).error,
        (await wire.call(ELECT_LEADERS, { topics: null })).error,
        (await wire.call(DESCRIBE_LOG_DIRS, { topics: null })).error,
        (await wire.call(DESCRIBE_QUORUM, { topics: [] })).error,
        ...(await wire.call(DESCRIBE_CONFIGS, { resources: [...resources, ...loggers] })).resources.map(({ error }) => error),
        ...(await wire.call(INCREMENTAL_ALTER_CONFIGS, { resources })).resources.map(({ error }) => error),
      ]
    }
    assert.deepEqual(await errorsOf(cluster), Array(8).fill(KAFKA_ERROR.none))
    assert.deepEqual(await errorsOf(own), Array(8).fill(KAFKA_ERROR.clusterAuthorizationFailed))

    const createUser = async (wire: typeof own, name: string) => {
      const upsertions = [{ name, mechanism: 1, iterations: 4096, salt: Buffer.alloc(16), saltedPassword: Buffer.alloc(32) }]
      return (await wire.call(ALTER_USER_SCRAM_CREDENTIALS, { deletions: [], upsertions })).results[0]?.error
    }
    assert.equal(await createUser(own, 'bo'), KAFKA_ERROR.none)
    assert.equal(await createUser(cluster, 'acme+cy'), KAFKA_ERROR.unacceptableCredential)
  })
})
