// SPDX-License-Identifier: Apache-2.0
// Kafka's metadata, topic administration and security requests, beside Apache Kafka.
import assert from 'node:assert/strict'
import { pbkdf2Sync, randomBytes } from 'node:crypto'
import { slicesOf } from '#base/collection/slices'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { API_VERSIONS } from '../../../../src/protocol/kafka/connection/api-versions.ts'
import { ALTER_CLIENT_QUOTAS, DESCRIBE_CLIENT_QUOTAS } from '../../../../src/protocol/kafka/quota/quota-services.ts'
import { CREATE_ACLS, DELETE_ACLS, DESCRIBE_ACLS } from '../../../../src/protocol/kafka/security/acl-api.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../src/protocol/kafka/security/sasl.ts'
import { ALTER_USER_SCRAM_CREDENTIALS, DESCRIBE_USER_SCRAM_CREDENTIALS } from '../../../../src/protocol/kafka/security/scram-services.ts'
import { ALTER_CONFIGS, INCREMENTAL_ALTER_CONFIGS } from '../../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_PARTITIONS, CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_TOPICS } from '../../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { DESCRIBE_CLUSTER, DESCRIBE_LOG_DIRS } from '../../../../src/protocol/kafka/topic/request/describe-cluster.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/protocol/kafka/topic/request/describe-configs.ts'
import { DESCRIBE_QUORUM } from '../../../../src/protocol/kafka/topic/request/describe-quorum.ts'
import { DESCRIBE_TOPIC_PARTITIONS } from '../../../../src/protocol/kafka/topic/request/describe-topic-partitions.ts'
import { ELECT_LEADERS } from '../../../../src/protocol/kafka/topic/request/elect-leaders.ts'
import { LIST_CONFIG_RESOURCES } from '../../../../src/protocol/kafka/topic/request/list-config-resources.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { ALTER_PARTITION_REASSIGNMENTS, LIST_PARTITION_REASSIGNMENTS } from '../../../../src/protocol/kafka/topic/request/reassignments.ts'
import { WireClient } from '../../../cluster/kafka/wire-client.ts'
import { ScramClient } from '../../../suite/scram-client.ts'
import { ask, connect, createTopic, openTopic, patiently, sharedWire } from '../clients/kafka.ts'
import { type Operation, once, type Run, row, type Suite, unique } from '../operation.ts'
import { apacheKafka } from '../peers.ts'
import { Robustmq } from '../robustmq.ts'

const TOPIC_RESOURCE = 2
const FIRST = { name: 'other0', partitions: [0] }

/** An operation beside other topics. If it resolves with a number, that is its count of units. */
const besideTopics = (name: string, unit: string, operation: (wire: WireClient, run: Run) => Promise<unknown>): Operation =>
  row(name, unit, [50, 'topics'], async (run) => {
    const wire = await sharedWire(run)
    for (const indexes of slicesOf(run.server.lacking('topics', run.size), 50)) {
      await ask(wire, CREATE_TOPICS, { topics: indexes.map((index) => ({ name: `other${index}`, partitionCount: 2 })) })
      await openTopic(run, `other${indexes.at(-1)}`)
    }
    return () => operation(wire, run).then((count) => (typeof count === 'number' ? count : 1))
  })

const clusterWide = (operation: Operation): Operation => ({ ...operation, isClusterWide: true })

/** Adds an entry to a table of many, reads it and removes it. */
const tableCycle = (
  name: string,
  entries: string,
  requests: Record<'add' | 'find' | 'remove', (wire: WireClient, keys: readonly string[]) => Promise<unknown>>,
) =>
  row(name, 'cycle', [100, entries], async (run) => {
    const wire = await sharedWire(run)
    for (const indexes of slicesOf(run.server.lacking(entries, run.size), 100))
      await requests.add(
        wire,
        indexes.map((index) => `other${index}`),
      )
    return once(async () => {
      const keys = [unique('brief')]
      await requests.add(wire, keys)
      await patiently(async () => assert.equal(await requests.find(wire, keys), 1))
      await requests.remove(wire, keys)
    })
  })

const aclOf = (key: string) => ({
  resourceType: TOPIC_RESOURCE,
  name: `guarded-${key}`,
  principal: `User:${key}`,
  host: '*',
  operation: 3,
  permission: 3,
})

const setQuotas = (isRemoval: boolean) => (wire: WireClient, keys: readonly string[]) =>
  ask(wire, ALTER_CLIENT_QUOTAS, {
    entries: keys.map((name) => ({
      entity: [{ type: 'client-id', name }],
      changes: [{ key: 'producer_byte_rate', value: 1e6, isRemoval }],
    })),
  })

export const KAFKA_ADMIN: Suite = {
  name: 'kafka-admin',
  peer: apacheKafka({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  }),
  config: () => ({ security: { allow_anonymous: true }, kafka: { cluster_admins: ['ANONYMOUS', 'acme+bench'] } }),
  rows: [
    besideTopics('kafka-connect', 'connection', async (_, run) => {
      const wire = await connect(run)
      await ask(wire, API_VERSIONS, { softwareName: 'bench', softwareVersion: '1' })
      await ask(wire, METADATA, { topics: [{ name: FIRST.name }] })
      wire.socket.end()
    }),
    besideTopics('metadata', 'topic', async (wire) => (await ask(wire, METADATA, { topics: null })).topics.length),
    besideTopics(
      'describe-partitions',
      'topic',
      async (wire) => (await ask(wire, DESCRIBE_TOPIC_PARTITIONS, { topics: [] })).topics.length,
    ),
    besideTopics(
      'list-configs',
      'topic',
      async (wire) => (await ask(wire, LIST_CONFIG_RESOURCES, { types: [TOPIC_RESOURCE] })).resources.length,
    ),
    besideTopics(
      'log-dirs',
      'topic',
      async (wire) => (await ask(wire, DESCRIBE_LOG_DIRS, { topics: null })).directories[0]?.topics.length ?? 0,
    ),
    besideTopics('describe-cluster', 'request', async (wire) => assert.ok((await ask(wire, DESCRIBE_CLUSTER, {})).brokers.length > 0)),
    clusterWide(
      besideTopics('describe-quorum', 'request', (wire) =>
        ask(wire, DESCRIBE_QUORUM, { topics: [{ name: '__cluster_metadata', partitions: [{ index: 0 }] }] }),
      ),
    ),
    besideTopics('describe-configs', 'request', async (wire) => {
      const { resources } = await ask(wire, DESCRIBE_CONFIGS, { resources: [{ type: TOPIC_RESOURCE, name: FIRST.name }] })
      assert.ok(resources[0]?.settings.some(({ name }) => name === 'retention.ms'))
    }),
    besideTopics('alter-configs', 'request', async (wire) => {
      const resources = () => [
        { type: TOPIC_RESOURCE, name: FIRST.name, settings: [{ name: 'retention.ms', operation: 0, value: unique('86400000') }] },
      ]
      await ask(wire, ALTER_CONFIGS, { resources: resources() })
      await ask(wire, INCREMENTAL_ALTER_CONFIGS, { resources: resources() })
      return 2
    }),
    clusterWide(
      besideTopics('reassign', 'cycle', async (wire) => {
        const { topics } = await ask(wire, METADATA, { topics: [{ name: FIRST.name }] })
        const partitions = [{ index: 0, replicas: topics[0]?.partitions.find(({ index }) => index === 0)?.replicas ?? assert.fail() }]
        await ask(wire, ALTER_PARTITION_REASSIGNMENTS, { topics: [{ name: FIRST.name, partitions }] })
        await ask(wire, LIST_PARTITION_REASSIGNMENTS, { topics: null })
        const election = await wire.call(ELECT_LEADERS, { topics: [FIRST] })
        assert.ok([0, KAFKA_ERROR.electionNotNeeded].includes(election.topics[0]?.partitions[0]?.error ?? -1))
      }),
    ),
    besideTopics('create-topic', 'cycle', async (wire, run) => {
      const { name } = await createTopic(run)
      await ask(wire, DELETE_TOPICS, { topics: [{ name }] })
    }),
    besideTopics('create-partitions', 'cycle', async (wire) => {
      const name = unique('grown')
      await ask(wire, CREATE_TOPICS, { topics: [{ name, partitionCount: 1 }] })
      await ask(wire, CREATE_PARTITIONS, { topics: [{ name, partitionCount: 2 }] })
      await ask(wire, DELETE_TOPICS, { topics: [{ name }] })
    }),
    tableCycle('kafka-quotas', 'quotas', {
      add: setQuotas(false),
      find: async (wire, keys) =>
        (await ask(wire, DESCRIBE_CLIENT_QUOTAS, { components: keys.map((match) => ({ entityType: 'client-id', matchType: 0, match })) }))
          .quotas.length,
      remove: setQuotas(true),
    }),
    tableCycle('kafka-users', 'users', {
      add: (wire, keys) => {
        const upsertions = keys.map((name) => ({
          name,
          mechanism: 1,
          iterations: 4096,
          salt: randomBytes(16),
          saltedPassword: randomBytes(32),
        }))
        return ask(wire, ALTER_USER_SCRAM_CREDENTIALS, { deletions: [], upsertions })
      },
      find: async (wire, keys) =>
        (await ask(wire, DESCRIBE_USER_SCRAM_CREDENTIALS, { users: keys.map((name) => ({ name })) })).results.length,
      remove: (wire, keys) =>
        ask(wire, ALTER_USER_SCRAM_CREDENTIALS, { deletions: keys.map((name) => ({ name, mechanism: 1 })), upsertions: [] }),
    }),
    besideTopics('kafka-login', 'connection', async (admin, { server, scope }) => {
      const [salt, password, iterations] = [Buffer.from('the salt of a user'), 'secret', 4096]
      const logIn = async (): Promise<void> => {
        const client = new ScramClient('SCRAM-SHA-256', server instanceof Robustmq ? server.qualified('ann') : 'ann', password)
        const wire = await WireClient.connect(scope, server.port('sasl'))
        await ask(wire, SASL_HANDSHAKE, { mechanism: 'SCRAM-SHA-256' })
        const challenge = await ask(wire, SASL_AUTHENTICATE, { message: client.first() })
        assert.ok(client.trusts((await ask(wire, SASL_AUTHENTICATE, { message: client.final(challenge.message) })).message))
        wire.socket.end()
      }
      await server.fixture('login', async () => {
        const saltedPassword = pbkdf2Sync(password, salt, iterations, 32, 'sha256')
        await ask(admin, ALTER_USER_SCRAM_CREDENTIALS, {
          deletions: [],
          upsertions: [{ name: 'ann', mechanism: 1, iterations, salt, saltedPassword }],
        })
        await patiently(logIn)
      })
      await logIn()
    }),
    tableCycle('kafka-acls', 'ACLs', {
      add: (wire, keys) => ask(wire, CREATE_ACLS, { acls: keys.map(aclOf) }),
      find: async (wire, [key = '']) => (await ask(wire, DESCRIBE_ACLS, aclOf(key))).resources.length,
      remove: (wire, keys) => ask(wire, DELETE_ACLS, { filters: keys.map(aclOf) }),
    }),
  ],
}
