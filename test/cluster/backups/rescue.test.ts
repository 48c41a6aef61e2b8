// SPDX-License-Identifier: Apache-2.0
// `ctl backups rescue` on a standalone node: each kind of object, the choice of the point, backup files, tenants and refusals.
import assert from 'node:assert/strict'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import type { GetMessage } from 'amqplib'
import { connectAsync } from 'mqtt'
import { stringify } from 'smol-toml'
import { eventually, until } from '../eventually.ts'
import { refused } from '../operator-command.ts'
import { RELEASE_0_4_0 } from '../released/commits.ts'
import { buildReleased } from '../released/program.ts'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { publishAll, readStored } from '../transform/transform-fixture.ts'
import { channelAt, drain, enqueue, textsOf } from './rescued-queues.ts'
import { directoryArchive, numbered, pathsIn, Site } from './site.ts'

const PROPERTIES = {
  ...{ contentType: 'text/plain', contentEncoding: 'identity', correlationId: 'c', replyTo: 'r', messageId: 'm', timestamp: 7 },
  ...{ type: 't', appId: 'a', expiration: '600000', headers: { small: { '!': 'int8', value: 3 }, raw: Buffer.of(0, 255) } },
}

const withBackups = (context: TestScope, more: object = {}): string =>
  stringify({ archive: [directoryArchive('vault', temporaryDirectory(context))], backup: { archive: 'vault', interval: '1h' }, ...more })

const rescuerOf =
  (site: Site) =>
  (words: string): ReturnType<Site['tryCtl']> =>
    site.tryCtl('backups', 'rescue', ...words.split(' '))

test('queues and streams', async (context) => {
  const site = await Site.start(context, withBackups(context))
  const tryRescue = rescuerOf(site)
  const rescue = (words: string): Promise<string> => site.ctl('backups', 'rescue', ...words.split(' '))
  let channel = await channelAt(site.ports.amqp)
  const exported = async (queue: string): Promise<readonly object[]> =>
    (await site.list<object>(`/amqp/queues/${queue}/export`)).map((line) => ({ ...line, queue: '', storedAt: '' }))

  await context.test('a quorum queue has its arguments, its bindings, and all unsettled messages with their properties', async () => {
    const options = { arguments: { 'x-queue-type': 'quorum', 'x-delivery-limit': 0 } }
    await channel.assertQueue('refunds', options)
    for (const exchange of ['events', 'gone']) {
      await channel.assertExchange(exchange, 'topic')
      await channel.bindQueue('refunds', exchange, 'refund.#')
    }
    await enqueue(channel, 'refunds', ['settled', 'leased'], PROPERTIES)
    await enqueue(channel, 'refunds', ['ready'], { priority: 1 })
    const consumer = await channelAt(site.ports.amqp)
    consumer.ack((await consumer.get('refunds')) as GetMessage)
    await consumer.get('refunds')
    const before = await exported('refunds')
    const point = await site.writePoint()
    await channel.deleteQueue('refunds')
    await channel.deleteExchange('gone')
    await site.writePoint()

    assert.match(await rescue('--queue refunds --dry-run'), new RegExp(`^dry run: would rescue 2 messages from point ${point} `))
    assert.deepEqual(await site.list('/amqp/queues'), [])
    assert.match(await rescue('--queue refunds'), /^rescued 2 messages .*\nnote: the binding to 'gone' .* the exchange is missing\n$/)
    assert.deepEqual(await exported('refunds'), before)
    await channel.assertQueue('refunds', options)
    channel.publish('events', 'refund.new', Buffer.from('new'))
    await channel.waitForConfirms()
    assert.deepEqual(textsOf(await drain(channel, 'refunds')), ['leased', 'ready', 'new'])
    assert.equal(existsSync(`${site.directory}/rescue-scratch`), false)
    const entries = await site.list<{ after: object; outcome: string }>('/audit?action=rescues')
    assert.deepEqual(
      entries.map(({ after, outcome }) => [after, outcome]),
      [[{ queue: 'refunds' }, 'done']],
    )
  })

  await context.test('priorities and dead letters that wait for a target come back, and nothing expires in the copy', async () => {
    const deadLetters = { 'x-dead-letter-exchange': 'nowhere', 'x-dead-letter-strategy': 'at-least-once', 'x-overflow': 'reject-publish' }
    await channel.assertQueue('held', { arguments: { 'x-queue-type': 'quorum', ...deadLetters } })
    await enqueue(channel, 'held', ['rejected', 'ready'])
    channel.reject((await channel.get('held')) as GetMessage, false)
    await eventually(async () => assert.equal((await site.list('/amqp/queues/held/dead-letters')).length, 1))
    await channel.assertQueue('ranked', { maxPriority: 9 })
    for (const priority of [1, 9, 1, 5]) await enqueue(channel, 'ranked', [`priority ${priority}`], { priority })
    await channel.assertQueue('brief', { autoDelete: true })
    await enqueue(channel, 'brief', ['expired long ago'], { expiration: 1 })
    await eventually(async () => assert.equal((await channel.checkQueue('brief')).messageCount, 0))
    await channel.prefetch(1)
    await channel.consume('brief', () => {})
    await enqueue(channel, 'brief', ['leased beyond its TTL'], { expiration: 1 })
    await site.writePoint()

    assert.match(await rescue('--queue held --as held-2'), /rescued 2 .*\nnote: 1 of the messages were dead letters/)
    assert.deepEqual(textsOf(await drain(channel, 'held-2')), ['rejected', 'ready'])
    await rescue('--queue ranked --as ranked-2')
    assert.deepEqual(textsOf(await drain(channel, 'ranked-2')), ['priority 9', 'priority 5', 'priority 1', 'priority 1'])
    assert.match(await rescue('--queue brief --as brief-2 --dry-run'), /would rescue 1 messages/)
  })

  await context.test('a replicated exclusive queue comes back as an ordinary one', async () => {
    const owner = await channelAt(site.ports.amqp)
    await owner.assertQueue('private', { exclusive: true, arguments: { 'x-queue-storage': 'segment' } })
    await enqueue(owner, 'private', ['kept'])
    await site.writePoint()
    await owner.deleteQueue('private')

    assert.match(await rescue('--queue private'), /rescued 1 .*\nnote: the queue was exclusive, and the copy is not/)
    assert.deepEqual(textsOf(await drain(channel, 'private')), ['kept'])
  })

  await context.test('a name that clients have declared again is refused, merged once, or copied under another name', async () => {
    await channel.assertQueue('jobs')
    await channel.bindQueue('jobs', 'amq.direct', 'job')
    await enqueue(channel, 'jobs', ['first'])
    const early = await site.writePoint()
    const between = new Date().toISOString()
    await enqueue(channel, 'jobs', ['second'])
    await site.writePoint()
    await refused(tryRescue('--queue jobs --merge'), /was not deleted: name the point/)
    await channel.deleteQueue('jobs')
    await channel.assertQueue('jobs', { maxLength: 9 })
    await site.writePoint()
    await refused(tryRescue('--queue jobs'), /queue 'jobs' in vhost '\/' exists already: --merge/)
    await refused(tryRescue('--queue jobs --merge'), /inequivalent arg 'x-max-length'/)
    await channel.deleteQueue('jobs')
    await channel.assertQueue('jobs')
    await enqueue(channel, 'jobs', ['newer'])

    assert.match(await rescue(`--queue jobs --merge --point ${early}`), /rescued 1 .*\n.*a merge changes no bindings/)
    await refused(tryRescue(`--queue jobs --merge --at ${between}`), /was merged already/)
    assert.deepEqual(textsOf(await drain(channel, 'jobs')), ['newer', 'first'])
    await rescue(`--queue jobs --at ${between} --as old-jobs`)
    channel.publish('amq.direct', 'job', Buffer.from('unbound'))
    await channel.waitForConfirms()
    assert.deepEqual(textsOf(await drain(channel, 'old-jobs')), ['first'])
  })

  await context.test('a rescue stops at a length limit, and the same command continues it', async () => {
    await channel.assertQueue('short', { maxLength: 2 })
    await enqueue(channel, 'short', ['leased'])
    await channel.get('short')
    await enqueue(channel, 'short', ['a', 'b'])
    await site.writePoint()
    await channel.deleteQueue('short')
    await refused(tryRescue('--queue short'), /stopped at 2 of 3 messages: the queue 'short' is full; repeat the command/)
    assert.deepEqual(textsOf(await drain(channel, 'short')), ['leased', 'a'])
    await site.writePoint()
    assert.match(await rescue('--queue short'), /^rescued 3 messages/)
    assert.deepEqual(textsOf(await drain(channel, 'short')), ['b'])
  })

  await context.test('a stream keeps its offsets and properties through a crash', async () => {
    const read = async (): Promise<readonly object[]> =>
      (await drain(channel, 'log', { arguments: { 'x-stream-offset': 'first' } })).map(({ content, properties }) => ({
        content,
        properties,
      }))
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream', 'x-max-age': '1D' } })
    await enqueue(channel, 'log', numbered('event', 10_000), PROPERTIES)
    const before = await read()
    await site.writePoint()
    await channel.deleteQueue('log')
    const command = tryRescue('--queue log')
    const isCopying = async (): Promise<boolean> =>
      (await site.list<{ state: string; moved: number }>('/moves')).some(({ state, moved }) => state === 'running' && moved > 0)
    await until(isCopying, { intervalMs: 5 })
    await site.process.kill()
    await site.start()
    await refused(command, /repeat the command to resume/)
    channel = await channelAt(site.ports.amqp)
    assert.match(await rescue('--queue log'), /^rescued 10000 messages/)
    assert.deepEqual(await read(), before)
  })

  await context.test('a stream whose head is gone keeps its offsets', async () => {
    const offsetsOf = async (stream: string): Promise<readonly string[]> =>
      (await drain(channel, stream, { arguments: { 'x-stream-offset': 'first' } })).map(
        ({ content, properties }) => `${properties.headers?.['x-stream-offset']}: ${String(content).trim()}`,
      )
    await channel.assertQueue('trimmed', { arguments: { 'x-queue-type': 'stream', 'x-max-length-bytes': 1_000_000 } })
    for (const text of numbered('event', 30)) await enqueue(channel, 'trimmed', [text.padEnd(100_000)])
    await eventually(async () => assert.ok((await channel.checkQueue('trimmed')).messageCount < 15))
    await site.writePoint()
    await rescue('--queue trimmed --as trimmed-2')
    const offsets = await offsetsOf('trimmed-2')
    assert.ok(offsets.length < 15 && offsets.at(-1) === '29: event 29', String(offsets))
  })

  await context.test('unknown names, points and times, and contradictory options, are refused', async () => {
    const before = await site.list<{ name: string }>('/amqp/queues')
    await refused(tryRescue('--queue typo'), /no recovery point has the queue 'typo' in vhost '\/'/)
    await refused(tryRescue('--queue typo --at now-0s'), /point \S+ of \S+ does not have the queue 'typo'/)
    await refused(tryRescue('--queue typo --point 1-ff'), /no recovery point has the id 1-ff/)
    await refused(tryRescue('--queue typo --at 2001-01-01'), /no recovery point is as early as 2001/)
    await refused(tryRescue('--queue typo --vhost other'), /there is no vhost 'other'/)
    await refused(tryRescue('--topic typo/#'), /has no stored messages of 'typo\/#'/)
    for (const words of ['--merge', '--queue a --topic b', '--queue a --as b --merge', '--topic a --vhost b', '--topic a --as b'])
      assert.equal((await tryRescue(words)).code, 2, words)
    const names = (queues: typeof before): readonly string[] => queues.map(({ name }) => name)
    assert.deepEqual(names(await site.list('/amqp/queues')), names(before))
  })
})

test("MQTT topics come back under $rescued/ with every attribute, and the originals' read permissions", async (context) => {
  const site = await Site.start(context, withBackups(context))
  const tryRescue = rescuerOf(site)
  const properties = { contentType: 'text/plain', responseTopic: 'r', correlationData: Buffer.of(0, 1), userProperties: { a: ['1', '2'] } }
  await publishAll(site.ports.port, [
    ['plant/temp', '21', { qos: 2, retain: true, properties: { ...properties, messageExpiryInterval: 3600 } }],
    ['plant/secret', 'code'],
    ['plant/temp', '22'],
  ])
  const attributesOf = async (filter: string): Promise<readonly object[]> =>
    (await readStored(site.api, filter)).map(({ payload, qos, retain, expiresAt, properties }) => [
      payload,
      qos,
      retain,
      !expiresAt,
      properties,
    ])
  const before = await attributesOf('plant/temp')
  const options = { protocolVersion: 5, reconnectPeriod: 0 } as const
  const connected = await connectAsync(`mqtt://127.0.0.1:${site.ports.port}`, {
    ...options,
    properties: { sessionExpiryInterval: 60 },
    will: { topic: 'plant/will', payload: Buffer.from('gone'), qos: 1 },
  })
  context.after(() => connected.end(true))
  await site.writePoint()
  await site.ctl('topics', 'delete', 'plant/temp')
  await site.publish('plant/temp', ['after the deletion'])
  await site.writePoint()
  await site.ctl('acl-rules', 'put', 'secret', 'deny', 'subscribe', 'plant/secret')
  const received: string[] = []
  connected.on('message', (topic, payload) => received.push(`${topic} ${payload}`))
  await connected.subscribeAsync(['$rescued/#', 'plant/temp'], { qos: 1, rh: 2 })

  assert.match(await site.ctl('backups', 'rescue', '--topic', 'plant/#'), /^rescued 3 messages .* into '\$rescued\/plant\/#'\n$/)
  assert.deepEqual(await attributesOf('$rescued/plant/temp'), before)
  await site.publish('plant/temp', ['last'])
  await until(() => received.includes('plant/temp last'))
  assert.deepEqual(received, ['$rescued/plant/temp 21', '$rescued/plant/temp 22', 'plant/temp last'])
  await refused(tryRescue('--topic plant/#'), /the topic '\$rescued\/plant\/temp' exists already/)
  assert.match((await tryRescue('--topic plant/+ --as old/')).stdout, /note: any client with permission to read 'old\/#'/)
  assert.deepEqual(await site.stored('old/#'), ['21', 'code', '22'])
})

test('a tenant gets its own queue back, from an operator of the cluster only', async (context) => {
  const site = await Site.start(context, withBackups(context))
  await site.ctl('tenants', 'create', 'acme')
  for (const tenant of ['default', 'acme']) {
    await site.ctl('queues', 'create', 'jobs', '--tenant', tenant)
    await site.ctl('queues', 'publish', 'jobs', `job of ${tenant}`, '--tenant', tenant)
    await site.api.ask('POST', `/publish?tenant=${tenant}`, { topic: 'plant', payload: `reading of ${tenant}`, qos: 1 })
  }
  await site.writePoint()
  await site.ctl('queues', 'delete', 'jobs', '--tenant', 'acme')
  const { secret } = (await site.api.ask('POST', '/api-keys?tenant=acme', { name: 'own', role: 'admin' })) as { secret: string }
  const response = await fetch(`http://127.0.0.1:${site.ports.httpPort}/api/v1/backups/rescues?tenant=acme`, {
    method: 'POST',
    headers: { authorization: `Bearer acme+own:${secret}`, 'content-type': 'application/json' },
    body: '{"queue":"jobs"}',
  })
  assert.equal(response.status, 403)

  await site.ctl('backups', 'rescue', '--queue', 'jobs', '--tenant', 'acme')
  await site.ctl('backups', 'rescue', '--topic', 'plant', '--tenant', 'acme')
  for (const tenant of ['default', 'acme']) {
    const lines = await site.list<{ payload: string }>(`/amqp/queues/jobs/export?tenant=${tenant}`)
    assert.deepEqual(
      lines.map(({ payload }) => payload),
      [`job of ${tenant}`],
    )
    assert.deepEqual(await site.stored('$rescued/#', tenant), tenant === 'acme' ? ['reading of acme'] : [])
  }
  assert.equal((await site.list('/audit?action=rescues&tenant=acme&outcome=done')).length, 2)
})

test('a backup file of 0.4.0 serves an upgraded node, unless it is corrupt or the disk is short', async (context) => {
  const file = `${temporaryDirectory(context)}/old.backup`
  const site = await Site.start(context, '', buildReleased(RELEASE_0_4_0))
  const tryRescue = rescuerOf(site)
  const texts = numbered('x'.repeat(1_000), 3_000)
  const old = await channelAt(site.ports.amqp)
  await old.assertQueue('jobs')
  await enqueue(old, 'jobs', texts)
  await site.publish('plant', ['21'])
  await site.ctl('backup', file)
  await old.deleteQueue('jobs')
  await site.process.stop()
  await site.start()

  await refused(tryRescue('--queue jobs'), /continuous backup is off: name a backup file/)
  await refused(tryRescue(`--queue typo --file ${file}`), /the backup file does not have the queue 'typo'/)
  const bytes = readFileSync(file)
  writeFileSync(`${file}.cut`, bytes.subarray(0, -1))
  await refused(tryRescue(`--queue jobs --file ${file}.cut`), /cut short/)
  writeFileSync(`${file}.corrupt`, Buffer.from(bytes).fill(1, 5_000, 5_010))
  await refused(tryRescue(`--queue jobs --file ${file}.corrupt`), /corrupt/)
  await site.process.reload('limits.disk_free_min = "1000TiB"')
  await refused(tryRescue(`--queue jobs --file ${file}`), /too little disk space: the temporary restore needs \d+ bytes/)
  assert.deepEqual(await site.list('/amqp/queues'), [])
  await site.process.reload('')

  await eventually(async () => assert.doesNotMatch(await site.warnings(), /disk/))
  assert.match(await site.ctl('backups', 'rescue', '--queue', 'jobs', '--file', file), /^rescued 3000 messages from the backup of /)
  assert.deepEqual(textsOf(await drain(await channelAt(site.ports.amqp), 'jobs')), texts)
  await refused(tryRescue(`--topic plant --file ${file}`), /once the upgrade is finalized/)
  await site.ctl('backups', 'rescue', '--topic', 'plant', '--as', 'old/', '--file', file)
  assert.deepEqual(await site.stored('old/#'), ['21'])
})

test('MQTT topics keep their order across a split and a handover, and archived and external messages come back', async (context) => {
  const config = stringify({
    archive: ['vault', 'lake'].map((name) => directoryArchive(name, temporaryDirectory(context))),
    backup: { archive: 'vault', interval: '1h' },
    topic: [
      { filter: 'plant/cold', archive: 'lake', keep_local: '1s' },
      { filter: 'plant/external', storage: 'external', archive: 'lake' },
    ],
  })
  const site = await Site.start(context, config)
  const topics = ['cold', 'external', 'moved', 'a', 'b', 'c'].map((name) => `plant/${name}`)
  const publish = (text: string): Promise<void> =>
    publishAll(
      site.ports.port,
      topics.map((topic) => [topic, `${topic} ${text}`]),
    )
  await publish('first')
  await site.pack()
  await site.writePoint()
  await site.ctl('cluster', 'split', 'stripes', '--to', '2')
  await publish('second')
  await site.ctl('topic-settings', 'put', 'moved', 'filter=plant/moved', 'storage=rocksdb')
  await publish('third')
  await site.writePoint()

  await site.ctl('backups', 'rescue', '--topic', 'plant/#')
  await site.ctl('backups', 'rescue', '--topic', 'plant/moved', '--as', 'alone/')
  for (const [prefix, topic] of [...topics.map((one) => ['$rescued/', one]), ['alone/', 'plant/moved']])
    assert.deepEqual(
      await site.stored(`${prefix}${topic}`),
      ['first', 'second', 'third'].map((text) => `${topic} ${text}`),
    )
})

test('the search for the point passes damaged ones, and goes on in an older base', async (context) => {
  const vault = temporaryDirectory(context)
  const site = await Site.start(
    context,
    stringify({ archive: [directoryArchive('vault', vault)], backup: { archive: 'vault', interval: '1h' } }),
  )
  const channel = await channelAt(site.ports.amqp)
  await site.writePoint()
  await channel.assertQueue('jobs')
  await enqueue(channel, 'jobs', ['intact'])
  const intact = await site.writePoint()
  const kept = new Set(pathsIn(vault))
  await channel.assertQueue('other')
  await enqueue(channel, 'jobs', ['lost'])
  await site.writePoint()
  await channel.deleteQueue('jobs')
  for (const path of pathsIn(vault)) if (path.includes('/entries/') && !kept.has(path)) rmSync(`${vault}/${path}`)
  await site.writePoint()

  assert.match(await site.ctl('backups', 'rescue', '--queue', 'jobs'), new RegExp(`point ${intact} .*\\nnote: later points are damaged`))
  assert.deepEqual(textsOf(await drain(channel, 'jobs')), ['intact'])
  await refused(rescuerOf(site)('--queue typo'), /no intact recovery point has this name, and some are damaged: .* is missing/)
  await site.process.reload(`limits.disk_free_min = "1000TiB"\n${site.config}`)
  await refused(rescuerOf(site)('--queue jobs --as copy'), /too little disk space: the temporary restore needs/)
})
