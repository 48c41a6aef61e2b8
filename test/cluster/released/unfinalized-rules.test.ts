// SPDX-License-Identifier: Apache-2.0
// Rules across an upgrade from release 0.2.0.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { temporaryDirectory } from '../server-process.ts'
import { byTopic, publishAll, readStored, startNode } from '../transform/transform-fixture.ts'
import { RELEASE_0_2_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const RULE = { type: 'republish', filter: 'in', topic: 'out/new' }
const SPLIT = { ...RULE, each: 'payload', payload: '{"v":${payload}}' }
const TYPED = '[[connector]]\nname = "typed"\ntype = "republish"\nfilter = "in"\ntopic = "out/typed"\npayload_type = "json"\n'
const ADDED = [
  { payload_type: 'text' },
  { time_zone: 'UTC' },
  { where: 'math.round(payload.t) > 1' },
  { where: 'username == "ann"' },
  { each: 'payload.filter(x, x > 1).map(x, x)' },
  { decode: 'cbor' },
  { decode: 'sparkplug' },
  { filter: '$SYS/connections' },
]

test('new kinds of rules wait for finalizing, and existing rules keep their meaning', async (context) => {
  const directory = temporaryDirectory(context)
  const released = await startNode(context, { directory, executable: buildReleased(RELEASE_0_2_0).executable })
  const existing = { ...SPLIT, topic: 'out/old', where: 'payload.exists(username, username > 0)' }
  await released.api.set('old', existing)
  for (const added of ADDED) await assert.rejects(released.api.set('new', { ...RULE, ...added }), /: 400 /)
  await publishAll(released.node.port, [['in', '[1]']])
  await released.api.until('old', ({ written }) => written === 1)
  await released.node.stop()

  const { node, api } = await startNode(context, { directory, config: TYPED })
  for (const added of [...ADDED, SPLIT])
    await assert.rejects(api.set('new', { ...RULE, ...added }), /: 409 .*once the upgrade is finalized/)
  await api.set('old', { ...existing, rate: 1000 })
  const { lastError } = await api.until('typed', ({ state }) => state === 'blocked')
  assert.match(lastError?.message ?? '', /payload_type is available once the upgrade is finalized/)
  await publishAll(node.port, [['in', '[2]']])

  await api.ask('POST', '/cluster/finalize')
  await api.set('new', SPLIT)
  await publishAll(node.port, [['in', '[3]']])
  for (const [name, count] of Object.entries({ old: 3, typed: 2, new: 1 })) await api.until(name, ({ written }) => written === count)
  assert.deepEqual(byTopic(await readStored(api, 'out/#')), {
    'out/old': ['{"v":1}', '{"v":2}', '{"v":3}'],
    'out/typed': ['[2]', '[3]'],
    'out/new': ['{"v":[3]}'],
  })
})

test("an existing rule and its preview read times in the machine's zone, until the rule names one", async (context) => {
  const options = { directory: temporaryDirectory(context), environment: { TZ: 'Asia/Tokyo' } }
  const settings = { ...RULE, set: { at: 'int(timestamp(payload.at))' }, payload: '${fields.at}' }
  const payload = '{"at":"1970-01-01T10:00:00.000"}'
  const run = async ({ node, api }: Awaited<ReturnType<typeof startNode>>, count: number) => {
    await publishAll(node.port, [['in', payload]])
    await api.until('old', ({ written }) => written === count)
    return (await readStored(api, 'out/#')).at(-1)?.payload
  }
  const released = await startNode(context, { ...options, executable: buildReleased(RELEASE_0_2_0).executable })
  await released.api.set('old', settings)
  assert.equal(await run(released, 1), '3600')
  await released.node.stop()

  const upgraded = await startNode(context, options)
  const preview = async (body: object) =>
    JSON.stringify(await upgraded.api.ask('POST', '/connector-preview', { settings, last: 1, ...body }))
  assert.equal(await run(upgraded, 2), '3600')
  assert.match(upgraded.node.stderr, /set the connector's time_zone/)
  assert.match(await preview({ name: 'old' }), /"3600".*set the connector's time_zone/)
  assert.match(await preview({ name: 'old', settings: { ...settings, time_zone: 'UTC' } }), /"36000"/)
  assert.match(await preview({}), /no UTC offset/)
})
