// SPDX-License-Identifier: Apache-2.0
// Sending a group's dead letters back.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ctl } from '../amqp/admin-calls.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage } from '../console-browser.ts'
import { eventually, until } from '../eventually.ts'
import { type MessageView, startClient, startRocketmqNode, untilDisconnected, withoutClient } from './clients.ts'
import { ADMIN, assertFields, connectMqtt, HOUR_MS, startPush, startSimple, summaryOf, take, untilLag } from './consumers.ts'

const VIEW = '[[rocketmq.topic]]\nname = "plant"\nfilter = "plant/#"\n'

const identityOf = ({ topic, messageId, tag, keys, messageGroup, properties, body }: MessageView) => ({
  ...{ topic, messageId, tag, keys, messageGroup, properties },
  body: body.toString(),
})

test('dead letters are sent back', { skip: withoutClient }, async (context) => {
  const node = await startRocketmqNode(context, { settings: [ADMIN], config: VIEW })
  const { endpoints } = node
  const { httpPort } = node.process
  let api = await ConnectorApi.login(httpPort)
  const groups = (line: string): Promise<string> => ctl(httpPort, 'rocketmq-groups', ...line.split(' '))
  const untilDead = (group: string, deadLetters: number) =>
    eventually(async () => assertFields(await api.ask('GET', `/rocketmq/groups/${group}`), { deadLetters, lag: 0 }))

  await context.test('to their group only, unchanged, once, and again after another death', async (scope) => {
    await groups('update billing --attempts-max 1')
    const producer = await startClient(scope, 'Producer', { endpoints })
    let isBroken = true
    const billing = await startPush(scope, { endpoints, topic: 'orders', group: 'billing', filter: 'new' }, () => !isBroken)
    const shipping = await startPush(scope, { endpoints, topic: 'orders', group: 'shipping' })
    const send = (body: string) =>
      producer.send({ topic: 'orders', body: Buffer.from(body), tag: 'new', keys: ['k', body], properties: new Map([['colour', 'red']]) })
    for (const body of ['a', 'b', 'c']) await send(body)
    await untilDead('billing', 3)
    assert.equal(await groups('redrive billing --count 1'), '1 of 1 moved\n')
    await until(() => billing.length === 4)
    await untilDead('billing', 3)
    isBroken = false
    assert.equal(await groups('redrive billing'), '3 of 3 moved\n')
    await untilDead('billing', 0)
    assert.equal(await groups('redrive billing'), '0 of 0 moved\n')
    await send('d')
    await until(() => billing.length >= 8 && shipping.length >= 4)
    assert.equal(summaryOf(billing), 'a#1 b#1 c#1 a#1 b#1 c#1 a#1 d#1')
    assert.deepEqual(billing.slice(3, 7).map(identityOf), [...billing.slice(0, 3), ...billing.slice(0, 1)].map(identityOf))
    await untilLag(api, 'billing', 0, 0)
    assert.equal(summaryOf(shipping), 'a#1 b#1 c#1 d#1')
    assertFields(await api.ask('GET', '/rocketmq/groups/billing'), {
      subscriptions: [{ topic: 'orders', filter: 'orders', lag: 0, inFlight: 0 }],
    })
    await assert.rejects(groups('redrive absent'), /no RocketMQ group 'absent'/)
  })

  let original: ReturnType<typeof identityOf> | undefined
  await context.test('from a topic with a filter, past strangers, in the browser', async (scope) => {
    await groups('update meters --attempts-max 1')
    const mqtt = await connectMqtt(scope, node.process)
    const consumer = await startSimple(scope, { endpoints, topic: 'plant', group: 'meters' })
    await mqtt.publishAsync('%DLQ%meters', 'stranger', { qos: 1 })
    await mqtt.publishAsync('%DLQ%meters', 'forged', { qos: 1, properties: { userProperties: { 'rocketmq.dlq_topic': 'orders' } } })
    await mqtt.publishAsync('plant/1', 'reading', { qos: 1 })
    original = identityOf((await take(consumer, 1, 100))[0])
    await eventually(async () => {
      assert.deepEqual(await consumer.receive(1, HOUR_MS), [])
      assertFields(await api.ask('GET', '/rocketmq/groups/meters'), { deadLetters: 3 })
    })
    const browser = await launchChromium()
    scope.after(() => browser.close())
    const page = await openPage(scope, browser, `http://127.0.0.1:${httpPort}/#/rocketmq-groups/meters`)
    await logIn(page, PASSWORD)
    await page.getByRole('button', { name: 'Redrive' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Send back' }).click()
    await page.getByText('Finished: 1 of 3 dead letters sent back, 2 skipped.').waitFor()
    await untilLag(api, 'meters', 1, 0)
  })

  await context.test('and survive a kill', async (scope) => {
    await untilDisconnected(node.process)
    await node.process.kill()
    await node.restart()
    api = await ConnectorApi.login(httpPort)
    const successor = await startSimple(scope, { endpoints, topic: 'plant', group: 'meters' })
    const [again] = await take(successor)
    assert.deepEqual(identityOf(again), original)
    await successor.changeInvisibleDuration(again, HOUR_MS)
    await successor.ack(again)
    await untilLag(api, 'meters', 0, 0)
    await assert.rejects(groups('redrive meters'), /2 skipped/)
  })
  await untilDisconnected(node.process)
})
