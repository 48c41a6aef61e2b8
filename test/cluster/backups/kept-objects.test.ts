// SPDX-License-Identifier: Apache-2.0
// What an operator deletes stays restorable while a recovery point has it, and leaves the archives afterwards.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { eventually, until } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { directoryArchive, numbered, pathsIn, Site } from './site.ts'

const [PACKED, UNPACKED, OTHERS] = [numbered('packed'), numbered('unpacked'), numbered('other')]
/** Heartbeats are at least a third of `delete_after` apart, and every round that stores one also sweeps. */
const HEARTBEATS = 6

test('deleted queues, tenants, archived topics and external topics', { timeout: 600_000 }, async (context) => {
  const [lake, vault] = [temporaryDirectory(context), temporaryDirectory(context)]
  const configOf = (keep: string): string =>
    stringify({
      archive: [directoryArchive('lake', lake), directoryArchive('vault', vault)],
      backup: { archive: 'vault', interval: '1s', keep },
      topic: [
        { filter: 'cold/#', archive: 'lake', keep_local: '1s' },
        { filter: 'ledger', archive: 'lake', keep_local: '1s' },
        { filter: 'events', storage: 'external', archive: 'lake' },
        { filter: 'logs/#', storage: 'external', archive: 'lake' },
      ],
    })
  const payloadObjects = (): readonly string[] => pathsIn(lake).filter((name) => name.startsWith('intake/') || name.includes('/logs/'))
  const outlastDeleteAfter = async (): Promise<void> => {
    const newest = (): string | undefined => pathsIn(lake).findLast((name) => name.includes('/writers/'))
    const seen = new Set<string | undefined>()
    await until(() => seen.add(newest()).size > HEARTBEATS)
  }
  const original = await Site.start(context, configOf('1d'))
  await original.createTenant('acme')
  await original.publish('plant/a', OTHERS, 'acme')
  const connection = await connectAmqp(endpointAt(original.ports.amqp))
  const channel = await openChannel(connection)
  await channel.assertQueue('jobs', { durable: true })
  for (const payload of OTHERS) channel.sendToQueue('jobs', Buffer.from(payload), { persistent: true })
  await channel.waitForConfirms()
  await connection.close()
  for (const name of ['ledger', 'events']) await original.api.ask('POST', '/kafka/topics', { name, partitions: 1 })
  for (const topic of ['cold/a', 'cold/stays', 'logs/a']) await original.publish(topic, PACKED)
  for (const topic of ['ledger', 'events']) await original.produce(topic, PACKED)
  await original.pack()
  await eventually(async () => assert.deepEqual(await original.list('/topics?filter=cold/%23'), []))
  await original.publish('logs/a', UNPACKED)
  await original.produce('events', UNPACKED)
  const point = await original.writePoint()
  const needed = payloadObjects()

  await original.ctl('queues', 'delete', 'jobs')
  await original.ctl('tenants', 'delete', 'acme', '--confirm', 'acme')
  for (const topic of ['cold/a', 'logs/a']) await original.ctl('topics', 'delete', topic)
  for (const topic of ['ledger', 'events']) await original.ctl('kafka-topics', 'delete', topic)
  await original.pack()
  await outlastDeleteAfter()
  await original.process.stop()
  await original.start()
  await outlastDeleteAfter()

  await context.test('return with an earlier point, after delete_after and a restart', async (step) => {
    assert.deepEqual([await original.stored('cold/a'), await original.stored('logs/a')], [[], []])
    const copy = await Site.plan(step, configOf('1d'))
    await copy.restore('restore', '--archive', 'vault', '--point', point, '--trial')
    await copy.start()
    assert.deepEqual([await copy.stored('cold/a'), await copy.consume('ledger')], [PACKED, PACKED])
    const external = [...PACKED, ...UNPACKED]
    assert.deepEqual([await copy.stored('logs/a'), await copy.consume('events')], [external, external])
    assert.deepEqual(await copy.stored('plant/a', 'acme'), OTHERS)
    const consumer = await connectAmqp(endpointAt(copy.ports.amqp))
    const received: string[] = []
    await (await openChannel(consumer)).consume('jobs', (message) => void received.push(String(message?.content)), { noAck: true })
    await eventually(() => assert.deepEqual(received, OTHERS))
    await consumer.close()
  })

  await context.test('leave the archives once the points have expired', async () => {
    assert.ok(needed.some((name) => name.startsWith('intake/')) && needed.some((name) => name.includes('/logs/')), needed.join())
    await original.process.reload(configOf('1s'))
    await eventually(() => original.api.ask('POST', '/changes/backup-keep/confirm'))
    await eventually(
      () =>
        assert.deepEqual(
          payloadObjects().filter((name) => needed.includes(name) || name.startsWith('intake/')),
          [],
        ),
      { timeoutMs: 180_000 },
    )
    assert.deepEqual(await original.stored('cold/stays'), PACKED)
    const late = await Site.plan(context, configOf('1s'))
    const { code, stderr } = await late.tryRestore(['restore', '--archive', 'vault', '--point', point])
    assert.notEqual(code, 0)
    assert.match(stderr, /has no recovery point/)
  })
})
