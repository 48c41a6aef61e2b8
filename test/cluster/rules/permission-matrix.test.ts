// SPDX-License-Identifier: Apache-2.0
// The matrix of permissions and payload rules against every entry point and read route.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { until } from '../eventually.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { assertReceives, runCells } from './cell.ts'
import { CLIENT_RULES, CONNECTS_MAX, INDIRECT_RULES, KEY_RULES, PAYLOAD_BYTES_MAX, PAYLOAD_RULES, TRUSTED_RULES } from './client-rules.ts'
import { AMQP, DRIVERS, KAFKA, MQTT, ROCKETMQ } from './drivers.ts'
import { HTTP, INDIRECT, TRUSTED } from './entry-points.ts'
import { MatrixNode, ROOT } from './matrix-node.ts'
import { COPY_KINDS, checkCopies, FROM_EARLIEST, GROUP_INPUT, PERSISTENT, READ_ROUTES, type View } from './read-routes.ts'

const VAULT: View = { name: 'vault', filter: 'vault/1' }
const PLANT: View = { name: 'plant', filter: 'plant/1' }
const VIEWS = { topic: [VAULT, PLANT, GROUP_INPUT, ...COPY_KINDS].map(({ name, filter }) => ({ name, filter })) }

const CONFIG = {
  limits: { payload_bytes_max: `${PAYLOAD_BYTES_MAX}B` },
  security: { flapping: { enable: true, max_connects: CONNECTS_MAX, window: '1h', protocols: DRIVERS.map(({ name }) => name) } },
  kafka: VIEWS,
  rocketmq: VIEWS,
}

const SCENARIOS: Readonly<Record<string, (node: MatrixNode, context: TestContext) => Promise<void>>> = {
  'a deny rule holds on every read route': async (node, context) => {
    const allowed = ['#', '$share/#']
    const [denied, control] = [await node.deniedUser('subscribe', VAULT.filter, allowed), await node.user(allowed)]
    const routes = await Promise.all(
      Object.entries(READ_ROUTES).map(async ([name, read]) => [name, read, await read(node, control, VAULT)] as const),
    )
    await (await MQTT.connect(node, ROOT)).publish(VAULT.filter, '1')
    for (const [name, read, readControl] of routes)
      await context.test(name, async () => {
        await assertReceives(await readControl(), '1')
        await assert.rejects(
          async () => (await read(node, denied, VAULT))(),
          ({ message }: Error) => DRIVERS.some(({ denial }) => denial.test(message)),
        )
      })
  },
  'a RocketMQ named topic has the ACL and schema of its stored topic': async (node) => {
    await node.requireNumbers(PLANT.filter)
    const watcher = await (await MQTT.connect(node, ROOT)).subscribe(PLANT.filter)
    const denied = await ROCKETMQ.connect(node, await node.deniedUser('publish', PLANT.filter))
    const allowed = await ROCKETMQ.connect(node, await node.user([PLANT.filter]))
    await assert.rejects(denied.publish(PLANT.name, '1'), ROCKETMQ.denial)
    await assert.rejects(allowed.publish(PLANT.name, 'text'), /schema/)
    await allowed.publish(PLANT.name, '2')
    await assertReceives(watcher, '2')
  },
  'acl_default applies to transactional ids': async (node) => {
    const { wire } = await KAFKA.connect(node, await node.user([], ['$kafka/transaction/own']))
    assert.equal(await new WireProducer(wire, 'own').init(), KAFKA_ERROR.none)
    assert.equal(await new WireProducer(wire, 'foreign').init(), KAFKA_ERROR.transactionalIdAuthorizationFailed)
  },
  'a rule on $replay ends a replay and refuses new ones, and leaves live delivery': async (node) => {
    const login = { ...(await node.user(['door'])), clientId: 'replayer' }
    const first = await MQTT.connect(node, login, PERSISTENT)
    await first.publish('door', '1')
    await assertReceives(await first.subscribe('door', FROM_EARLIEST), '1')
    first.raw.send({ cmd: 'puback', messageId: 1 })
    await first.raw.drain()
    await node.deny('subscribe', '$replay/#', login)
    await until(first.isClosed)
    const second = await MQTT.connect(node, login, PERSISTENT)
    await second.publish('door', '2')
    await assert.rejects(second.subscribe('door', FROM_EARLIEST), MQTT.denial)
    await second.subscribe('door')
    await second.publish('door', '3')
    await assertReceives(second.reader, '3')
  },
  'an unacknowledged dead letter is not retransmitted once its origin is denied': async (node) => {
    await node.requireNumbers('resent/+', 'dead-letter', 'resent')
    const login = { ...(await node.user(['resent/+', '$dlq/#'])), clientId: 'resumer' }
    const first = await MQTT.connect(node, login, PERSISTENT)
    await first.subscribe('$dlq/schema/resent')
    for (const level of ['secret', 'public']) await first.publish(`resent/${level}`, level)
    await assertReceives(first.reader, 'secret', 'public')
    await first.raw.disconnect()
    await node.deny('subscribe', 'resent/secret', login)
    await assertReceives((await MQTT.connect(node, login, PERSISTENT)).reader, 'public')
  },
  'an operator can delete what a client has named with control characters': async (node) => {
    const name = 'a\0\x1b\tb'
    const channel = await (await AMQP.connect(node, ROOT)).open()
    await channel.assertQueue(name)
    await channel.assertExchange(name, 'fanout')
    await KAFKA.createTopic(node, 'named')
    await (await KAFKA.connect(node, ROOT)).join(name, 'named')
    for (const path of ['/amqp/queues', '/amqp/exchanges', '/kafka/groups']) {
      const isListed = async (): Promise<boolean> =>
        JSON.stringify(await node.api.ask('GET', `${path}?limit=1000`)).includes(JSON.stringify(name))
      assert.equal(await isListed(), true, path)
      await node.api.ask('DELETE', `${path}/${encodeURIComponent(name)}`)
      assert.equal(await isListed(), false, path)
    }
  },
}

test('permissions and payload rules', { concurrency: 16 }, async (context) => {
  const node = await MatrixNode.start(context, CONFIG)
  await Promise.all([
    runCells(context, node, DRIVERS, CLIENT_RULES),
    runCells(context, node, [...DRIVERS, ...TRUSTED, ...INDIRECT], PAYLOAD_RULES),
    runCells(context, node, INDIRECT, INDIRECT_RULES),
    runCells(context, node, TRUSTED, TRUSTED_RULES),
    runCells(context, node, HTTP, KEY_RULES),
    ...COPY_KINDS.map((kind) =>
      context.test(`the dead letters of a ${kind.name} need the permission of their origin`, (subtest) => checkCopies(subtest, node, kind)),
    ),
    ...Object.entries(SCENARIOS).map(([name, check]) => context.test(name, (subtest) => check(node, subtest))),
  ])
})
