// SPDX-License-Identifier: Apache-2.0
// Edits that remove a filter from a link, site or transform: the backlog is held, and nothing is repeated when the filter returns.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse, stringify } from 'smol-toml'
import type { Effect } from '#contract/change/effect'
import { eventually, until } from '../eventually.ts'
import type { Input } from '../transform/transform-fixture.ts'
import { hubConfig, Installation, linkTo, untilLink } from './link-fixture.ts'

const arrives = (side: Installation, filter: string, expected: object) =>
  eventually(async () => assert.deepEqual(await side.stored(filter), expected))

const changesOf = async ({ api }: Installation) => ((await api.ask('GET', '/changes')) as { data: { id: string }[] }).data

async function settle(side: Installation, verb: 'confirm' | 'undo'): Promise<{ readonly lines?: string }> {
  const { id } = await until(async () => (await changesOf(side))[0])
  return (await side.api.ask('POST', `/changes/${id}/${verb}`)) as object
}

const ruleOf = (filter: string | readonly string[], settings: object = {}) => ({
  type: 'republish',
  filter,
  topic: 'out/${topic}',
  ...settings,
})

test('an edit', async (context) => {
  const [hub, edge] = await Promise.all([Installation.start(context, hubConfig()), Installation.start(context, '', ['engine.stripes=4'])])
  const setLink = (settings: object = {}) => edge.api.set('cloud', { type: 'link', ...linkTo(hub.wsPort, settings) })
  const dryRun = async (method: string, name: string, body?: object) => {
    const { effects } = (await edge.api.ask(method, `/connectors/${name}?dryRun=true`, body)) as { effects: Effect[] }
    return effects.map(({ kind, estimate, isHeld = false }) => [kind, estimate?.messages, isHeld])
  }
  const pause = async (name: string): Promise<void> => {
    await edge.api.ask('POST', `/connectors/${name}/pause`)
    await edge.api.until(name, ({ state }) => state === 'paused')
  }

  await context.test('keeps the backlog of mistyped routes in both directions, through a restart', async () => {
    await setLink()
    await edge.connected()
    await pause('cloud')
    await Promise.all([edge.publish(['plant/a', '1']), hub.publish(['site7/cmd/a', '1'])])
    await setLink({ up: [{ filter: 'plnt/#' }], down: [] })
    await edge.api.ask('POST', '/connectors/cloud/resume')
    assert.match((await settle(hub, 'undo')).lines ?? '', /down = \[\{ filter = "site7\/cmd\/#"/)
    await edge.process.kill()
    await edge.start()
    await Promise.all([edge.publish(['plant/a', '2', { qos: 0 }]), hub.publish(['site7/cmd/a', '2', { qos: 0 }])])
    await setLink()
    await arrives(hub, 'site7/plant/#', { 'site7/plant/a': ['1', '2'] })
    await arrives(edge, 'cmd/#', { 'cmd/a': ['1', '2'] })
    assert.deepEqual([await changesOf(edge), await changesOf(hub)], [[], []])
  })

  await context.test('repeats nothing when a narrowed route is widened again', async () => {
    await setLink({ up: [{ filter: 'plant/b', prefix: 'site7/' }, { filter: 'probe' }] })
    await eventually(async () => {
      await edge.publish(['probe', ''])
      assert.ok('probe' in (await hub.stored('probe')))
    })
    await edge.publish(['plant/a', '3'], ['plant/b', '1'])
    await arrives(hub, 'site7/plant/b', { 'site7/plant/b': ['1'] })
    await untilLink(edge.api, ({ outgoing }) => outgoing.backlog === 0)
    await settle(edge, 'undo')
    await edge.publish(['plant/b', '2'])
    await arrives(hub, 'site7/plant/#', { 'site7/plant/a': ['1', '2', '3'], 'site7/plant/b': ['1', '2'] })
    await edge.api.remove('cloud')
    assert.deepEqual(await changesOf(edge), [])
  })

  await context.test("is previewed, and a transform's undo stores each output once", async () => {
    const inputs = (root: string): Input[] => Array.from({ length: 20 }, (_, at) => [`${root}/${at}`, 'x'])
    await edge.api.set('rule', ruleOf(['a/#', 'b/#']))
    await pause('rule')
    await edge.publish(...inputs('a'), ...inputs('b'))
    assert.deepEqual(await dryRun('PUT', 'rule', { settings: ruleOf('b/#', { start: 'earliest' }) }), [
      ['backlog-loss', 20, true],
      ['no-effect', undefined, false],
    ])
    assert.deepEqual(await dryRun('DELETE', 'rule'), [['backlog-loss', 40, false]])
    await edge.api.set('rule', ruleOf('b/#'))
    await edge.api.ask('POST', '/connectors/rule/resume')
    await edge.api.until('rule', ({ written }) => written === 20)
    await settle(edge, 'undo')
    await edge.api.until('rule', ({ written, lag }) => written >= 40 && lag?.records === 0)
    await arrives(edge, 'out/#', Object.fromEntries([...inputs('a'), ...inputs('b')].map(([topic]) => [`out/${topic}`, ['x']])))
  })

  await context.test('counts the backlog as lost when it is confirmed', async () => {
    await pause('rule')
    await edge.publish(['a/1', 'y'], ['b/1', 'y'], ['b/2', 'y'])
    await edge.api.set('rule', ruleOf('b/#'))
    await edge.api.set('rule', ruleOf('c/#'))
    await edge.api.ask('POST', '/connectors/rule/resume')
    await settle(edge, 'confirm')
    await edge.api.until('rule', ({ lost }) => lost === 1)
    await settle(edge, 'confirm')
    await edge.api.until('rule', ({ lost }) => lost === 3)
    await until(() => edge.process.stderr.includes('has given up the backlog'))
  })

  await context.test('holds a table that leaves the file at a restart, and names the lines to put back', async () => {
    const file = { connector: [{ name: 'filed', ...ruleOf('f') }] }
    await edge.process.reload(stringify(file))
    await edge.api.until('filed', ({ state }) => state === 'running')
    await edge.process.stop()
    await edge.start()
    await edge.publish(['f', '1', { qos: 0 }])
    const { lines = '' } = await settle(edge, 'undo')
    assert.equal(stringify(parse(lines)), stringify(file))
    await edge.process.reload(lines)
    await arrives(edge, 'out/f', { 'out/f': ['1'] })
    assert.deepEqual(await changesOf(edge), [])
  })

  await context.test('of a busy `each` rule repeats no output', async () => {
    const each = (version: number, rate?: number) =>
      ruleOf('batch', { each: 'payload', key: '${item}', topic: `v/${version}`, rate, batch_records: 7 })
    await edge.api.set('each', each(0, 200))
    await edge.publish(
      ...Array.from(
        { length: 40 },
        (_, at): Input => ['batch', JSON.stringify(Array.from({ length: 50 }, (_item, index) => at * 50 + index))],
      ),
    )
    for (let version = 0; version < 4; version++) {
      await until(async () => `v/${version}` in (await edge.stored('v/#')))
      await edge.api.set('each', each(version + 1, version < 3 ? 200 : undefined))
    }
    await edge.api.until('each', ({ written, lag }) => written >= 2000 && lag?.records === 0)
    const outputs = Object.values(await edge.stored('v/#')).flat()
    assert.deepEqual([outputs.length, new Set(outputs).size], [2000, 2000])
  })
})
