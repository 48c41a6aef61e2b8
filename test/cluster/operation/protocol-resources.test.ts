// SPDX-License-Identifier: Apache-2.0
// The resources of AMQP, Kafka and RocketMQ in a resource file: exported from one node, and applied to an empty one.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Channel } from 'amqplib'
import { connectAmqp, openChannel, startAmqpNode } from '../amqp/amqp-nodes.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { ctlOf } from '../node-ctl.ts'
import { temporaryDirectory } from '../server-process.ts'

const DEFINITIONS = {
  queues: [{ name: 'loaded' }],
  bindings: [{ source: 'amq.direct', destination: 'loaded', destination_type: 'queue', arguments: { z: 1, a: 2 } }],
  policies: [{ name: 'loaded', pattern: '^loaded', definition: { 'max-length': 5 } }],
}

const TYPED = {
  whole: { '!': 'double', value: 2 },
  at: { '!': 'timestamp', value: 7 },
  price: { '!': 'decimal', value: { places: 2, digits: 150 } },
  binary: Buffer.of(255),
  none: null,
  nested: { z: 1, a: [300, 'b'] },
}

async function declare(channel: Channel): Promise<void> {
  await channel.assertExchange('typed', 'headers', { alternateExchange: 'amq.fanout' })
  await channel.assertQueue('typed', { messageTtl: 600_000, maxLength: 7, arguments: TYPED })
  await channel.assertQueue('classic', { arguments: { 'x-queue-type': 'classic' } })
  await channel.bindQueue('typed', 'typed', '', TYPED)
}

const fileOf = (table: string, ...lines: readonly string[]): string => ['version = 1', `[[${table}]]`, ...lines].join('\n')

test('the resources of the protocols', async (context) => {
  const definitions = `${temporaryDirectory(context)}/definitions.json`
  writeFileSync(definitions, JSON.stringify(DEFINITIONS))
  const start = async () => {
    const settings = [`admin.password=${PASSWORD}`, `amqp.definitions_file=${definitions}`, 'amqp.virtual_hosts=listed']
    const node = await startAmqpNode(context, { settings })
    const { httpPort } = node.process
    return { ...(await ctlOf(httpPort)), api: await ConnectorApi.login(httpPort), channel: await openChannel(await connectAmqp(node)) }
  }
  const [source, target] = await Promise.all([start(), start()])

  await context.test('an export recreates them, and matches the declarations of their client', async () => {
    await declare(source.channel)
    await source.channel.bindQueue((await source.channel.assertQueue('', { exclusive: true })).queue, 'typed', 'temporary')
    const imported = { name: 'mirrored', pattern: '^m', priority: 0.5, definition: { 'ha-mode': 'all' } }
    await source.api.ask('POST', '/amqp/definitions', { policies: [imported] })
    for (const line of [
      'vhosts create staging --tag eu',
      'queues create old --vhost staging',
      'vhosts update staging --default-queue-type quorum',
      'queues create new x-delivery-limit=3 --vhost staging',
      'policies put cap ^n max-length=9 --vhost staging --operator',
      'bindings create amq.fanout loaded',
      'kafka-topics create orders retention.ms=60000 cleanup.policy=compact --partitions 2 --replicas 2',
      'kafka-topics create cache robustmq.storage=memory',
      'kafka-topics create many robustmq.model=shared',
      'kafka-views create telemetry sensors/#',
      'kafka-quotas put client-id=a%2Cb,user=<default> --producer-byte-rate 1MiB',
      'kafka-group-settings put workers share.delivery.count.limit=3',
      'rocketmq-topics create readings sensors/#',
      'rocketmq-groups update billing --retry-delay 2000ms',
    ])
      await source.done(line)
    const file = await source.done('export')
    assert.doesNotMatch(file, /temporary|amq\.gen|amq\.direct|listed|name = "(loaded|\/)"/)
    assert.match(await target.done('apply -f f', file), /\b18 created/)
    assert.equal(await target.done('export'), file)
    await declare(target.channel)
    assert.equal(await target.done('export'), file)
    assert.equal((await target.json<{ type: string }>('queues show old --vhost staging')).type, 'classic')
    await target.done('diff -f f', file)
  })

  await context.test('an item that leaves something to the defaults is unchanged afterwards', async () => {
    for (const file of [
      fileOf('queues', 'vhost = "staging"', 'name = "implied"', 'arguments = { x-max-length = 1, x-delivery-limit = 2 }'),
      fileOf('kafka-topics', 'name = "plain"', 'settings = { "retention.ms" = 5000 }'),
      fileOf('rocketmq-groups', 'name = "plain"'),
    ]) {
      assert.match(await target.done('apply -f f', file), /\b1 created/)
      await target.done('diff -f f', file)
    }
  })

  await context.test('a file changes nothing that is fixed, or that the definitions file lists', async () => {
    for (const [file, problem] of [
      [fileOf('queues', 'name = "typed"'), /queues.arguments: is fixed at .*x-max-length/],
      [fileOf('exchanges', 'name = "typed"', 'type = "topic"'), /exchanges.type: is fixed at "headers"/],
      [fileOf('policies', 'name = "loaded"', 'pattern = "^l"', 'definition = { max-length = 5 }'), /is in amqp.definitions_file/],
      [fileOf('kafka-topics', 'name = "orders"', 'partitions = 1'), /kafka-topics.partitions: .* has 2 partitions/],
      [fileOf('kafka-topics', 'name = "cache"'), /robustmq.storage=memory, which is fixed/],
      [fileOf('kafka-views', 'name = "telemetry"', 'filter = "other/#"'), /exists already, with the filter/],
    ] as const)
      assert.match((await target.run('apply -f f', file)).err, problem)
  })

  await context.test('of the writers that have read one version, one wins', async () => {
    const authorization = `Bearer race:${await target.api.createKey('race', 'admin')}`
    const send = (path: string, init: RequestInit = {}) =>
      fetch(`http://127.0.0.1:${target.api.port}/api/v1${path}`, {
        ...init,
        headers: { authorization, 'content-type': 'application/json', ...init.headers },
      })
    const bodies: Readonly<Record<string, (count: number) => object>> = {
      'PUT /amqp/vhosts/staging': (count) => ({ description: String(count) }),
      'PUT /amqp/policies/mirrored': (count) => ({ pattern: '^m', definition: { 'max-length': count } }),
      'PATCH /kafka/topics/orders': (count) => ({ partitions: count }),
      'PUT /kafka/quotas/user=<default>,client-id=a%252Cb': (count) => ({ consumerByteRate: count }),
      'PUT /kafka/group-settings/workers': (count) => ({ settings: { 'share.delivery.count.limit': count } }),
      'PATCH /rocketmq/groups/billing': (count) => ({ attemptsMax: count }),
    }
    for (const [call, bodyOf] of Object.entries(bodies)) {
      const [method = '', path = ''] = call.split(' ')
      const headers = { 'if-match': (await send(path)).headers.get('etag') ?? '' }
      const replies = await Promise.all([4, 5, 6].map((count) => send(path, { method, headers, body: JSON.stringify(bodyOf(count)) })))
      assert.deepEqual(replies.map(({ ok, status }) => (ok ? 200 : status)).sort(), [200, 412, 412], call)
    }
  })

  await context.test('pruning deletes what the files have created, and resets a configured virtual host', async () => {
    await target.done('apply -f f', fileOf('vhosts', 'name = "listed"', 'description = "kept"'))
    target.channel.sendToQueue('typed', Buffer.from('x'))
    await target.channel.waitForConfirms()
    assert.match((await target.run('diff -f f --prune', 'version = 1')).out, /the messages of queue 'typed' .* are deleted/)
    await target.done('apply -f f --prune --yes', 'version = 1')
    assert.equal(await target.done('export'), 'version = 1\n')
    await target.done('vhosts show listed')
  })
})
