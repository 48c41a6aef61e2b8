// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '#base/port/clock'
import { SchemaRegistry } from '../../../../src/broker/schema/schema-registry.ts'
import { times } from '../../schema/languages.ts'
import { tablesWith } from './memory-tables.ts'

/** Starts on stored versions of the subject 's'. Every clock read advances time, so each slice of work ends a turn. */
async function open(schemas: readonly string[], inUse: readonly string[] = ['s']) {
  const loop = { nowMs: 0, turns: 0 }
  const endOfTurn = (run: () => void): void => {
    loop.turns++
    setImmediate(run)
  }
  const clock = { realtime: () => 0, monotonic: () => (loop.nowMs += 10), endOfTurn } as Clock
  const entries = schemas.map((schema, at) => [`${at + 1}`, { subject: 's', version: at + 1, type: 'json', schema, createdMs: 0 }] as const)
  const registry = new SchemaRegistry(tablesWith(new Map<string, unknown>(entries)), clock)
  registry.setInUse(inUse)
  await registry.start()
  const check = (text: string) => registry.check('s', Buffer.from(text), 0, text.length)
  const add = (name: string, schema: string) => registry.add(name, { type: 'json', schema, references: [] })
  return { registry, loop, check, add }
}

const LARGE = JSON.stringify({ properties: Object.fromEntries(times(2000, (at) => [`p${at}`, { type: 'number' }])) })

test('a large stored schema is compiled over many turns, and enforced from the start', async () => {
  const { loop, check } = await open([LARGE])
  assert.ok(loop.turns >= 8, `${loop.turns} turns`)
  assert.equal(check('{"p1999": "a"}')?.problem, 'p1999: must be number')
})

test('a payload compiles a small schema at once, and leaves a large one to the background', async () => {
  assert.equal((await open(['{"type": "string"}'], [])).check('1')?.problem, 'must be string')
  const { registry, check } = await open([LARGE], [])
  assert.equal(check('{"p0": "a"}'), undefined)
  assert.equal(registry.obstacleOf('s'), 'the schema is not ready yet')
  await registry.prepare('s')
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

test('a full cache evicts unused schemas before those that topics need', async () => {
  const { registry, check, add } = await open([LARGE])
  // Each weighs about 10 MiB, yet compiles quickly.
  const heavy = (at: number) => JSON.stringify({ type: 'string', title: `${at}`, unknown: times(21_000, () => ({})) })
  for (let at = 0; at < 12; at++) await add(`unused-${at}`, heavy(at))
  const isEnforcedAtOnce = (name: string): boolean => registry.check(name, Buffer.from('1'), 0, 1) !== undefined
  assert.deepEqual([isEnforcedAtOnce('unused-11'), isEnforcedAtOnce('unused-0')], [true, false])
  assert.equal(check('{"p0": "a"}')?.reason, 'mismatch')
})
