// SPDX-License-Identifier: Apache-2.0
// Rules on one node: what they publish, what they refuse, and their previews.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { addSchema, byTopic, publishAll, readStored, startNode } from './transform-fixture.ts'

const HOT = {
  type: 'republish',
  each: 'payload.samples',
  where: 'item.temp > 30',
  set: { site: 'payload.site', f: 'item.temp * 2', id: 'item.id' },
  payload: '${fields}',
}
const LONGS = { type: 'record', name: 'R', fields: [{ name: 'values', type: { type: 'array', items: 'long' } }] }

test('rules', async (context) => {
  const directory = temporaryDirectory(context)
  const { node, api } = await startNode(context, { directory })
  const stored = async (filter: string) => byTopic(await readStored(api, filter))
  const reasonsOf = async (name: string) => (await api.deadLetters(name)).map(({ reason }) => reason).reverse()

  await context.test('each element that meets the condition becomes a message, with exact values', async () => {
    await api.set('hot', { ...HOT, filter: 'raw/+', topic: 'alerts/${fields.site}', properties: { from: '${topic.1}' }, retain: true })
    const samples = '[{"temp":31,"id":9223372036854775807},{"temp":5},{"temp":40.5,"id":1.50}]'
    const properties = { userProperties: { from: 'forged', kept: 'yes' }, contentType: 'text/x-input' }
    await publishAll(node.port, [
      ['raw/1', `{"site":"a","samples":${samples}}`, { qos: 0, properties }],
      ['raw/1', '{"site":"a"}'],
    ])
    await api.until('hot', ({ written }) => written === 2)
    const outputs = await readStored(api, 'alerts/#')
    assert.deepEqual(byTopic(outputs), { 'alerts/a': ['{"site":"a","f":62,"id":9223372036854775807}', '{"site":"a","f":81,"id":1.50}'] })
    const [{ qos, retain, properties: { userProperties = [], contentType } = {} }] = outputs as [(typeof outputs)[number]]
    assert.deepEqual([qos, retain, contentType], [1, true, undefined])
    assert.deepEqual(userProperties.slice(0, -1).map(String), ['kept,yes', 'from,1'])
  })

  await context.test('an input with one bad element is a dead letter and has no output, until it is replayed', async () => {
    await addSchema(api, 'small', 'json', { type: 'object', properties: { n: { maximum: 9 } } })
    await api.ask('PUT', '/topic-settings/checked', { settings: { filter: 'checked/#', schema: 'small' } })
    const rule = { type: 'republish', filter: 'lists', each: 'payload', topic: 'checked/${item.to}' }
    await api.set('parts', rule)
    const inputs = ['[{"to":"a","n":1},{"to":"a/b"}]', '[{"to":"a","n":2},{"to":"a","n":10}]', '{"to":"a"}', 'text', '[{"to":"a","n":3}]']
    await publishAll(
      node.port,
      [...inputs, JSON.stringify(Array(10_001).fill(0))].map((payload) => ['lists', payload]),
    )
    await api.until('parts', ({ written, deadLetters }) => written === 1 && deadLetters === 5)
    assert.deepEqual(await stored('checked/#'), { 'checked/a': ['{"to":"a","n":3}'] })
    const expected = [/not a valid topic level/, /does not fit the schema 'small'/, /not a list/, /not a list/, /limit is 10000/]
    for (const [at, reason] of (await reasonsOf('parts')).entries()) assert.match(reason, expected[at] as RegExp)

    await api.set('parts', { ...rule, topic: 'fixed' })
    const first = (await api.deadLetters('parts')).at(-1)
    assert.equal(first?.payload, inputs[0])
    await eventually(async () => {
      if ((await api.deadLetters('parts')).length === 5) await api.replay('parts', first?.id).catch(() => undefined)
      assert.deepEqual(new Set((await stored('fixed'))['fixed']), new Set(['{"to":"a","n":1}', '{"to":"a/b"}']))
      assert.equal((await api.deadLetters('parts')).length, 4)
    })
  })

  await context.test('a value cannot change the structure of a JSON payload', async () => {
    await api.set('json', { type: 'republish', filter: 'names', topic: 'named', payload: '{"quoted":"${payload.v}","bare":${payload.v}}' })
    const texts = ['a","admin":"yes', '1,"admin":true', 'C:\\new\nline', '']
    await publishAll(node.port, [
      ...texts.map((v) => ['names', JSON.stringify({ v })] as const),
      ['names', '{"v":1.10}'],
      ['names', '{"v":"7"}'],
    ])
    await api.until('json', ({ written }) => written === 6)
    const named = [...texts.map((v) => JSON.stringify({ quoted: v, bare: v })), '{"quoted":"1.10","bare":1.10}', '{"quoted":"7","bare":7}']
    assert.deepEqual(await stored('named'), { named })
  })

  await context.test('deleting a retained input deletes its retained output', async () => {
    const rule = { type: 'republish', filter: 'state/+', set: { n: 'payload.n' } }
    await api.set('state', { ...rule, topic: 'mirror/${topic.1}', payload: '${fields.n}', retain: true })
    await publishAll(
      node.port,
      ['{"n":1}', '', '{"n":2}'].map((payload) => ['state/a', payload, { retain: true }]),
    )
    await eventually(async () => assert.equal((await stored('mirror/a'))['mirror/a']?.at(-1), '2'))
    assert.deepEqual(await stored('mirror/a'), { 'mirror/a': ['1', '', '2'] })
  })

  await context.test('two rules that feed each other stop with one dead letter', async () => {
    await api.set('ping', { type: 'republish', filter: 'loop/a', topic: 'loop/b' })
    await api.set('pong', { type: 'republish', filter: 'loop/b', topic: 'loop/a' })
    await publishAll(node.port, [['loop/a', 'x']])
    await api.until('ping', ({ deadLetters }) => deadLetters === 1)
    assert.deepEqual(await stored('loop/#'), { 'loop/a': ['x', 'x'], 'loop/b': ['x'] })
    assert.deepEqual(await reasonsOf('ping'), ["the message has returned to the rule 'ping', which would loop"])
  })

  await context.test('a message passes at most eight rules', async () => {
    for (let at = 0; at < 9; at++) await api.set(`step${at}`, { type: 'republish', filter: `chain/${at}`, topic: `chain/${at + 1}` })
    await publishAll(node.port, [['chain/0', 'x']])
    await api.until('step8', ({ deadLetters }) => deadLetters === 1)
    assert.equal((await readStored(api, 'chain/#')).length, 9)
  })

  await context.test('settings that cannot work are refused, naming the key', async () => {
    const rule = { type: 'republish', filter: 'in/#', topic: 'out' }
    for (const [settings, problem] of [
      [{ where: 'payload.a >' }, /where: /],
      [{ each: 'topic' }, /each: expected a list/],
      [{ set: { a: 'item.a' } }, /set\.a: .*item/],
      [{ payload: '${item}' }, /payload: \$\{item\} needs `each`/],
      [{ decode: 'none' }, /decode: there is no schema 'none'/],
      [{ decode: 'small:7' }, /decode: the schema 'small' has no version 7/],
      [{ topic: '$SYS/x' }, /topic: .*begin with/],
      [{ topic: 'out/+' }, /topic: expected a topic/],
      [{ topic: 'in/x' }, /topic: matches the filter/],
    ] as const)
      await assert.rejects(api.set('bad', { ...rule, ...settings }), problem)
  })

  await context.test('any sink decodes, and its schema cannot be deleted', async () => {
    await addSchema(api, 'longs', 'avro', LONGS)
    await api.set('copy', { type: 'file', file: 'copy', filter: 'avro', decode: 'longs', each: 'payload.values', batch_time: '10ms' })
    await assert.rejects(api.ask('DELETE', '/schemas/longs'), /409 .*the connector 'copy' decodes with the schema 'longs'/)
    // The second payload claims two billion items.
    await publishAll(
      node.port,
      ['04020400', 'feffffff0f00', '020600'].map((hex) => ['avro', Buffer.from(hex, 'hex')]),
    )
    await api.until('copy', ({ state, written, deadLetters }) => state === 'running' && written === 3 && deadLetters === 1)
    const lines = readFileSync(`${directory}/export/copy`, 'utf8').trim().split('\n')
    assert.deepEqual(
      lines.map((line) => JSON.parse(line)).map(({ id, payload }) => `${id.split('.')[1]}: ${payload}`),
      ['0: 1', '1: 2', '0: 3'],
    )
    assert.match((await reasonsOf('copy')).join(), /^decode: /)
  })

  await context.test('a preview runs on stored messages and publishes nothing', async () => {
    const inputs = ['{"site":"a","samples":[{"temp":50},{"temp":60}]}', '{"samples":[]}', '{"site":"#","samples":[{"temp":50}]}']
    await publishAll(
      node.port,
      inputs.map((payload) => ['past', payload]),
    )
    const settings = { ...HOT, filter: 'past', topic: 'previewed/${fields.site}' }
    const { counts, messages } = (await api.ask('POST', '/connector-preview', { settings, last: 100 })) as {
      counts: unknown
      messages: { input: string; outputs: { payload: string }[] }[]
    }
    assert.deepEqual(counts, { matched: 1, filtered: 1, failed: 1 })
    assert.deepEqual(messages.map(({ input }) => input).reverse(), inputs)
    assert.deepEqual(
      messages[2]?.outputs.map(({ payload }) => payload),
      ['{"site":"a","f":100}', '{"site":"a","f":120}'],
    )
    assert.deepEqual(await stored('previewed/#'), {})
  })

  await context.test('a preview with a name says what saving the edit would do', async () => {
    const settings = { type: 'republish', filter: 'edited/a', topic: 'edited-out' }
    const hintsOf = async (changes: object): Promise<unknown> =>
      ((await api.ask('POST', '/connector-preview', { name: 'edited', settings: { ...settings, ...changes } })) as { hints?: unknown })
        .hints
    assert.deepEqual(await hintsOf({}), ["there is no connector 'edited', so this previews a new one"])
    await api.set('edited', settings)
    assert.equal(await hintsOf({}), undefined)
    assert.deepEqual(await hintsOf({ filter: 'edited/b', store_qos0: false }), [
      "if saved, the backlog of edited/a is no longer kept for the connector 'edited'",
      "if saved, new QoS 0 messages are no longer stored for the connector 'edited'",
    ])
  })
})
