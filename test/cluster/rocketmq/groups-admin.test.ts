// SPDX-License-Identifier: Apache-2.0
// Consumer groups in `ctl`, the metrics and the console.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { ctl } from '../amqp/admin-calls.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { acceptEffects, launchChromium, logIn, openPage, openSection } from '../console-browser.ts'
import { eventually } from '../eventually.ts'
import { fetchWithNames, metrics } from '../process-figures.ts'
import { startRocketmqNode, untilDisconnected, withoutClient } from './clients.ts'
import { ADMIN, assertFields, connectMqtt, runProgram, startSimple, summaryOf, take, untilLag } from './consumers.ts'

const MANUAL = new URL('../../../../docs/protocols/rocketmq-consumers.md', import.meta.url)

test('groups are administered', { skip: withoutClient }, async (context) => {
  const { endpoints, process } = await startRocketmqNode(context, { settings: [ADMIN] })
  const api = await ConnectorApi.login(process.httpPort)
  const mqtt = await connectMqtt(context, process)
  const groups = (line: string): Promise<string> => ctl(process.httpPort, 'rocketmq-groups', ...line.split(' '))
  for (const body of ['a', 'b', 'c']) await mqtt.publishAsync('orders', body, { qos: 1 })

  await context.test("with the manual's commands", async () => {
    let output = ''
    for (const [line] of readFileSync(MANUAL, 'utf8').matchAll(/(?<=^robustmq ctl rocketmq-groups ).*/gm)) output += await groups(line)
    assert.match(output, /billing +0 +0 +0 +orders.*10s.*billing is deleted/s)
    await assert.rejects(groups('show billing'), /no RocketMQ group 'billing'/)
    await assert.rejects(groups('update billing --retry-delay soon'), /expected a duration/)
    await assert.rejects(groups('update billing --retry-delay 3h'), /exceeds retryDelayMax/)
    await assert.rejects(groups('reset billing newest --topic orders'), /earliest/)
  })

  await context.test('while a consumer runs', async (scope) => {
    const consumer = await startSimple(scope, { endpoints, topic: 'orders', group: 'live' })
    await consumer.ack((await take(consumer, 2))[0])
    assert.match(await groups('list'), /live +1 +2 +1 +orders/)
    const series = ['consumers', 'delivered_total', 'acknowledged_total'].map((name) => `robustmq_rocketmq_${name}`)
    assert.deepEqual(await metrics(process, ...series), [1, 2, 1])
    const lag = '\nrobustmq_rocketmq_group_lag{group="live",topic="orders"} 2\n'
    await eventually(async () => assert.ok((await fetchWithNames(process, '/metrics')).text.includes(lag)))
    const time = new Date().toISOString()
    await assert.rejects(groups('delete live'), /has consumers/)
    await mqtt.publishAsync('orders', 'd', { qos: 1 })
    await groups(`reset live ${time}`)
    assert.equal(summaryOf(await take(consumer)), 'd#1')
    await groups('reset live earliest')
    assert.equal(summaryOf(await take(consumer, 4)), 'a#1 b#1 c#1 d#1')
  })

  await context.test('in the browser', async (scope) => {
    const group = '%a|b'
    await take(await startSimple(scope, { endpoints, topic: 'orders', group }))
    const browser = await launchChromium()
    scope.after(() => browser.close())
    const page = await openPage(scope, browser, `http://127.0.0.1:${process.httpPort}/`)
    await logIn(page, PASSWORD)
    const dialog = page.getByRole('dialog')
    const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click()
    await openSection(page, 'RocketMQ groups')
    await page.getByRole('row', { name: `${group} orders 1 1 4` }).waitFor()
    await follow(group)
    await page.getByRole('cell', { name: 'simple' }).waitFor()

    await page.getByRole('button', { name: 'Settings' }).click()
    await dialog.getByLabel('Maximum attempts').fill('4')
    await dialog.getByRole('button', { name: 'Save' }).click()
    await page.getByText('dead letter after attempt 4').waitFor()
    const settings = { attemptsMax: 4, retryDelay: '1s', retryDelayMax: '2h', consumeTimeout: '15m' }
    assertFields(await api.ask('GET', `/rocketmq/groups/${encodeURIComponent(group)}`), { settings })

    await page.getByRole('button', { name: 'Reset position' }).click()
    await dialog.getByLabel('Reset to').selectOption('latest')
    await dialog.getByRole('button', { name: 'Reset' }).click()
    await acceptEffects(page, 'skips messages')
    await page.getByRole('row', { name: 'orders 0 0' }).waitFor()

    await openSection(page, 'RocketMQ groups')
    await follow('live')
    await page.getByRole('button', { name: 'Delete' }).click()
    await dialog.getByRole('button', { name: 'Delete' }).click()
    await page.getByText('There is no RocketMQ group with this name.').waitFor()
    await startSimple(scope, { endpoints, topic: 'orders', group: 'live' })
    await untilLag(api, 'live', 4, 0)
  })

  await context.test("the manual's consumer creates its group", async () => {
    await mqtt.publishAsync('orders', 'order 17', { qos: 1, properties: { userProperties: { 'rocketmq.tag': 'paid' } } })
    const source = /```js\n(.*?)```/s.exec(readFileSync(MANUAL, 'utf8'))?.[1] ?? assert.fail()
    assert.equal(await runProgram(source.replace('127.0.0.1:8081', endpoints)), 'order 17\n')
    await untilLag(api, 'billing', 0, 0)
  })
  await untilDisconnected(process)
})

test('rocketmq.group_start', { skip: withoutClient }, async (context) => {
  const { endpoints, process } = await startRocketmqNode(context, { config: '' })
  const mqtt = await connectMqtt(context, process)
  await mqtt.publishAsync('orders', 'old', { qos: 1 })

  await context.test('decides where a new group starts, and moves no existing one', async (scope) => {
    const early = await startSimple(scope, { endpoints, topic: 'orders', group: 'early' })
    await process.untilWritten('a group starts at the oldest stored message')

    await process.reload('rocketmq.group_start = "latest"')
    const late = await startSimple(scope, { endpoints, topic: 'orders', group: 'late' })
    await mqtt.publishAsync('orders', 'new', { qos: 1 })
    assert.equal(summaryOf(await take(late)), 'new#1')
    assert.equal(summaryOf(await take(early, 2)), 'old#1 new#1')
  })
  await untilDisconnected(process)
})

test('deleting a group previews a loss only if returning consumers would skip its backlog', async (context) => {
  const { process } = await startRocketmqNode(context, { settings: [ADMIN], config: '' })
  const groups = (line: string): Promise<string> => ctl(process.httpPort, 'rocketmq-groups', ...line.split(' '))
  await (await connectMqtt(context, process)).publishAsync('orders', 'unread', { qos: 1 })
  await groups('reset billing earliest --topic orders')
  assert.doesNotMatch(await groups('delete billing --dry-run'), /backlog/)
  await process.reload('rocketmq.group_start = "latest"')
  assert.match(await groups('delete billing --dry-run'), /group 'billing' skip its backlog.*1 message/)
})
