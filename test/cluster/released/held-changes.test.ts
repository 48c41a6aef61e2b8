// SPDX-License-Identifier: Apache-2.0
// Holds across an upgrade from 0.4.0, which ends them at a deadline, and across a rollback.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { numbered, Site } from '../backups/site.ts'
import { eventually } from '../eventually.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const DAY_MS = 86_400_000
const MESSAGES = numbered('kept')

test('a hold outlasts its deadline after an upgrade, and a new one outlasts a rollback', { timeout: 600_000 }, async (context) => {
  const { executable } = buildReleased(RELEASE_0_4_0)
  const config = stringify({
    meta: { clock_jump_hold: '0s' },
    cluster: { finalize_after: 'never' },
    engine: { retention: { max_age: '30m' } },
  })
  const site = await Site.start(context, config, { executable })
  const loseSettings = async (name: string): Promise<void> => {
    await site.api.ask('PUT', `/topic-settings/${name}`, { settings: { filter: `${name}/#`, max_age: '365d' } })
    await site.api.ask('POST', '/kafka/topics', { name, partitions: 1, settings: { 'retention.ms': 365 * DAY_MS } })
    for (const topic of [`${name}/a`, 'control']) await site.publish(topic, MESSAGES)
    await site.produce(name, MESSAGES)
    await site.api.ask('DELETE', `/topic-settings/${name}`)
    await site.api.ask('PATCH', `/kafka/topics/${name}`, { settings: { 'retention.ms': null } })
    await site.process.stop()
  }
  const assertKept = async (name: string): Promise<void> => {
    await eventually(async () => assert.deepEqual(await site.stored('control'), []))
    assert.deepEqual([await site.stored(`${name}/a`), await site.consume(name)], [MESSAGES, MESSAGES])
  }
  await site.api.ask('PATCH', '/config', { values: { 'engine.retention.change_hold': '1h' } })
  await loseSettings('old')

  await site.start({ clockOffsetMs: 2 * DAY_MS })
  await assertKept('old')
  await site.api.ask('PATCH', '/config', { values: { 'mqtt.max_qos': 1 } })
  assert.match(JSON.stringify(await site.api.ask('GET', '/cluster/upgrade')), /may confirm held changes by itself[^"]*topics-1/)
  await loseSettings('new')

  await site.start({ executable, clockOffsetMs: 4 * DAY_MS })
  await assertKept('new')
})
