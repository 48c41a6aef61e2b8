// SPDX-License-Identifier: Apache-2.0
// From its first moment, a restored recovery point serves nothing that retention or compaction had removed before it.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { temporaryDirectory } from '../server-process.ts'
import { publishAll, readStored } from '../transform/transform-fixture.ts'
import { Deployment } from './deployment.ts'
import { directoryArchive, numbered, Site } from './site.ts'

const TENANTS = ['default', 'acme']
const COMPACTED = ['cleanup.policy=compact', 'max.compaction.lag.ms=1000', 'segment.ms=1000', 'min.cleanable.dirty.ratio=0.01']

test('a restored point has repeated its removals before it serves', { timeout: 600_000 }, async (context) => {
  const config = stringify({
    archive: [directoryArchive('vault', temporaryDirectory(context))],
    backup: { archive: 'vault', interval: '1d' },
  })
  const original = await Site.start(context, config)
  const putKey = (value: string) => runKcat(`127.0.0.1:${original.ports.kafka}`, '-P -t table -k key', `${value}\n`)
  const removedIn = async (site: Site): Promise<readonly string[]> => {
    const lists = await Promise.all([site.consume('short'), ...TENANTS.map((tenant) => site.stored('brief/a', tenant))])
    return [...lists.flat(), ...(await site.consume('table')).filter((value) => value === 'old')]
  }
  await original.createTenant('acme')
  for (const tenant of TENANTS)
    await original.ctl('topic-settings', 'put', 'brief', 'filter=brief/#', 'max_age=1s', '--tenant', tenant, '--yes')
  await original.ctl('kafka-topics', 'create', 'short', 'retention.ms=1000')
  await original.ctl('kafka-topics', 'create', 'table', ...COMPACTED)
  await original.writePoint()
  await original.publish('brief/a', numbered('default'))
  await original.publish('brief/a', numbered('acme'), 'acme')
  await original.publish('kept/a', numbered('kept'))
  await original.produce('short', numbered('short'))
  await putKey('old')
  await eventually(async () => {
    await putKey('new')
    assert.deepEqual(await removedIn(original), [])
  })
  await original.writePoint()
  await original.process.stop()

  for (const flag of ['--trial', '--take-over'])
    await context.test(`with ${flag}`, async (step) => {
      const site = await Site.plan(step, config)
      await site.restore('restore', '--archive', 'vault', flag)
      await site.start({ settings: ['engine.retention.check_interval=1h'] })
      assert.deepEqual(await removedIn(site), [])
      assert.deepEqual(await site.stored('kept/a'), numbered('kept'))
      await until(() => !existsSync(`${site.directory}/removals-pending`))
    })
})

test('no replica of a trial copy in split roles has the history that the default limits had removed', {
  timeout: 600_000,
}, async (context) => {
  const archive = [directoryArchive('vault', temporaryDirectory(context))]
  const tables = `engine.retention.max_age = "1s"\n${stringify({ archive, backup: { archive: 'vault', interval: '1d' } })}`
  const cluster = await Deployment.start(context, 'split', tables)
  const storedAt = async (node: number): Promise<number> =>
    (await readStored(await eventually(() => ConnectorApi.login(cluster.process(node).httpPort)), 'history/#')).length
  await cluster.writePoint()
  await publishAll(
    cluster.process().port,
    numbered('history').map((payload, at) => [`history/${at}`, payload]),
  )
  for (const node of [3, 4]) await eventually(async () => assert.equal(await storedAt(node), 0))
  await cluster.writePoint()
  await cluster.destroy()
  await cluster.restoreAndStart('--trial')
  for (const node of [3, 4, 5]) assert.equal(await storedAt(node), 0, `node ${node}`)
})
