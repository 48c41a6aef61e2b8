// SPDX-License-Identifier: Apache-2.0
// ACL rules on every request for a topic or group, and the effect of rule changes, user changes and shutdown on connections.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import kafkajs from 'kafkajs'
import { FETCH, LIST_OFFSETS } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { DELETE_GROUPS } from '../../../../src/protocol/kafka/group/message/admin-messages.ts'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { encodeHeaders, KafkaBatchWriter } from '../../../../src/protocol/kafka/record/kafka-batch-writer.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../src/protocol/kafka/security/sasl.ts'
import { INCREMENTAL_ALTER_CONFIGS } from '../../../../src/protocol/kafka/topic/request/alter-configs.ts'
import { CREATE_PARTITIONS, CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { DELETE_RECORDS } from '../../../../src/protocol/kafka/topic/request/delete-records.ts'
import { DELETE_TOPICS } from '../../../../src/protocol/kafka/topic/request/delete-topics.ts'
import { DESCRIBE_CONFIGS } from '../../../../src/protocol/kafka/topic/request/describe-configs.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { untilMetric } from '../../process-figures.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { WireClient } from '../wire-client.ts'

const configOf = ({ reads = '"in", "own", "sensors/open/#"', ann = '{ user_name = "ann", password = "secret" }' } = {}): string => `
[security]
users = [{ user_name = "root", password = "secret", superuser = true }, ${ann}]
acl = [
  { permission = "deny", action = "all", topics = ["$kafka/group/billing", "denied-view"] },
  { permission = "allow", action = "subscribe", topics = [${reads}, "closed-view", "$kafka/manage/+", "$kafka/group/+"] },
  { permission = "allow", action = "publish", topics = ["out", "own", "closed-view"] },
  { permission = "deny", action = "all", topics = ["#"] },
]
[kafka]
topic = [{ name = "denied-view", filter = "sensors/open/+" }, { name = "open-view", filter = "sensors/open/+" }, { name = "closed-view", filter = "sensors/+/temp" }]
`

function produceTo(name: string, acks = -1) {
  const writer = new KafkaBatchWriter()
  writer.add(0, Date.now(), null, Buffer.from(`in ${name}`), encodeHeaders([]))
  return { acks, timeoutMs: 60_000, topics: [{ name, partitions: [{ index: 0, records: writer.finish(false) }] }] }
}

const fetchOf = (topic: { readonly name: string } | { readonly id: string }, offset = 0, waitMsMax = 0) => ({
  waitMsMax,
  bytesMin: 1,
  bytesMax: 1e6,
  topics: [{ ...topic, partitions: [{ index: 0, offset, bytesMax: 1e6 }] }],
})

const commitOf = (groupId: string, name: string) => ({
  groupId,
  generation: -1,
  memberId: '',
  topics: [{ name, partitions: [{ index: 0, offset: 0, metadata: '' }] }],
})

const has = (response: unknown, error: number): boolean => new RegExp(`"error":${error}\\b`).test(JSON.stringify(response))

test('permissions of Kafka clients', async (context) => {
  const { process: server, kafkaPort, bootstrap } = await startKafkaNode(context, { config: configOf() })
  const loggedIn = async (userName: string): Promise<WireClient> => {
    const client = await WireClient.connect(context, kafkaPort)
    await client.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assert.equal((await client.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0${userName}\0secret`) })).error, 0)
    return client
  }
  const untilWaiting = (count: number) => untilMetric(server, 'robustmq_kafka_fetches_waiting', (waiting) => waiting === count)
  const [root, ann] = [await loggedIn('root'), await loggedIn('ann')]
  await root.call(CREATE_TOPICS, { topics: ['in', 'out', 'own', 'other'].map((name) => ({ name })) })
  for (const name of ['in', 'other']) await root.call(PRODUCE, produceTo(name))

  await context.test('a deny rule on the name of a view holds although its filter is allowed', async () => {
    assert.ok(has(await ann.call(FETCH, fetchOf({ name: 'denied-view' }), 12), 29))
  })

  await context.test('deleting a group needs read permission on the topics of its offsets', async () => {
    for (const name of ['in', 'other']) await root.call(OFFSET_COMMIT, commitOf(`of-${name}`, name))
    const { results } = await ann.call(DELETE_GROUPS, { groupIds: ['of-in', 'of-other'] })
    assert.deepEqual(
      results.map(({ error }) => error),
      [0, 30],
    )
  })

  await context.test('only an unrestricted client may give one topic more than a quarter of all partitions', async () => {
    const grow = async (client: WireClient, partitionCount: number) =>
      (await client.call(CREATE_PARTITIONS, { topics: [{ name: 'own', partitionCount }], validateOnly: true })).topics[0]?.error
    assert.deepEqual([await grow(ann, 2500), await grow(ann, 2501), await grow(root, 4000)], [0, 44, 0])
  })

  await context.test('a real consumer reads in a group that a rule names', async () => {
    const sasl = { mechanism: 'plain', username: 'ann', password: 'secret' } as const
    const kafka = new kafkajs.Kafka({
      brokers: [bootstrap],
      sasl,
      logLevel: kafkajs.logLevel.NOTHING,
      connectionTimeout: 60_000,
      authenticationTimeout: 60_000,
    })
    const consumer = kafka.consumer({ groupId: 'readers', maxWaitTimeInMs: 100 })
    try {
      await assert.rejects(consumer.subscribe({ topic: 'other' }), /Not authorized/)
      await consumer.subscribe({ topic: 'in', fromBeginning: true })
      const value = await new Promise((resolve, reject) => {
        consumer.run({ eachMessage: async ({ message }) => resolve(String(message.value)) }).catch(reject)
      })
      assert.equal(value, 'in in')
    } finally {
      await consumer.disconnect()
    }
  })

  await context.test('every request checks the permission that it needs', async () => {
    const all = (await root.call(METADATA, { topics: null })).topics.map(({ name, id }) => ({ name: name ?? '', id }))
    const allowed = async (ask: (name: string, id: string) => Promise<unknown>): Promise<string> => {
      const names: string[] = []
      for (const { name, id } of all) if (!has(await ask(name, id), 29)) names.push(name)
      return names.join(' ')
    }
    const [seen, read] = ['in open-view out own', 'in open-view own']
    assert.equal((await ann.call(METADATA, { topics: null })).topics.map(({ name }) => name).join(' '), seen)
    assert.equal(await allowed((name) => ann.call(METADATA, { topics: [{ name }] })), seen)
    assert.equal(await allowed((_, id) => ann.call(METADATA, { topics: [{ name: null, id }] })), seen)
    assert.equal(await allowed((name) => ann.call(DESCRIBE_CONFIGS, { resources: [{ type: 2, name }] })), seen)
    assert.equal(await allowed((name) => ann.call(FETCH, fetchOf({ name }), 12)), read)
    assert.equal(await allowed((_, id) => ann.call(FETCH, fetchOf({ id }))), read)
    assert.equal(
      await allowed((name) => ann.call(LIST_OFFSETS, { replica: -1, topics: [{ name, partitions: [{ index: 0, timeMs: -1 }] }] })),
      read,
    )
    assert.equal(await allowed((name) => ann.call(OFFSET_COMMIT, commitOf('tools', name))), read)
    assert.equal(await allowed((name) => ann.call(OFFSET_FETCH, { groupId: 'tools', topics: [{ name, partitions: [0] }] }, 7)), read)
    assert.equal(await allowed((name) => ann.call(PRODUCE, produceTo(name))), 'closed-view out own')
    assert.equal(await allowed((name) => ann.call(CREATE_TOPICS, { topics: [{ name }] })), 'closed-view out own')
    assert.equal(await allowed((name) => ann.call(CREATE_PARTITIONS, { topics: [{ name, partitionCount: 2 }] })), 'own')
    assert.equal(
      await allowed((name) => ann.call(INCREMENTAL_ALTER_CONFIGS, { resources: [{ type: 2, name, settings: [] }], validateOnly: false })),
      'own',
    )
    assert.equal(await allowed((name) => ann.call(DELETE_RECORDS, { topics: [{ name, partitions: [{ index: 0, offset: 0 }] }] })), 'own')
    assert.equal(await allowed((_, id) => ann.call(DELETE_TOPICS, { topics: [{ id }] })), 'own')
    assert.ok(has(await ann.call(OFFSET_COMMIT, commitOf('billing', 'in')), 30))
    await server.untilWritten('the ACL rules do not let its client use the consumer group')
  })

  await context.test('records sent with acks=0 just before a close are stored', async () => {
    const hasty = await loggedIn('root')
    for (let count = 0; count < 500; count++) hasty.send(PRODUCE, produceTo('other', 0))
    hasty.socket.end()
    await hasty.closed
    assert.equal((await root.call(FETCH, fetchOf({ name: 'other' }), 12)).topics[0]?.partitions[0]?.highWatermark, 501)
  })

  await context.test('a long poll returns nothing after its permission is revoked, and ends when its user is deleted', async () => {
    const waiting = ann.call(FETCH, fetchOf({ name: 'in' }, 1, 60_000), 12)
    await untilWaiting(1)
    await server.reload(configOf({ reads: '"other"' }))
    await root.call(PRODUCE, produceTo('in'))
    assert.ok(has(await waiting, 29))
    const ended = assert.rejects(ann.call(FETCH, fetchOf({ name: 'other' }, 501, 60_000), 12), /closed/)
    await untilWaiting(1)
    await server.reload(configOf({ ann: '' }))
    await ended
    await untilWaiting(0)
  })

  await context.test('shutdown answers a pending long poll', async () => {
    const waiting = root.call(FETCH, fetchOf({ name: 'other' }, 501, 60_000), 12)
    await untilWaiting(1)
    assert.equal(await server.stop(), 0)
    assert.equal((await waiting).topics[0]?.partitions[0]?.error, 0)
  })
})
