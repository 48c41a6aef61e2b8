// SPDX-License-Identifier: Apache-2.0
// Held changes last until they are confirmed or undone, also across a restore.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually, until } from '../eventually.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { temporaryDirectory } from '../server-process.ts'
import { directoryArchive, numbered, Site } from './site.ts'

const OPTIONS = { timeout: 600_000 }
const MESSAGES = numbered('kept')
const MINUTE_MS = 60_000
/** Beyond a day, and the default retention of the test. */
const LATER = { clockOffsetMs: 48 * 60 * MINUTE_MS }

interface Change {
  readonly id: string
}

const changesOf = (site: Site): Promise<readonly Change[]> => site.list<Change>('/changes')

const visit = async (site: Site, clientId: string): Promise<void> =>
  await (await RawClient.connectPatiently(site.ports.port, clientId, { clean: false })).client.disconnect()

/** Allows the subscription again, and returns what the session gets up to a new message. */
async function backlogAfterDenial(site: Site): Promise<readonly string[]> {
  await visit(site, 'reader')
  await site.ctl('acl-rules', 'delete', 'mistake')
  await visit(site, 'reader')
  const { client } = await RawClient.connectPatiently(site.ports.port, 'reader', { clean: false })
  // A backlog may arrive before the SUBACK. It stays unacknowledged, and comes again.
  let isSubscribed = false
  client.onPacket = ({ cmd }) => {
    isSubscribed ||= cmd === 'suback'
    return true
  }
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'long/denied', qos: 1 }] })
  await until(() => isSubscribed)
  await client.disconnect()
  await site.publish('long/denied', ['new'])
  const received = await readAll(site.ports.port, 'reader', (all) => String(all.at(-1)?.payload) === 'new')
  return [...new Set(received.map(({ payload }) => String(payload)))]
}

test('the changes that were held at the time of a backup', OPTIONS, async (context) => {
  const file = `${temporaryDirectory(context)}/node.backup`
  const config = stringify({
    meta: { clock_jump_hold: '0s' },
    engine: { retention: { max_age: '30m' } },
    archive: [directoryArchive('vault', temporaryDirectory(context))],
    backup: { archive: 'vault' },
    topic: [{ filter: 'long/#', max_age: '365d' }],
  })
  const original = await Site.start(context, config)
  const transform = { type: 'republish', topic: 'out/${topic}' }
  await original.ctl('topic-settings', 'update', 'billing', 'filter=billing/#', 'max_age=365d')
  await original.ctl('kafka-topics', 'create', 'orders', `retention.ms=${240 * 60 * MINUTE_MS}`, '--partitions', '1')
  await original.setConnector('copy', { ...transform, filter: 'long/input' })
  await original.api.until('copy', ({ state }) => state === 'running')
  await original.api.ask('POST', '/connectors/copy/pause')
  await original.api.until('copy', ({ state }) => state === 'paused')
  await subscribeAndLeave(original.ports.port, 'reader', 1, 'long/denied')
  for (const topic of ['billing/a', 'control/a', 'long/input', 'long/denied']) await original.publish(topic, MESSAGES)
  await original.produce('orders', MESSAGES)
  await original.ctl('topic-settings', 'delete', 'billing')
  await original.ctl('kafka-topics', 'unset', 'orders', 'retention.ms')
  await original.setConnector('copy', { ...transform, filter: 'long/inpt' })
  await original.ctl('acl-rules', 'put', 'mistake', 'deny', 'subscribe', 'long/denied')
  await visit(original, 'reader')
  const ids = (await changesOf(original)).map(({ id }) => id).sort()
  assert.equal(ids.length, 3)
  const point = await original.writePoint()
  await original.ctl('backup', file)
  await original.process.stop()

  const inputs = { 'a recovery point': ['--archive', 'vault', '--point', point], 'a backup file': [file] }
  for (const [input, words] of Object.entries(inputs))
    await context.test(`can be undone after a later restore of ${input}`, async (step) => {
      const site = await Site.plan(step, config)
      await site.restore('restore', ...words)
      await site.start(LATER)
      await eventually(async () => assert.deepEqual(await site.stored('control/a'), []))
      assert.deepEqual((await changesOf(site)).map(({ id }) => id).sort(), ids)
      for (const id of ids) await site.api.ask('POST', `/changes/${id}/undo`)
      await site.api.ask('POST', '/connectors/copy/resume')
      assert.deepEqual([await site.stored('billing/a'), await site.consume('orders')], [MESSAGES, MESSAGES])
      await eventually(async () => assert.deepEqual(await site.stored('out/long/input'), MESSAGES))
      assert.deepEqual(await backlogAfterDenial(site), [...MESSAGES, 'new'])
    })

  await context.test('act on the original only once they are confirmed', async () => {
    await original.start(LATER)
    await eventually(async () => assert.deepEqual(await original.stored('control/a'), []))
    assert.deepEqual([await original.stored('billing/a'), await original.consume('orders')], [MESSAGES, MESSAGES])
    for (const id of ids) await original.api.ask('POST', `/changes/${id}/confirm`)
    await eventually(async () =>
      assert.deepEqual([await changesOf(original), await original.stored('billing/a'), await original.consume('orders')], [[], [], []]),
    )
    assert.deepEqual(await backlogAfterDenial(original), [...MESSAGES, 'new'])
  })
})

test('a lower backup.keep is previewed, and deletes no point until it is confirmed', OPTIONS, async (context) => {
  const archive = [directoryArchive('vault', temporaryDirectory(context))]
  const site = await Site.start(context, stringify({ archive, backup: { archive: 'vault', interval: '1s' } }))
  const points = async (): Promise<readonly string[]> => (await site.list<{ readonly id: string }>('/backups/points')).map(({ id }) => id)
  const first = await site.writePoint()
  assert.match(await site.ctl('config', 'set', 'backup.keep=1s', '--dry-run'), /older recovery points are deleted/)
  assert.deepEqual(await changesOf(site), [])
  await site.ctl('config', 'set', 'backup.keep=1s')
  await eventually(async () => assert.match(await site.ctl('changes'), /backup.keep was lowered from 7d to 1s/))
  await site.process.stop()
  await site.start()
  // A new writer prunes in its first round.
  const count = (await points()).length
  await eventually(async () => assert.ok((await points()).length >= count + 4))
  assert.ok((await points()).includes(first))
  assert.match(JSON.stringify(await site.api.ask('POST', '/changes/backup-keep/undo')), /keep = \\"7d\\"/)
  await site.ctl('changes', 'confirm', 'backup-keep', '--yes')
  await eventually(async () => assert.ok(!(await points()).includes(first)))
  assert.deepEqual(await changesOf(site), [])
})
