// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { SchemaType } from '#schema'
import { type AddOptions, SchemaRegistry } from '../../../../src/broker/schema/schema-registry.ts'
import { TestInstallation, upgradedInstallation } from '../../../installation.ts'
import { times } from '../../schema/languages.ts'
import { tablesWith } from './memory-tables.ts'

/** Starts on stored versions of the subject 's'. Every clock read advances time, so each slice of work ends a turn. */
async function open(
  schemas: readonly string[],
  inUse: readonly string[] = ['s'],
  { type = 'json' as SchemaType, installation = new TestInstallation() } = {},
) {
  const loop = { nowMs: 0, turns: 0 }
  const endOfTurn = (run: () => void): void => {
    loop.turns++
    setImmediate(run)
  }
  const clock = { realtime: () => 0, monotonic: () => (loop.nowMs += 10), endOfTurn } as Clock
  const entries = schemas.map((schema, at) => [`${at + 1}`, { subject: 's', version: at + 1, type, schema, createdMs: 0 }] as const)
  const warnings: string[] = []
  const logger = { log: (_: string, message: string) => void warnings.push(message) } as unknown as Logger
  const meta = { tables: tablesWith(new Map<string, unknown>(entries)), compatibility: installation.compatibility }
  const registry = new SchemaRegistry(meta, clock, logger, undefined)
  registry.setInUse(inUse)
  await registry.start()
  const check = (text: string, name = 's') => {
    const found = registry.check(name, Buffer.from(text), 0, text.length)
    return typeof found === 'string' ? { reason: 'unchecked', problem: found } : found
  }
  const add = (name: string, schema: string, options?: AddOptions) => registry.add(name, { type, schema, references: [] }, options)
  const register = async (name: string, schema: string, options?: AddOptions) =>
    (await add(name, schema, { ...options, api: 'registry' })).id
  return { registry, installation, loop, warnings, check, add, register }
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
  await registry.mode.set('s', 'import')
  await register('s', schema, { id: 70 })
  await registry.mode.remove('s')
  assert.equal(await register('s', schema), 70)
})

test('spellings of a schema share an id, unless an earlier release gave each its own', async () => {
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

test('the admin API and upgraded installations may extend an open content model, until a policy is set', async () => {
  const withProperty = (name: string) => JSON.stringify({ properties: { [name]: { type: 'string' } } })
  const fresh = await open(['{}'])
  await assert.rejects(fresh.register('s', withProperty('a')), /open content model/)
  assert.equal((await fresh.add('s', withProperty('a'))).version, 2)
  const { registry, register, warnings } = await open(['{}'], [], { installation: upgradedInstallation() })
  assert.equal(await register('s', withProperty('a')), 2)
  assert.match(warnings.join(), /lenient/)
  await registry.policy.set('', 'strict')
  await assert.rejects(register('s', withProperty('b')), /open content model/)
})

const described = (length: number): string => JSON.stringify({ description: 'x'.repeat(length) })

test('schemas that the previous release cannot compile wait for finalizing', async () => {
  const importing = (file: string) => `syntax = "proto3"; import "google/${file}.proto"; message M {}`
  const defaulting = (value: unknown) =>
    JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'a', type: ['null', 'int'], default: value }] })
  for (const [type, known, added] of [
    ['protobuf', importing('protobuf/timestamp'), importing('type/date')],
    ['avro', defaulting(null), defaulting(1)],
    ['json', '{}', 'true'],
    ['json', '{}', '{"$schema": "urn:custom"}'],
  ] as const) {
    const { installation, register } = await open([], [], { type })
    installation.setFinalized(false)
    assert.equal(await register('known', known), 1)
    await assert.rejects(register('added', added), /once the upgrade is finalized/)
    installation.setFinalized(true)
    assert.equal(await register('added', added), 2)
  }
})

test('a text beyond the limit of the previous release is accepted before finalizing, and is a risk', async () => {
  const { installation, registry, register } = await open([], [])
  installation.setFinalized(false)
  assert.deepEqual([await register('short', described(60_000)), await register('long', described(70_000))], [1, 2])
  assert.deepEqual(
    registry.rollbackRisks().map(({ text }) => text),
    ["producers cannot look up version 1 of the schema 'long', because it exceeds 64 KiB"],
  )
})

test('references beyond the limit of the previous release wait for finalizing, and are a risk once stored', async () => {
  const { installation, registry } = await open([], [])
  const references = times(5, String).map((subject) => ({ name: `${subject}.json`, subject, version: 1 }))
  for (const { subject } of references) await registry.add(subject, { type: 'json', schema: described(60_000), references: [] })
  const add = (name: string, count: number) => registry.add(name, { type: 'json', schema: '{}', references: references.slice(0, count) })
  await add('stored', 5)
  installation.setFinalized(false)
  await add('four', 4)
  await assert.rejects(add('five', 5), /references of more than 256 KiB is available once the upgrade is finalized/)
  await add('stored', 5)
  assert.deepEqual(
    registry.rollbackRisks().map(({ text }) => text),
    ["version 1 of the schema 'stored' is rejected, because it has references of more than 256 KiB"],
  )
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
