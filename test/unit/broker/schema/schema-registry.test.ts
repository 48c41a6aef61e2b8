// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '#base/port/clock'
import type { SchemaType } from '#schema'
import { type AddOptions, SchemaRegistry } from '../../../../src/broker/schema/schema-registry.ts'
import { SILENT } from '../../meta/meta-node.ts'
import { times } from '../../schema/languages.ts'
import { tablesWith } from './memory-tables.ts'

/** Starts on stored versions of the subject 's'. Every clock read advances time, so each slice of work ends a turn. */
async function open(schemas: readonly string[], inUse: readonly string[] = ['s'], { type = 'json' as SchemaType } = {}) {
  const loop = { nowMs: 0, turns: 0 }
  const endOfTurn = (run: () => void): void => {
    loop.turns++
    setImmediate(run)
  }
  const clock = { realtime: () => 0, monotonic: () => (loop.nowMs += 10), endOfTurn } as Clock
  const entries = schemas.map((schema, at) => [`${at + 1}`, { subject: 's', version: at + 1, type, schema, createdMs: 0 }] as const)
  const registry = new SchemaRegistry(tablesWith(new Map<string, unknown>(entries)), clock, SILENT, undefined)
  registry.setInUse(inUse)
  await registry.start()
  const check = (text: string, name = 's') => {
    const found = registry.check(name, Buffer.from(text), 0, text.length)
    return typeof found === 'string' ? { reason: 'unchecked', problem: found } : found
  }
  const add = (name: string, schema: string, options?: AddOptions) => registry.add(name, { type, schema, references: [] }, options)
  const register = async (name: string, schema: string, options?: AddOptions) =>
    (await add(name, schema, { ...options, api: 'registry' })).id
  return { registry, loop, check, add, register }
}

const LARGE = JSON.stringify({ properties: Object.fromEntries(times(2000, (at) => [`p${at}`, { type: 'number' }])) })

test('a large stored schema is compiled over many turns, and enforced from the start', async () => {
  const { loop, check } = await open([LARGE])
  assert.ok(loop.turns >= 8, `${loop.turns} turns`)
  assert.equal(check('{"p1999": "a"}')?.problem, 'p1999: must be number')
})

test('a payload that arrives before its schema is compiled is validated', async () => {
  const { registry, check } = await open([LARGE], [])
  assert.equal(check('{"p0": "a"}')?.reason, 'mismatch')
  assert.equal(registry.obstacleOf('s'), undefined)
})

test('a stored schema past the memory limit is reported, and the node starts', async () => {
  const { registry } = await open([JSON.stringify({ allOf: times(2000, (at) => ({ pattern: `${at}.{999}` })) })])
  assert.match(registry.obstacleOf('s') ?? '', /at most 32 MiB/)
})

test('all versions share the work budget of a payload', async () => {
  const schema = JSON.stringify({ items: { allOf: times(100, () => ({ minimum: 0 })) } })
  const payload = `[${'1,'.repeat(2000)}-1]`
  assert.equal((await open([schema])).check(payload)?.reason, 'mismatch')
  assert.match((await open(times(16, () => schema))).check(payload)?.problem ?? '', /the limit is 2500000 steps/)
})

test('schemas share an id only if their numbers are exactly equal', async () => {
  const { add } = await open([])
  const ids = []
  for (const number of ['9007199254740992', '9007199254740993', '9007199254740993.0', '1e400', '2e400', '0.1', '1E-1', '0.10']) {
    const { id, schema } = await add(`of-${number}`, `{"const": ${number}}`)
    assert.equal(schema, `{"const": ${number}}`)
    ids.push(id)
  }
  assert.deepEqual(ids, [1, 2, 2, 3, 4, 5, 5, 5])
})

test('a comparison past its budget refuses the version and names the limit', async () => {
  const branches = times(2000, (at) => ({ required: [`p${at}`] }))
  const { add } = await open([JSON.stringify({ anyOf: branches })])
  await assert.rejects(add('s', JSON.stringify({ anyOf: branches.reverse() })), /too large to be compared.*2500000 steps/)
})

test('a full cache keeps the schemas that topics need, and refuses to take on more', async () => {
  const { registry, check, register } = await open([LARGE])
  const names = times(42, (at) => `heavy-${at}`)
  // Each weighs about 2.5 MiB, yet compiles quickly.
  for (const title of names) await register(title, JSON.stringify({ type: 'string', title, description: 'a'.repeat(130_000) }))
  for (const name of names) await registry.prepare(name)
  const isCached = (name: string): boolean => registry.subjects.get(name)?.versions.every((one) => registry.compiled.cached(one)) === true
  assert.deepEqual(['s', 'heavy-0', 'heavy-41'].map(isCached), [true, false, true])

  registry.setInUse(names.slice(0, 38))
  for (const name of names.slice(0, 38)) assert.equal(check('1', name)?.reason, 'mismatch')
  assert.match(registry.obstacleToUse('heavy-38') ?? '', /at most 96 MiB/)
  // A configuration file cannot be refused.
  registry.setInUse(names)
  for (const name of names) check('1', name)
  assert.equal(check('1', 'heavy-0')?.reason, 'mismatch')
  assert.ok(names.some((name) => check('1', name)?.reason === 'unchecked'))
})

test('a schema that the validator cannot compile is stored and compared, but never validates a topic', async () => {
  const { registry, register } = await open(['{}'])
  const schema = '{"pattern": "(?=a)"}'
  await register('stored', schema)
  await assert.rejects(register('stored', '{"pattern": "(?=b)"}'), /pattern has changed/)
  assert.match(registry.obstacleToUse('stored') ?? '', /cannot validate payloads: version 1: pattern/)
  await assert.rejects(register('s', schema), /cannot validate the topics/)
})

test('only an import takes a schema with a defect', async () => {
  const { registry, register } = await open([], [], { type: 'avro' })
  const schema = '{"type": "record", "name": "R", "fields": [{"name": "a", "type": "string", "default": null}]}'
  await assert.rejects(register('s', schema), /invalid default/)
  await registry.settings.mode.set('s', 'import')
  await register('s', schema, { id: 70 })
  await registry.settings.mode.set('s', undefined)
  assert.equal(await register('s', schema), 70)
})

test('spellings of a schema share an id, unless each is stored with its own', async () => {
  const spelled = (names: object, type: unknown) =>
    JSON.stringify({ type: 'record', ...names, fields: [{ name: 'next', type: [type, 'R'] }] })
  const stored = [spelled({ name: 'n.R' }, 'null'), spelled({ name: 'R', namespace: 'n' }, 'null')]
  const { register } = await open(stored, [], { type: 'avro' })
  for (const [at, schema] of stored.entries())
    for (const subject of ['s', `other-${at}`]) assert.equal(await register(subject, ` ${schema}`), at + 1)
  assert.equal(await register('s', spelled({ name: 'n.R' }, { type: 'null' }).replace('"R"]', '"n.R"]')), 1)
  assert.equal(await register('s', spelled({ name: 'n.R', doc: 'new' }, 'null')), 3)
})

test('normalizing Protobuf ignores order and qualification, but not options', async () => {
  const file = (body: string) => `syntax = "proto3"; package p; message M { ${body} }`
  const { register } = await open([file('M a = 1; bool b = 2;')], [], { type: 'protobuf' })
  assert.equal(await register('s', file('M a = 1; /* new */ bool b = 2;')), 1)
  const ids = []
  for (const end of [';', ' [deprecated = true];', '; reserved 3;'])
    ids.push(await register('s', file(`bool b = 2; .p.M a = 1${end}`), { normalizes: true }))
  assert.deepEqual(ids, [1, 2, 3])
  assert.equal(await register('s', file('bool b = 2; M a = 1;')), 4)
})

test('only the admin API may extend an open content model, until a policy is set', async () => {
  const withProperty = (name: string) => JSON.stringify({ properties: { [name]: { type: 'string' } } })
  const { registry, register, add } = await open(['{}'])
  await assert.rejects(register('s', withProperty('a')), /open content model/)
  assert.equal((await add('s', withProperty('a'))).version, 2)
  await registry.settings.policy.set('', 'lenient')
  assert.equal(await register('s', withProperty('b')), 3)
  await registry.settings.policy.set('', 'strict')
  await assert.rejects(add('s', withProperty('c')), /open content model/)
})

test('built-in imports, defaults of later union branches and boolean roots can be registered', async () => {
  for (const [type, schema] of [
    ['protobuf', 'syntax = "proto3"; import "google/type/date.proto"; message M {}'],
    ['avro', JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'a', type: ['null', 'int'], default: 1 }] })],
    ['json', 'true'],
    ['json', '{"$schema": "urn:custom"}'],
  ] as const)
    assert.equal(await (await open([], [], { type })).register('s', schema), 1)
})

const described = (length: number): string => JSON.stringify({ description: 'x'.repeat(length) })

test('a schema may exceed 64 KiB, and its references 256 KiB', async () => {
  const { registry, add } = await open([], [])
  const references = times(5, String).map((subject) => ({ name: `${subject}.json`, subject, version: 1 }))
  for (const { subject } of references) await add(subject, described(70_000))
  assert.equal((await registry.add('all', { type: 'json', schema: '{}', references })).version, 1)
})

test('a large Protobuf schema is serialized and normalized over many turns', async () => {
  const schema = `syntax = "proto3"; message M { ${times(1000, (at) => `map<bool, M> f${at} = ${at + 1};`).join('')} }`
  const source = { type: 'protobuf', schema, references: [] } as const
  const { registry, loop } = await open([], [])
  const turnsOf = async (work: () => Promise<unknown>): Promise<number> => {
    const before = loop.turns
    await work()
    return loop.turns - before
  }
  const { parsed } = registry
  const parsing = await turnsOf(() => parsed.parse(source))
  assert.ok((await turnsOf(() => parsed.serialize(source))) > parsing + 5)
  assert.ok((await turnsOf(() => parsed.findEquivalent(source, [], { normalizes: true, crossesForms: false }))) > parsing + 5)
})

test('concurrent requests do not all hold a parsed schema', async (context) => {
  const { registry, register } = await open(['{}'], [])
  const { mock } = context.mock.method(registry.parsed, 'parse')
  const schema = '{"type": "string"}'
  const requests = times(20, async (at) => {
    await (at % 2 === 0 ? registry.obstacleFor('s', { type: 'json', schema, references: [] }) : assert.rejects(register('s', schema)))
    return mock.callCount()
  })
  assert.ok(Math.min(...(await Promise.all(requests))) <= 4)
})
