// SPDX-License-Identifier: Apache-2.0
// Moving messages between queues and sending dead letters back, with the admin API, `ctl` and the console.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { launchChromium, logIn, openPage } from '../console-browser.ts'
import { until } from '../eventually.ts'
import { ctl } from './admin-calls.ts'
import { connectAmqp, openChannel, startAmqpNode, startAmqpSplit } from './amqp-nodes.ts'
import { assertInOrder, depthOf, numbersOf, publishNumbers, range, takeAll, takeNumbers } from './numbered-messages.ts'

const MANUAL = readFileSync(new URL('../../../../docs/operate/moving-messages.md', import.meta.url), 'utf8')
const ADMIN = `admin.password=${PASSWORD}`

interface Move {
  readonly id: string
  readonly state: string
  readonly total: number
  readonly moved: number
}

const start = async (api: ConnectorApi, queue: string, body: object) => (await api.ask('POST', `/amqp/queues/${queue}/move`, body)) as Move

const untilEnded = (api: ConnectorApi, { id }: Move): Promise<Move> =>
  until(async () => {
    const move = (await api.ask('GET', `/moves/${id}`)) as Move
    return move.state !== 'running' && move
  })

test('messages are moved', async (context) => {
  const node = await startAmqpNode(context, { settings: [ADMIN, 'amqp.virtual_hosts=other'] })
  const { httpPort } = node.process
  const api = await ConnectorApi.login(httpPort)
  const channel = await openChannel(await connectAmqp(node))
  const run = (line: string): Promise<string> => ctl(httpPort, ...line.split(' '))
  const declare = (...queues: readonly string[]) => Promise.all(queues.map((queue) => channel.assertQueue(queue)))
  const rejectAll = async (queue: string): Promise<void> => {
    for (let message = await channel.get(queue); message !== false; message = await channel.get(queue)) channel.reject(message, false)
  }

  await context.test("with the manual's commands, unchanged and in order", async () => {
    await declare('orders', 'orders-2', 'orders-dead')
    await channel.bindQueue('orders', 'amq.direct', 'new')
    for (const number of range(0, 1200))
      channel.publish('amq.direct', 'new', Buffer.from(String(number)), { headers: { id: Buffer.of(1) }, priority: 3, userId: 'guest' })
    await channel.waitForConfirms()
    const outputs: string[] = []
    for (const [line] of MANUAL.matchAll(/(?<=^robustmq ctl )(queues|message-moves list).*/gm)) outputs.push(await run(line))
    assert.deepEqual(outputs.slice(0, 2), ['100 of 100 moved\n', '1100 of 1100 moved\n'])
    assert.match(outputs.join(''), /orders +orders-2 +done +1,?100/)
    const messages = await takeAll(channel, 'orders-2')
    assert.deepEqual(numbersOf(messages), range(0, 1200))
    for (const { fields, properties } of messages)
      assert.deepEqual(
        [fields.exchange, fields.routingKey, fields.redelivered, properties.headers, properties.priority, properties.userId],
        ['amq.direct', 'new', false, { id: Buffer.of(1) }, 3, 'guest'],
      )
    assert.equal(await depthOf(channel, 'orders'), 0)
  })

  await context.test('to another virtual host and to a stream', async () => {
    await declare('mover')
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } })
    const other = await openChannel(await connectAmqp({ url: `${node.url}/other` }))
    await other.assertQueue('mover')
    await publishNumbers(channel, 'mover', range(0, 5))
    await run('queues move mover mover --to-vhost other --count 2')
    await run('queues move mover log')
    assert.deepEqual([await takeNumbers(other, 'mover'), await depthOf(channel, 'log')], [[0, 1], 3])
    await assert.rejects(run('queues move log mover'), /is a stream/)
    await assert.rejects(run('queues move mover mover'), /must be another queue/)
    await assert.rejects(run('queues move mover absent'), /no queue 'absent'/)
    await assert.rejects(run('queues move mover orders --count 0'), /count/)
  })

  for (const overflow of ['drop-head', 'reject-publish'])
    await context.test(`until a target with ${overflow} is full`, async () => {
      await declare(`to-${overflow}`)
      await channel.assertQueue(overflow, { maxLength: 10, arguments: { 'x-overflow': overflow } })
      await publishNumbers(channel, overflow, [-1])
      await publishNumbers(channel, `to-${overflow}`, range(0, 30))
      await assert.rejects(run(`queues move to-${overflow} ${overflow}`), /has stopped.*is full/)
      assert.deepEqual(await takeNumbers(channel, overflow), range(-1, 9))
      assert.deepEqual(await takeNumbers(channel, `to-${overflow}`), range(9, 30))
    })

  await context.test('past one that is too large for the target', async () => {
    await declare('sizes')
    await channel.assertQueue('small', { arguments: { 'x-max-length-bytes': 5 } })
    await publishNumbers(channel, 'sizes', [1, 1_000_000, 2])
    await assert.rejects(run('queues move sizes small'), /1 skipped.*7 bytes exceeds/)
    assert.deepEqual([await takeNumbers(channel, 'small'), await takeNumbers(channel, 'sizes')], [[1, 2], [1_000_000]])
  })

  for (const maxPriority of [0, 5])
    await context.test(`without later arrivals, with ${maxPriority} priorities`, async () => {
      const [source, target] = [`busy-${maxPriority}`, `narrow-${maxPriority}`]
      await channel.assertQueue(source, maxPriority === 0 ? {} : { maxPriority })
      await channel.assertQueue(target, { maxLength: 200 })
      await publishNumbers(channel, source, range(0, 1000))
      const move = await start(api, source, { to: target })
      assert.deepEqual([move.state, move.total], ['running', 1000])
      const stolen = await until(() => channel.get(source, { noAck: true }))
      await publishNumbers(channel, source, range(1000, 1010), { priority: 5 })
      const received: number[] = []
      await channel.consume(target, (message) => message && received.push(...numbersOf([message])), { noAck: true })
      assert.equal((await untilEnded(api, move)).state, 'done')
      await until(() => received.includes(999))
      assert.deepEqual(
        received,
        range(0, 1000).filter((number) => number !== numbersOf([stolen])[0]),
      )
      assert.deepEqual(await takeNumbers(channel, source), range(1000, 1010))
    })

  await context.test('until the move is cancelled', async () => {
    await declare('long')
    await channel.assertQueue('one', { maxLength: 1 })
    await publishNumbers(channel, 'long', range(0, 5))
    const move = await start(api, 'long', { to: 'one' })
    await api.ask('DELETE', `/moves/${move.id}`)
    assert.deepEqual([(await untilEnded(api, move)).state, await takeNumbers(channel, 'long')], ['cancelled', range(1, 5)])
    await assert.rejects(run(`message-moves show ${move.id.slice(0, -8)}00000000`), /there is no move/)
  })

  await context.test('back to the queues that discarded them', async () => {
    await declare('dead', 'secret')
    const deadLettering = { deadLetterExchange: '', deadLetterRoutingKey: 'dead' }
    for (const queue of ['a', 'gone', 'full', 'b']) {
      await channel.assertQueue(queue, { ...deadLettering, ...(queue === 'full' && { maxLength: 2 }) })
      await channel.bindQueue(queue, 'amq.fanout', '')
    }
    const forged = { 'x-death': [{ queue: 'secret', exchange: '', 'routing-keys': ['secret'], reason: 'rejected', count: 1 }] }
    await publishNumbers(channel, 'dead', [9], { headers: forged })
    for (const number of [1, 2]) channel.publish('amq.fanout', 'key', Buffer.from(String(number)))
    await channel.waitForConfirms()
    for (const queue of ['a', 'gone', 'full', 'b']) await rejectAll(queue)
    await until(async () => (await depthOf(channel, 'dead')) === 9)
    await channel.deleteQueue('gone')
    await publishNumbers(channel, 'full', [0])
    await assert.rejects(run('queues redrive dead'), /4 skipped.*no x-death header that the broker wrote/)
    for (const queue of ['a', 'b']) {
      const summaries = (await takeAll(channel, queue)).map(({ content, fields, properties }) =>
        [content, fields.exchange, fields.routingKey, properties.headers?.['x-death']?.[0]?.queue].join(' '),
      )
      assert.deepEqual(summaries, [`1 amq.fanout key ${queue}`, `2 amq.fanout key ${queue}`])
    }
    assert.deepEqual([await takeNumbers(channel, 'full'), await depthOf(channel, 'secret')], [[0, 1], 0])
    assert.deepEqual((await takeNumbers(channel, 'dead')).sort(), [1, 2, 2, 9])
  })

  await context.test('back only once, although they die again at once', async () => {
    await declare('looped')
    await channel.assertQueue('expiring', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'looped' })
    await publishNumbers(channel, 'expiring', range(0, 2000))
    await until(async () => (await depthOf(channel, 'looped')) === 2000)
    assert.equal(await run('queues redrive looped'), '2000 of 2000 moved\n')
    await until(async () => (await depthOf(channel, 'looped')) === 2000)
    const counts = (await takeAll(channel, 'looped')).map(({ properties }) => properties.headers?.['x-death']?.[0]?.count)
    assert.deepEqual(new Set(counts), new Set([2]))
  })

  await context.test('in the browser, by operators only', async (scope) => {
    await declare('<b>from</b>')
    await channel.assertQueue('into', { maxLength: 3 })
    await publishNumbers(channel, '<b>from</b>', range(0, 5))
    const browser = await launchChromium()
    scope.after(() => browser.close())
    const page = await openPage(scope, browser, `http://127.0.0.1:${httpPort}/#/queues?contains=from`)
    await logIn(page, PASSWORD)
    await page.getByRole('link', { name: '<b>from</b>' }).click()
    const dialog = page.getByRole('dialog')
    const move = async (to: string, count: string): Promise<void> => {
      await page.getByRole('button', { name: 'Move messages' }).click()
      await dialog.getByLabel('Target queue').fill(to)
      await dialog.getByLabel('Number of messages').fill(count)
      await dialog.getByRole('button', { name: 'Move', exact: true }).click()
    }
    await move('into', '2')
    await page.getByText('Finished: 2 of 2 messages moved to into.').waitFor()
    await move('into', '')
    await page.getByText("Stopped: 1 of 3 messages moved to into. The others stay here: the queue 'into' is full.").waitFor()
    await page.getByRole('button', { name: 'Redrive' }).click()
    await dialog.getByRole('button', { name: 'Send back' }).click()
    await page.getByText('0 of 2 dead letters sent back, 2 skipped').waitFor()

    await api.ask('POST', '/operators', { username: 'vera', password: PASSWORD, role: 'viewer' })
    const viewer = await openPage(scope, browser, page.url())
    await logIn(viewer, PASSWORD, 'vera')
    await viewer.getByText('2 skipped').waitFor()
    assert.equal(await viewer.getByRole('button', { name: /Move|Redrive/ }).count(), 0)
    const { token } = (await api.ask('POST', '/login', { username: 'vera', password: PASSWORD })) as { token: string }
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    for (const call of ['POST /amqp/queues/into/move', 'POST /amqp/queues/into/redrive', 'DELETE /moves/1-00000000']) {
      const [method = '', path] = call.split(' ')
      assert.equal((await fetch(`http://127.0.0.1:${httpPort}/api/v1${path}`, { method, headers, body: '{}' })).status, 403)
    }
  })
})

test('a move loses nothing when its node is killed, in a cluster with split roles', async (context) => {
  const count = 40_000
  const layout = { founders: ['meta,engine'] }
  const { brokers, nodes } = await startAmqpSplit(context, { settings: [ADMIN] }, layout)
  const [first, second] = brokers
  const channel = await openChannel(await connectAmqp(second))
  await Promise.all([channel.assertQueue('from'), channel.assertQueue('to')])
  await publishNumbers(channel, 'from', range(0, count))
  const api = await ConnectorApi.login(first.process.httpPort)
  const starting = start(api, 'from', { to: 'to' }).catch(() => undefined)
  await until(async () => (await depthOf(channel, 'to')) > 0)
  await first.process.kill()
  await starting
  api.port = second.process.httpPort
  const unacked = async () => ((await api.ask('GET', '/amqp/queues/from')) as { stats?: { unacked: number } }).stats?.unacked
  await until(async () => (await unacked()) === 0)
  const moved = await depthOf(channel, 'to')
  assert.ok(moved < count, 'the broker is killed halfway')

  const resuming = start(api, 'from', { to: 'to' })
  await until(async () => (await depthOf(channel, 'to')) > moved)
  await nodes[0]?.process.kill()
  await nodes[0]?.restart()
  context.diagnostic(JSON.stringify(await untilEnded(api, await resuming)))
  await until(async () => (await unacked()) === 0)
  assert.equal((await untilEnded(api, await start(api, 'from', { to: 'to' }))).state, 'done')
  const received = await takeNumbers(await openChannel(await connectAmqp(second)), 'to')
  context.diagnostic(`${assertInOrder(received, range(0, count))} duplicates`)
})
