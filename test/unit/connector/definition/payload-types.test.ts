// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { stringifyValue } from '#base/value/json'
import { type PreviewDeps, previewSample } from '../../../../src/connector/admin/preview.ts'
import { definitionHints } from '../../../../src/connector/admin/rule-hints.ts'
import { type ConnectorTable, needsAuthor, readDefinition } from '../../../../src/connector/definition/definition.ts'
import { HandClock } from '../../hand-clock.ts'

const SECRETS = { disk: { open: () => Promise.reject(new Error('no rule has a file')) }, environment: {}, allowedHosts: undefined }
const RULE = { type: 'republish', topic: 'out' }
const HOOK = { type: 'http', url: 'http://sink.invalid' }

async function preview(table: ConnectorTable, payload: string | Buffer) {
  const definition = await readDefinition('rule', { filter: 'in', ...table }, SECRETS)
  assert.equal(definition.defects.join(), '')
  const author = { clientId: 'pump', userName: undefined }
  const hints = [...definitionHints(definition, author)]
  const deps = { share: new LoopShare(new HandClock()), author, warn: (hint: string) => hints.push(hint) } as unknown as PreviewDeps
  const results = await previewSample(definition, { topic: 'in', payload: Buffer.from(payload), timeMs: 0 }, deps)
  return { results: results as readonly Readonly<Record<string, unknown>>[], hints: hints.join() }
}

const outputs = async (table: ConnectorTable, payload: string | Buffer) =>
  (await preview({ ...RULE, ...table }, payload)).results.map((result) => result['payload'])

it('a stated type holds in expressions, templates and sinks', async () => {
  const rule = { set: { v: 'payload' }, payload: '[${payload},${fields.v}]' }
  for (const [type, json] of [
    [undefined, '"4412E3"'],
    ['json', '4412E3'],
    ['text', '"4412E3"'],
    ['bytes', '"NDQxMkUz"'],
  ]) {
    assert.deepEqual(await outputs({ ...rule, payload_type: type }, '4412E3'), [`[${json},${json}]`])
    const { results } = await preview({ ...HOOK, payload_type: type }, '4412E3')
    assert.match(stringifyValue(results).replaceAll('\\', ''), new RegExp(`"payload(Base64)?":${json}`))
  }
})

it('text is guessed to be a number only if it prints back unchanged', async () => {
  const ids = ['4412E3', '1e5', '12E45678', '007', '-0', '9007199254740993', '89014103211118510720', '0.1234567890123456789012']
  const numbers = ['7', '-3.5', '21.0', '21.50', '-0.0', '1e-7', '1.5e-05', '2.500000E+01']
  for (const text of [...ids, ...numbers]) {
    const json = ids.includes(text) ? `"${text}"` : text
    assert.deepEqual(await outputs({ set: { v: 'payload' }, payload: '[${payload},${fields.v}]' }, text), [`[${json},${json}]`])
    assert.deepEqual(await outputs({ payload: '[${payload.id}]' }, `{"id":"${text}"}`), [`[${json}]`])
    const sent = async (table: ConnectorTable) => stringifyValue((await preview({ ...HOOK, ...table }, text)).results).replaceAll('\\', '')
    assert.ok((await sent({})).includes(`"payload":${json}}`), text)
    assert.ok((await sent({ body: '{"v":${payload}}' })).includes(`{"v":${json}}`), text)
    assert.equal((await sent({ type: 'elasticsearch' })).includes('payloadNumber'), numbers.includes(text), text)
  }
  assert.deepEqual(await outputs({ where: 'payload > 30' }, '4412E3'), [])
  assert.deepEqual(await outputs({ where: 'payload > 20' }, '21.50'), ['21.50'])
  await assert.rejects(outputs({ payload: '[${payload.id}]' }, '4412E3'), /no members/)
})

it('a guessed number or boolean is text where an expression treats it as a string', async () => {
  for (const text of ['1234', '1.10', 'true', '4412E3']) {
    const conditions = [
      `payload == "${text}"`,
      `!("${text}" != payload)`,
      `payload in ["x", "${text}"]`,
      `payload.startsWith("${text[0]}")`,
    ]
    for (const where of [...conditions, 'size(payload) > 3', `"#" + payload == "#${text}"`])
      assert.deepEqual(await outputs({ where }, text), [text], where)
  }
  assert.deepEqual(await outputs({ where: 'payload != "n/a" && payload > 20 && payload in [21]' }, '21'), ['21'])
  assert.deepEqual(await outputs({ where: 'payload == "21"', payload_type: 'json' }, '21'), [])
})

it('a document that the condition cannot evaluate is a dead letter, and other text is no match', async () => {
  const rule = { where: 'payload.t > 30' }
  await assert.rejects(outputs(rule, '{"t":"35"}'), /where: no such overload/)
  await assert.rejects(outputs(rule, '{"t":35'), /where: the payload is not JSON/)
  for (const other of ['Online', '35', '{}', '{"t":null}']) assert.deepEqual(await outputs(rule, other), [])
})

it('a payload of another type is a dead letter, unless the condition excludes it unread', async () => {
  await assert.rejects(outputs({ payload_type: 'json' }, 'Online'), /JSON/)
  await assert.rejects(outputs({ payload_type: 'json', where: 'has(payload.t)' }, 'Online'), /not JSON/)
  await assert.rejects(outputs({ payload_type: 'text' }, Buffer.of(255)), /not UTF-8/)
  assert.deepEqual(await outputs({ payload_type: 'json', where: 'topic == "other" && payload.t > 1' }, 'Online'), [])
})

it('settings that contradict the type are refused', async () => {
  await assert.rejects(outputs({ payload_type: 'text', where: 'payload.t > 1' }, ''), /where: 'payload.t > 1'/)
  await assert.rejects(outputs({ payload_type: 'bytes', payload: '${payload.t}' }, ''), /has no members/)
  await assert.rejects(outputs({ payload_type: 'text', decode: 'auto' }, ''), /decode gives JSON/)
})

it('the preview warns only where a result depends on the guess', async () => {
  for (const table of [{ ...RULE, where: 'payload == "a"' }, { ...RULE, payload: '[${payload}]' }, HOOK]) {
    assert.match((await preview(table, '4412')).hints, /guessed type/)
    assert.equal((await preview({ ...table, payload_type: 'text' }, '4412')).hints, '')
  }
  for (const table of [RULE, HOOK]) assert.equal((await preview({ ...table, where: 'payload.t > 1' }, '{"t":2}')).hints, '')
  assert.match((await preview({ ...RULE, where: 'payload > 1' }, 'Online')).hints, /where: no such overload/)
})

it('a gap affects only its own element', async () => {
  const batch = '{"r":[{"t":41},{"t":null},{},{"t":43}]}'
  assert.deepEqual(await outputs({ each: 'payload.r.filter(x, x.t > 30).map(x, x.t)' }, batch), ['41', '43'])
  assert.deepEqual(await outputs({ each: 'payload.r.map(x, x.t + 1)' }, batch), ['42', 'null', 'null', '44'])
  assert.deepEqual(await outputs({ each: 'payload.r.map(x, x.t + 1).filter(t, t > 42)' }, batch), ['44'])
  assert.deepEqual(await outputs({ each: 'payload.r.map(x, int(x.t)).map(t, t + 1)' }, batch), ['42', 'null', 'null', '44'])
  assert.deepEqual(await outputs({ where: 'size(payload.r.filter(x, x.t > 30)) == 2' }, batch), [batch])
  assert.deepEqual(await outputs({ where: 'payload.r.map(x, x.t).exists(t, t > 42)' }, batch), [batch])
  assert.deepEqual(await outputs({ where: '!(1 in [payload.absent])' }, batch), [])
  const object = { set: { v: '{"t": payload.t, "h": payload.h}' }, payload: '[${fields.v},${payload.h},"${payload.h}"]' }
  assert.deepEqual(await outputs(object, '{"t":41}'), ['[{"t":41,"h":null},null,""]'])
  await assert.rejects(outputs({ set: object.set }, 'Online'), /JSON/)
  await assert.rejects(outputs({ payload: '${payload.h}' }, '{}'), /is missing/)
  await assert.rejects(outputs({ set: { t: 'int(payload.split(",")[1])' } }, 'oven,,5'), /empty string/)
})

it('with `each`, ${payload} is the whole message, within the limit on outputs', async () => {
  const rule = { each: 'payload.split(",")', payload_type: 'text', payload: '[${item},${payload}]' }
  assert.deepEqual(await outputs(rule, '1,2'), ['["1","1,2"]', '["2","1,2"]'])
  await assert.rejects(outputs(rule, `${'x'.repeat(100_000)}${','.repeat(200)}`), /together exceed/)
})

it('publishers are stored only for rules that ask for them', async () => {
  const where = 'clientid == "pump" && username != "ann"'
  assert.deepEqual(await outputs({ where }, 'on'), ['on'])
  assert.ok(needsAuthor({ where }) && needsAuthor({ set: { user: 'username' } }))
  assert.ok(!needsAuthor({ where: 'payload.username == properties["clientid"]', topic: 'username' }))
})
