// SPDX-License-Identifier: Apache-2.0
// An edge that stored messages in 1970, before its clock was set.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually } from '../eventually.ts'
import { Installation } from './link-fixture.ts'

test('messages from before the clock was set live as long as their limits say', async (context) => {
  const config = stringify({
    topic: [
      { filter: 't/brief', max_age: '2s' },
      { filter: 't/hour', max_age: '1h' },
    ],
  })
  const edge = new Installation(context, 0, config, ['meta.clock_jump_hold=0s', 'engine.retention.check_interval=1s'])
  const kept = { 't/default': ['x'], 't/hour': ['x'], 't/retained': ['x'] }
  const afterRetention = async (expected: object): Promise<number> => {
    await edge.publish(['t/brief', 'x'])
    await eventually(async () => assert.deepEqual(await edge.stored('t/#'), expected))
    return ((await edge.api.ask('GET', '/retained?topic=t/%2B')) as { data: unknown[] }).data.length
  }
  const restartAt = async (clockOffsetMs: number): Promise<void> => {
    await edge.process.stop()
    edge.clockOffsetMs = clockOffsetMs
    await edge.start()
  }
  edge.clockOffsetMs = 60_000 - Date.now()
  await edge.start()
  await edge.publish(
    ['t/default', 'x'],
    ['t/hour', 'x'],
    ['t/retained', 'x', { retain: true, properties: { messageExpiryInterval: 3600 } }],
  )
  assert.equal(await afterRetention(kept), 1)

  await restartAt(0)
  assert.equal(await afterRetention(kept), 1)

  await restartAt(8 * 86_400_000)
  assert.equal(await afterRetention({}), 0)
})
