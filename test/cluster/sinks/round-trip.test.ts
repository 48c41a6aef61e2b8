// SPDX-License-Identifier: Apache-2.0
// Generated messages through every source, bridge, link, export and import, into a target that already has newer ones. The sinks get the
// same messages in `contract/`.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'amqplib'
import { finished } from '../../unit/roles/robustmq-process.ts'
import { Mosquitto, withoutMosquitto } from '../bridging/mosquitto.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'

import { startKafkaNode } from '../kafka/kafka-nodes.ts'
import { hubConfig, linkTo, SITE, untilLink } from '../link/link-fixture.ts'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'
import { consumeAmqp, readKafka, subscribeMqtt, writeAmqp, writeKafka, writeMqtt } from './contract/message-clients.ts'
import { type Arrived, assertCarried, generateMessages, type Message } from './contract/messages.ts'
import { findOnPath, startRabbitmq } from './message-servers.ts'

const asSent = (...rounds: readonly (readonly Message[])[]): readonly Arrived[] =>
  rounds.flat().map((message) => ({ ...message, payload: message.payload.bytes }))
/** The messages to send, and those that the target has before. */
const roundsOf = (prefix: string) => [generateMessages(prefix), generateMessages(prefix, 1)] as const
/** What a broker retains after these messages. */
const retainedOf = (messages: readonly Message[]): readonly Message[] =>
  [...new Map(messages.filter(({ retain }) => retain).map((one) => [one.key, one])).values()].filter(
    ({ payload }) => payload.bytes.length > 0,
  )

async function openChannel(scope: TestScope, url: string) {
  const connection = (await connect(url)).on('error', () => undefined)
  scope.after(() => connection.close().catch(() => undefined))
  return await connection.createConfirmChannel()
}

async function startNode(scope: TestScope, directory: string) {
  const [amqpPort, wsPort] = [await freePort(), await freePort()]
  const settings = [`admin.password=${PASSWORD}`, `amqp.port=${amqpPort}`, `mqtt.ws_port=${wsPort}`, 'mqtt_offline_message.store_qos0=true']
  const users = [{ user_name: SITE.username, password: SITE.password, link: true }]
  const { process: node, bootstrap } = await startKafkaNode(scope, {
    settings,
    config: hubConfig([...users, { user_name: 'guest', password: 'guest' }]),
  })
  const api = await ConnectorApi.login(node.httpPort)
  const environment = { ROBUSTMQ_URL: `http://127.0.0.1:${api.port}`, ROBUSTMQ_TOKEN: `tests:${await api.createKey('tests', 'admin')}` }
  return {
    port: node.port,
    wsPort,
    bootstrap,
    api,
    channel: await openChannel(scope, `amqp://127.0.0.1:${amqpPort}`),
    async run(line: string): Promise<string> {
      const { code, stderr } = await finished(line.split(' '), environment, directory)
      assert.equal(code, 0, stderr)
      return stderr
    },
    async start(name: string, table: Readonly<Record<string, unknown>>): Promise<void> {
      await api.set(name, table)
      await api.until(name, ({ state }) => state === 'running')
    },
  }
}

test('a message keeps what the manual says', { skip: withoutMosquitto }, async (context) => {
  const directory = temporaryDirectory(context)
  const rabbitmq = await startRabbitmq(context)
  if (rabbitmq === undefined || findOnPath(context, 'kcat', 'kafkacat') === undefined) return
  const mosquitto = await Mosquitto.start(directory)
  context.after(() => mosquitto.stop())
  const [origin, target] = await Promise.all([startNode(context, directory), startNode(context, directory)])
  const mosquittoUrl = `mqtt://127.0.0.1:${mosquitto.port}`
  const rabbitUrl = `amqp://guest:guest@127.0.0.1:${rabbitmq.port}`
  const rabbit = await openChannel(context, rabbitUrl)

  /** Subscribes behind the newer messages, whose retained ones are returned first. */
  const subscribeAfter = async (scope: TestScope, port: number, prefix: string, newer: readonly Message[]) => {
    await writeMqtt(scope, port, newer)
    const take = await subscribeMqtt(scope, port, `${prefix}/#`)
    const { length } = await take(retainedOf(newer).length)
    return async (count: number) => (await take(length + count)).slice(length)
  }
  const assertRetained = async (scope: TestScope, port: number, prefix: string, expected: readonly Message[]): Promise<void> =>
    assertCarried(/^`import retained`/, asSent(expected), await (await subscribeMqtt(scope, port, `${prefix}/#`))(expected.length))

  const bridge = (line: string) => ({ type: 'mqtt-bridge', url: mosquittoUrl, version: '5', topics: [line] })
  for (const [name, from, to, table] of [
    ['source', mosquitto, target, { type: 'mqtt-source', url: mosquittoUrl, filter: 'source/#' }],
    ['bridge-in', mosquitto, target, bridge('bridge-in/# in 2')],
    ['bridge-out', target, mosquitto, bridge('bridge-out/# out 2')],
  ] as const)
    await context.test(`MQTT: ${name}`, async (scope) => {
      const [messages, newer] = roundsOf(name)
      const take = await subscribeAfter(scope, to.port, name, newer)
      await target.start(name, table)
      await writeMqtt(scope, from.port, messages)
      assertCarried(/`mqtt-source`/, asSent(messages), await take(messages.length))
    })

  await context.test('link', async (scope) => {
    const [messages, newer] = roundsOf('link')
    const take = await subscribeAfter(scope, target.port, 'link', newer)
    await origin.start('link', { type: 'link', ...linkTo(target.wsPort, { up: [{ filter: 'link/#' }], down: [] }) })
    await untilLink(origin.api, ({ state }) => state === 'connected' || state === 'running')
    await writeMqtt(scope, origin.port, messages)
    const arrived = await take(messages.length)
    const { data } = (await origin.api.ask('GET', '/messages/export?topic=link/%23')) as { data: { topic: string; storedAt: string }[] }
    const times = Object.fromEntries(messages.map(({ key }) => [key, data.filter(({ topic }) => topic === key)]))
    const stored = messages.map((message) => ({ ...message, timeMs: Date.parse(times[message.key]?.shift()?.storedAt ?? '') }))
    assertCarried(/^`link`/, asSent(stored), arrived)
  })

  await context.test('kafka-source', async (scope) => {
    const [messages, newer] = roundsOf('records')
    const take = await subscribeAfter(scope, target.port, 'records', newer)
    await origin.api.ask('POST', '/kafka/topics', { name: 'source', partitions: 3 })
    await writeKafka(origin.bootstrap, 'source', messages)
    await target.start('kafka', { type: 'kafka-source', brokers: origin.bootstrap, filter: 'source', topic: 'records/all' })
    assertCarried(/`kafka-source`/, asSent(messages), await take(messages.length))
  })

  await context.test('rabbitmq-source into a queue', async () => {
    const [messages, newer] = roundsOf('drained')
    await Promise.all([writeAmqp(rabbit, 'drained', messages), writeAmqp(target.channel, 'drained', newer)])
    await target.start('drained', { type: 'rabbitmq-source', url: rabbitUrl, queue: 'drained' })
    const take = await consumeAmqp(target.channel, 'drained')
    assertCarried(/into a queue/, asSent(newer, messages), await take(newer.length + messages.length))
  })

  await context.test('rabbitmq-source into a topic', async (scope) => {
    const [messages, newer] = roundsOf('rabbit')
    const take = await subscribeAfter(scope, target.port, 'rabbit', newer)
    await writeAmqp(rabbit, 'topics', messages)
    await target.start('rabbit', { type: 'rabbitmq-source', url: rabbitUrl, queue: 'topics', topic: '${topic}' })
    assertCarried(/into a topic/, asSent(messages), await take(messages.length))
  })

  await context.test('http-source', async (scope) => {
    const [generated, newer] = roundsOf('hook')
    const messages = generated.map((message) => ({ ...message, contentType: message.contentType ?? 'application/octet-stream' }))
    const take = await subscribeAfter(scope, target.port, 'hook', newer)
    await target.start('hook', { type: 'http-source' })
    const authorization = `Basic ${btoa(`sender:${await target.api.createKey('sender', 'ingest')}`)}`
    for (const { key, payload, contentType } of messages) {
      const url = `http://127.0.0.1:${target.api.port}/ingest/${key.split('/').map(encodeURIComponent).join('/')}`
      const response = await fetch(url, { method: 'POST', headers: { authorization, 'content-type': contentType }, body: payload.bytes })
      assert.equal(response.status, 204, await response.text())
    }
    assertCarried(/`http-source`/, asSent(messages), await take(messages.length))
  })

  await context.test('MQTT export and import', async (scope) => {
    const [messages, newer] = roundsOf('file')
    await writeMqtt(scope, origin.port, messages)
    await origin.run('ctl messages export file/# --file mqtt.ndjson')
    // A newer value protects one topic. The others get their retained messages line by line, also from two commands.
    const live = { ...(newer[0] as Message), retain: true }
    const take = await subscribeAfter(scope, target.port, 'file', [live])
    execFileSync('split', ['-n', 'l/2', 'mqtt.ndjson', 'mqtt.'], { cwd: directory })

    const warnings = (await target.run('ctl messages import mqtt.aa')) + (await target.run('ctl messages import mqtt.ab'))

    const expected = messages.map((message) => (message.key === live.key ? { ...message, retain: false } : message))
    assertCarried(/^Import of MQTT/, asSent(expected), await take(messages.length))
    assert.equal(
      /did not replace the newer value/.test(warnings),
      messages.some(({ key, retain }) => retain && key === live.key),
    )
    await assertRetained(scope, target.port, 'file', retainedOf([...messages, live]))
    await target.run('ctl messages import mqtt.aa')
    await assertRetained(scope, target.port, 'file', retainedOf([...messages, live]))
    await target.run('ctl messages import mqtt.ndjson --overwrite')
    await assertRetained(scope, target.port, 'file', retainedOf([live, ...messages]))
  })

  await context.test('import retained', async (scope) => {
    const [generated, newer] = roundsOf('copy')
    const messages = retainedOf(generated.map((message, at) => ({ ...message, key: `${message.key}/${at}`, retain: true })))
    const live = { ...(newer[1] as Message), key: (messages[0] as Message).key, retain: true }
    await Promise.all([writeMqtt(scope, mosquitto.port, messages), writeMqtt(scope, target.port, [live])])
    const command = `import retained ${mosquittoUrl} mqtt://127.0.0.1:${target.port} -t copy/# --wait 1`

    assert.match(await target.run(command), /kept 1 retained message/)
    await assertRetained(scope, target.port, 'copy', retainedOf([...messages, live]))
    await target.run(`${command} --overwrite`)
    await assertRetained(scope, target.port, 'copy', messages)
  })

  await context.test('Kafka export and import', async (scope) => {
    const [messages, newer] = roundsOf('kafka')
    await origin.api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 3 })
    await writeKafka(origin.bootstrap, 'orders', messages)
    await origin.run('ctl messages export orders --file export.ndjson')
    const dump = execFileSync('kcat', ['-b', origin.bootstrap, '-CJeq', '-t', 'orders', '-X', 'fetch.wait.max.ms=10'])
    writeFileSync(join(directory, 'kcat.ndjson'), dump)
    const { key } = messages[0] as Message
    const ofKey = newer.filter((message) => message.key === key)
    for (const [name, file, policy, flags, expected] of [
      ['exported', 'export', 'delete', '', messages],
      ['dumped', 'kcat', 'delete', '', messages],
      ['compacted', 'export', 'compact', '', messages.filter((message) => message.key !== key)],
      ['overwritten', 'export', 'compact', ' --overwrite', messages],
    ] as const)
      await scope.test(name, async () => {
        await target.api.ask('POST', '/kafka/topics', { name, partitions: 3, settings: { 'cleanup.policy': policy } })
        await writeKafka(target.bootstrap, name, ofKey)
        await target.run(`ctl messages import ${file}.ndjson --kafka-topic ${name}${flags}`)
        assertCarried(/^Import of Kafka/, asSent(ofKey, expected), await readKafka(target.bootstrap, name))
      })
  })

  for (const [name, table, start] of [
    ['queue', {}, {}],
    ['stream', { 'x-queue-type': 'stream' }, { 'x-stream-offset': 'first' }],
  ] as const)
    await context.test(`export and import of a ${name}`, async () => {
      const [messages, newer] = roundsOf(name)
      await Promise.all([writeAmqp(origin.channel, name, messages, table), writeAmqp(target.channel, name, newer, table)])
      await origin.run(`ctl messages export --queue ${name} --file ${name}.ndjson`)
      await target.run(`ctl messages import ${name}.ndjson`)
      const take = await consumeAmqp(target.channel, name, start)
      assertCarried(/^Import of queues/, asSent(newer, messages), await take(newer.length + messages.length))
    })

  await context.test('queues move', async () => {
    const [messages, newer] = roundsOf('moved')
    await writeAmqp(target.channel, 'from', messages)
    await writeAmqp(target.channel, 'to', newer)
    await target.run('ctl queues move from to')
    const take = await consumeAmqp(target.channel, 'to')
    assertCarried(/`queues move`/, asSent(newer, messages), await take(newer.length + messages.length))
  })

  await context.test('a message above the size limit is counted as lost', async (scope) => {
    const [small] = generateMessages('source') as [Message]
    const large = { ...small, qos: 1, payload: { ...small.payload, bytes: Buffer.alloc(20_000_000) } }
    for (const name of ['source', 'bridge-in']) {
      const take = await subscribeMqtt(scope, target.port, `${name}/large`)
      await writeMqtt(
        scope,
        mosquitto.port,
        [large, small].map((one) => ({ ...one, key: `${name}/large`, qos: 1, retain: false })),
      )
      assert.deepEqual(
        (await take(1)).map(({ payload }) => payload),
        [small.payload.bytes],
      )
      const { lastError } = await target.api.until(name, ({ lost }) => lost === 1, 30_000)
      assert.match(lastError?.message ?? '', /on '.*\/large' exceeds mqtt.max_packet_size/)
    }
  })
})
