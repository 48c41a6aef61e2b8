// SPDX-License-Identifier: Apache-2.0
// The delivery status of a message for every kind of reader, on a cluster with split roles. The readers use one broker, and the
// questions go to the other and to a meta node.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { Client } from '../../conformance/harness/client.ts'
import { connectAmqp, openChannel } from '../amqp/amqp-nodes.ts'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { edgeConfig, hubConfig, Installation, SITE, untilLink } from '../link/link-fixture.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { chooseListeners, listenerSettings } from '../protocol-traffic.ts'
import { RocketmqWireClient } from '../rocketmq/wire-client.ts'
import { freePort, ServerProcess } from '../server-process.ts'
import { publishAll, readStored, SETTINGS } from './transform-fixture.ts'

const NAMES = '[[kafka.topic]]\nname = "view"\nfilter = "plant/#"\n[[rocketmq.topic]]\nname = "plant"\nfilter = "plant/#"\n'

interface Status {
  readonly data: readonly { kind: string; name: string; via: string; state: string }[]
  readonly meta: { readonly topic: string; readonly next?: string }
}

test('who has got a message', { timeout: 400_000 }, async (context) => {
  const options = { settings: [...SETTINGS, 'engine.stripes=1', 'kafka.initial_rebalance_delay=0s'], config: `${hubConfig()}\n${NAMES}` }
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'], brokers: 1 }, options)
  const [ports, wsPort] = [await chooseListeners(), await freePort()]
  const settings = [...options.settings, ...listenerSettings(ports), `mqtt.ws_port=${wsPort}`]
  const broker = await cluster.spawnBroker('readers', { ...options, settings })
  await broker.untilReady()
  const api = await ConnectorApi.login((cluster.brokers[0] as ServerProcess).httpPort)
  const statusOf = async (id: string, query = '') => (await api.ask('GET', `/message-status/${id}?${query}`)) as Status
  const becomes = (id: string, kind: string, expected: Record<string, string>) =>
    eventually(async () => {
      const { data } = await statusOf(id, `kind=${kind}`)
      assert.deepEqual(Object.fromEntries(data.map(({ name, state }) => [name, state])), expected)
    })
  const subscriber = async (clientId: string, filter: string, qos: number, sessionExpiry = 3600) => {
    const client = await Client.open(broker.port)
    context.after(() => client.destroy())
    await client.connect({ clientId, cleanStart: false, properties: [['sessionExpiry', sessionExpiry]] })
    assert.deepEqual(await client.subscribe(filter, qos), [qos])
    return client
  }

  const [slow, worker] = [await subscriber('slow', 'plant/+', 1), await subscriber('worker', '$share/workers/plant/#', 1)]
  await Promise.all([subscriber('qos0', 'plant/a', 0), subscriber('clean', 'plant/a', 1, 0), subscriber('other', 'other/#', 1)])
  ;(await subscriber('offline', 'plant/#', 1)).destroy()
  await eventually(async () => assert.equal(((await api.ask('GET', '/sessions/offline')) as { connected: boolean }).connected, false))
  const amqp = await connectAmqp({ url: `amqp://${SITE.username}:${encodeURIComponent(SITE.password)}@127.0.0.1:${ports.amqp}` })
  context.after(() => amqp.close().catch(() => {}))
  const channel = await openChannel(amqp)
  for (const [queue, queueArguments] of Object.entries({ roomy: {}, full: { 'x-max-length': 1, 'x-overflow': 'reject-publish' } })) {
    await channel.assertQueue(queue, { arguments: queueArguments })
    await channel.bindQueue(queue, 'amq.topic', 'plant.#')
  }
  await api.set('copy', { type: 'republish', filter: 'plant/#', topic: 'copy' })
  await api.set('paused', { type: 'republish', filter: 'plant/a', topic: 'copy' })
  await api.ask('POST', '/connectors/paused/pause')
  await api.until('paused', ({ state }) => state === 'paused')
  const edge = await Installation.start(context, edgeConfig(wsPort, { up: [], down: [{ filter: 'plant/#' }] }))
  await untilLink(api, ({ state }) => state === 'connected')
  await edge.process.stop()
  await publishAll(broker.port, [
    ['plant/a', 'first'],
    ['plant/a', 'second'],
    ['plant/a', 'brief', { properties: { messageExpiryInterval: 3 } }],
  ])
  const [first = '', second = '', brief = ''] = await eventually(async () => {
    const ids = (await readStored(api, 'plant/a')).map(({ id }) => id)
    assert.equal(ids.length, 3)
    return ids
  })

  await context.test('sessions and shared subscriptions', async () => {
    await subscriber('late', 'plant/a', 1)
    const others = { qos0: 'untracked', late: 'subscribed-later' }
    await becomes(first, 'session', { slow: 'in-flight', offline: 'waiting', ...others })
    await becomes(first, 'shared-subscription', { '$share/workers/plant/#': 'in-flight' })
    for (const client of [slow, worker])
      await client.acknowledge(
        must(
          (await client.drain()).find((packet) => packet.type === 'publish'),
          'a message is in flight',
        ),
      )
    await becomes(first, 'session', { slow: 'passed', offline: 'waiting', ...others })
    await becomes(brief, 'session', { slow: 'in-flight', offline: 'expired', ...others })
    await becomes(first, 'shared-subscription', { '$share/workers/plant/#': 'passed' })
    await becomes(second, 'shared-subscription', { '$share/workers/plant/#': 'in-flight' })
  })

  await context.test('Kafka groups on a view, and on partitions of both models', async () => {
    const bootstrap = `127.0.0.1:${ports.kafka}`
    const wire = await WireClient.connect(context, ports.kafka)
    const consumeOne = (topic: string) => runKcat(bootstrap, `-G of-${topic} -X auto.offset.reset=earliest -c 1 -q ${topic}`)
    assert.deepEqual(await consumeOne('view'), ['first'])
    await becomes(first, 'kafka-group', { 'of-view': 'passed' })
    await becomes(second, 'kafka-group', { 'of-view': 'waiting' })
    for (const model of ['independent', 'shared']) {
      const topics = [model, `${model}-before`].map((name) => ({
        name,
        partitionCount: 1,
        configs: [{ name: 'robustmq.model', value: model }],
      }))
      for (const { error } of (await wire.call(CREATE_TOPICS, { topics })).topics) assert.equal(error, KAFKA_ERROR.none)
      for (const { name } of topics.toReversed()) await runKcat(bootstrap, `-P -t ${name} -X linger.ms=200`, 'a\nb\nc\n')
      assert.deepEqual(await consumeOne(model), ['a'])
      const [a, b] = await readStored(api, model)
      await becomes(a?.id ?? '', 'kafka-group', { [`of-${model}`]: 'passed' })
      await becomes(b?.id ?? '', 'kafka-group', { [`of-${model}`]: 'waiting' })
    }
  })

  await context.test('RocketMQ groups and AMQP queues', async () => {
    const rocketmq = new RocketmqWireClient(context, `127.0.0.1:${ports.rocketmq}`)
    const subscription = { group: 'billing', topic: 'plant' }
    await api.ask('POST', '/rocketmq/groups/billing/reset', { topic: 'plant', to: 'earliest' })
    await becomes(first, 'rocketmq-group', { billing: 'waiting' })
    const [message] = await rocketmq.receive(subscription, 1, 600_000)
    await becomes(first, 'rocketmq-group', { billing: 'in-flight' })
    await rocketmq.ack(subscription, must(message, 'a message is stored').systemProperties)
    await becomes(first, 'rocketmq-group', { billing: 'passed' })
    await becomes(second, 'rocketmq-group', { billing: 'waiting' })
    await becomes(first, 'amqp-queue', { roomy: 'passed', full: 'passed' })
    await becomes(brief, 'amqp-queue', { roomy: 'passed', full: 'expired' })
  })

  await context.test('connectors and sites', async () => {
    await becomes(second, 'connector', { copy: 'passed', paused: 'waiting' })
    await becomes(second, 'site', { site7: 'waiting' })
    await edge.start()
    await becomes(second, 'site', { site7: 'passed' })
  })

  await context.test('pages of any size hold the same readers, and ctl shows them', async () => {
    const { data: all, meta } = await statusOf(first)
    assert.deepEqual([meta, new Set(all.map(({ kind }) => kind)).size], [{ ...meta, topic: 'plant/a' }, 7])
    const paged = []
    for (let after: string | undefined = ''; after !== undefined; ) {
      const page = await statusOf(first, `limit=1${after && `&after=${after}`}`)
      paged.push(...page.data)
      after = page.meta.next
    }
    assert.deepEqual(paged, all)
    const words = ['--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`]
    const ctl = await ServerProcess.run(['ctl', 'messages', 'status', first, ...words])
    assert.equal(await ctl.exited, 0, ctl.stderr)
    assert.match(ctl.stdout, /session +offline +plant\/# +waiting/)
    await assert.rejects(statusOf(`${first}999`), /404 .*is not stored/)
    await assert.rejects(statusOf('first'), /400 .*expected the id of a stored message/)
  })
})
