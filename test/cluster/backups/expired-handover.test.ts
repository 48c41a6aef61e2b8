// SPDX-License-Identifier: Apache-2.0
// Retention writes no entry, so a point's base can have messages that had expired by the time of the point.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { directoryArchive, Site } from './site.ts'

const after = (minutes: number) => ({ clockOffsetMs: minutes * 60_000 })

test('a point that no longer has the boundary of a handover has no messages from before it', async (context) => {
  const config = stringify({
    meta: { clock_jump_hold: '0s' },
    engine: { retention: { max_age: '30m' } },
    archive: [directoryArchive('vault', temporaryDirectory(context))],
    backup: { archive: 'vault' },
  })
  const original = await Site.start(context, config)
  const restartAfter = async (minutes: number): Promise<void> => {
    await original.process.stop()
    await original.start(after(minutes))
  }
  await original.publish('moved', ['expired'])
  await original.writePoint()
  await restartAfter(20)
  await original.ctl('topic-settings', 'put', 'moved', 'filter=moved', 'storage=rocksdb')
  await original.publish('moved', ['kept'])
  assert.equal((await original.list('/handovers')).length, 1)
  await restartAfter(35)
  await eventually(async () => assert.deepEqual(await original.list('/handovers'), []))
  const point = await original.writePoint()

  const copy = await Site.plan(context, config)
  await copy.restore('restore', '--archive', 'vault', '--point', point, '--trial')
  await copy.start(after(35))
  assert.deepEqual(await copy.stored('moved'), ['kept'])
})
