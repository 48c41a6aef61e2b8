// SPDX-License-Identifier: Apache-2.0
// The mqtt-bridge connector against a real Mosquitto, when connections, brokers or single messages fail.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { bridgeAt, numbers, type Peer, payloadsOn, publishAll, startRemote, subscriber, urlOf } from './bridge-fixture.ts'
import { withoutMosquitto as skip } from './mosquitto.ts'

async function startNode(context: TestScope, config = '') {
  const node = await ServerProcess.start({
    directory: temporaryDirectory(context),
    config,
    settings: [`admin.password=${PASSWORD}`],
    context,
  })
  return { node, near: await subscriber(context, node.port), ...(await bridgeAt(node.httpPort)) }
}

for (const settings of [{ version: '5' }, { version: '3.1.1' }, { version: '3.1.1', bridge_bit: false }])
  test(`QoS 2 messages cross once and in order while connections are cut: ${JSON.stringify(settings)}`, { skip }, async (context) => {
    const remote = await startRemote(context)
    const proxy = await FaultProxy.open(context, remote.port)
    const { near, set } = await startNode(context)
    const far = await subscriber(context, remote.port)
    await set({ url: urlOf(proxy.port), topics: 't/# both 2', ...settings })

    proxy.inject({ kind: 'cut', afterBytes: 1500 })
    await Promise.all([publishAll(near, 't/up', numbers(0, 200)), publishAll(far, 't/down', numbers(0, 200))])
    await until(() => proxy.hits >= 3)
    proxy.heal()
    await until(() => payloadsOn(far, 't/up').includes('199') && payloadsOn(near, 't/down').includes('199'))
    await Promise.all([publishAll(near, 't/up', [200]), publishAll(far, 't/down', [200])])

    await eventually(() => {
      for (const peer of [near, far])
        for (const topic of ['t/up', 't/down']) assert.deepEqual(payloadsOn(peer, topic).map(Number), numbers(0, 201))
    })
  })

test('older retained messages are sent once, and again to a remote broker that has lost them', { skip }, async (context) => {
  const remote = await startRemote(context, 'persistence false')
  const proxy = await FaultProxy.open(context, remote.port)
  const { near, set } = await startNode(context)
  const far = await subscriber(context, remote.port)
  const older = numbers(0, 600).map((number) => `t/${number}`)
  await Promise.all(older.map((topic) => near.client.publishAsync(topic, 'old', { qos: 1, retain: true })))
  await far.client.publishAsync('t/far', 'old', { qos: 1, retain: true })
  const expected = [...older, 't/far'].map((topic) => `${topic} old`)

  await set({ url: urlOf(proxy.port), topics: ['t/# both 1', 't/+ out 0'], version: '3.1.1', state: 'both', state_topic: 'up' })
  await near.client.publishAsync('t/new', 'x', { qos: 1 })
  await eventually(() => assert.deepEqual(far.received(), [...expected, 't/new x', 'up 1'].sort()))
  assert.deepEqual(near.received(), [...expected, 't/new x', 'up 0', 'up 1'].sort())

  proxy.inject({ kind: 'stop' })
  await eventually(() =>
    assert.deepEqual(
      [payloadsOn(near, 'up'), payloadsOn(far, 'up')],
      [
        ['0', '1', '0'],
        ['1', '0'],
      ],
    ),
  )
  await remote.stop()
  await remote.start()
  const later = await subscriber(context, remote.port)
  proxy.heal()
  await eventually(() => assert.deepEqual(later.received(), [...expected, 'up 1'].sort()))
})

test('retained messages that change during an outage end up the same on both sides', { skip }, async (context) => {
  const remote = await startRemote(context)
  const proxy = await FaultProxy.open(context, remote.port)
  const { near, set, api } = await startNode(context)
  const far = await subscriber(context, remote.port)
  const retain = (topic: string, payload: string) => near.client.publishAsync(topic, payload, { qos: 1, retain: true })
  await set({ url: urlOf(proxy.port), topics: 't/# both 1' })
  await Promise.all([retain('t/changed', 'old'), retain('t/deleted', 'old')])
  await api.until('b', ({ written }) => written === 2)

  proxy.inject({ kind: 'stop' })
  await api.until('b', ({ state }) => state === 'retrying')
  await Promise.all([retain('t/changed', 'new'), retain('t/deleted', '')])
  proxy.heal()

  const latest = (peer: Peer) => ['t/changed', 't/deleted'].map((topic) => payloadsOn(peer, topic).at(-1))
  await eventually(() => assert.deepEqual(latest(far), ['new', '']))
  await publishAll(far, 't/changed/last', [1])
  await until(() => payloadsOn(near, 't/changed/last').length > 0)
  await eventually(() => assert.deepEqual(latest(near), ['new', '']))
})

test('a message that makes an MQTT 3.1.1 broker disconnect becomes a dead letter, and the others cross', { skip }, async (context) => {
  const remote = await startRemote(context, 'max_packet_size 200')
  const { near, set, api } = await startNode(context)
  const far = await subscriber(context, remote.port)
  await set({ url: urlOf(remote.port), topics: 't/# out 1', version: '3.1.1' })

  await near.client.publishAsync('t/large', 'x'.repeat(300), { qos: 1 })
  await publishAll(near, 't/small', numbers(0, 20))

  await api.until('b', ({ deadLetters }) => deadLetters === 1, 120_000)
  assert.deepEqual(
    (await api.deadLetters('b')).map(({ topic }) => topic),
    ['t/large'],
  )
  await eventually(() =>
    assert.deepEqual(
      [...new Set(payloadsOn(far, 't/small'))].map(Number).sort((a, b) => a - b),
      numbers(0, 20),
    ),
  )
})

test('messages that an MQTT 5 broker denies do not hold up the others', { skip }, async (context) => {
  const acl = join(temporaryDirectory(context), 'acl')
  writeFileSync(acl, 'topic read #\ntopic write t/open\n')
  // With an unlimited queue, Debian's Mosquitto 2.0.11 disconnects after every denial.
  const remote = await startRemote(context, `acl_file ${acl}`, 'max_queued_messages 1000')
  const { near, set, api } = await startNode(context)
  const far = await subscriber(context, remote.port)
  await set({ url: urlOf(remote.port), topics: 't/# out 2' })

  await publishAll(near, 't/closed', numbers(0, 150))
  await publishAll(near, 't/open', [1])

  await api.until('b', ({ deadLetters }) => deadLetters === 150, 30_000)
  await eventually(() => assert.deepEqual(far.received(), ['t/open 1']))
})

test('a bridge takes its fallback address, survives a refused filter, and unsubscribes from a removed line', { skip }, async (context) => {
  const config = '[[security.acl]]\npermission = "deny"\naction = "subscribe"\nexact_filters = ["t/#"]\n'
  const [remote, { near, set, api }] = await Promise.all([startNode(context, config), startNode(context)])
  const addresses = { url: urlOf(await freePort()), fallback_urls: [urlOf(remote.node.port)] }
  await set({ ...addresses, topics: ['t/# in 1', 't/a in 1', 'u in 1'] })
  assert.match((await api.until('b', ({ lastError }) => lastError !== undefined)).lastError?.message ?? '', /subscription to t\/#$/)
  for (const topic of ['t/b', 't/a', 'u']) await publishAll(remote.near, topic, [1])
  await eventually(() => assert.deepEqual(near.received(), ['t/a 1', 'u 1']))

  await set({ ...addresses, topics: 't/a in 1', state: 'both', state_topic: 'up' })
  await until(() => payloadsOn(remote.near, 'up').includes('1'))
  for (const topic of ['u', 't/a']) await publishAll(remote.near, topic, [2])
  await eventually(() => assert.deepEqual([payloadsOn(near, 't/a'), payloadsOn(near, 'u')], [['1', '2'], ['1']]))
})
