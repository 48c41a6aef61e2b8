// SPDX-License-Identifier: Apache-2.0
// Backups have the definitions of memory queues, and none of their messages.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { temporaryDirectory } from '../server-process.ts'
import { channelAt, drain, enqueue, textsOf } from './rescued-queues.ts'
import { directoryArchive, Site } from './site.ts'

test('a memory queue returns empty and bound from a backup file, a recovery point and a rescue', async (context) => {
  const config = stringify({
    archive: [directoryArchive('vault', temporaryDirectory(context))],
    backup: { archive: 'vault', interval: '1h' },
  })
  const site = await Site.start(context, config)
  const channel = await channelAt(site.ports.amqp)
  await channel.assertQueue('cache', { arguments: { 'x-queue-storage': 'memory' } })
  await channel.assertQueue('orders')
  await channel.assertQueue('replies', { exclusive: true })
  for (const queue of ['cache', 'orders', 'replies']) {
    await channel.bindQueue(queue, 'amq.fanout', '')
    await enqueue(channel, queue, ['old'])
  }
  const file = `${temporaryDirectory(context)}/queues.backup`
  await site.ctl('backup', file)
  await site.writePoint()
  const assertReturned = async (at: Site, names: readonly string[]): Promise<void> => {
    const restored = await channelAt(at.ports.amqp)
    restored.publish('amq.fanout', '', Buffer.from('new'))
    await restored.waitForConfirms()
    const queues = await at.list<{ name: string; storage: string }>('/amqp/queues')
    assert.deepEqual(
      queues.map(({ name, storage }) => `${name} ${storage}`),
      names,
    )
    assert.deepEqual([textsOf(await drain(restored, 'cache')), textsOf(await drain(restored, 'orders'))], [['new'], ['old', 'new']])
  }

  await channel.deleteQueue('cache')
  assert.match(await site.ctl('backups', 'rescue', '--queue', 'cache'), /rescued 0 messages .*\nnote: the queue was in memory/)
  await assertReturned(site, ['cache memory', 'orders segment', 'replies memory'])
  await site.process.kill()

  const fromFile = await Site.plan(context)
  await fromFile.restore('restore', file)
  await fromFile.start()
  await assertReturned(fromFile, ['cache memory', 'orders segment'])

  const fromPoint = await Site.plan(context, config)
  await fromPoint.restore('restore', '--archive', 'vault', '--take-over')
  await fromPoint.start()
  await assertReturned(fromPoint, ['cache memory', 'orders segment'])
})
