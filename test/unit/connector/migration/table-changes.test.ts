// SPDX-License-Identifier: Apache-2.0
// What a migrated connector sends. Unless a test says otherwise, the expected outputs are those that 0.4.0 gives for the stored table.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LoopShare } from '#base/async/loop-share'
import { type ConnectorTable, readDefinition, type SinkDefinition } from '../../../../src/connector/definition/definition.ts'
import { outputsOf, viewOf } from '../../../../src/connector/definition/transform.ts'
import { changesOf, withChanges } from '../../../../src/connector/migration/table-changes.ts'
import { recordOf } from '../sink-record.ts'

const STORES = { disk: { open: () => Promise.reject(new Error('no table has a file')) }, environment: {}, allowedHosts: undefined }
const SHARE = { enter() {} } as LoopShare
const EACH = { filter: 'in', each: 'payload.list' }
const REPUBLISH = { ...EACH, type: 'republish', topic: 'out' }
const HTTP = { ...EACH, type: 'http', url: 'http://sink.invalid/' }

const migrated = async (table: ConnectorTable): Promise<ConnectorTable> => withChanges(table, await changesOf(table, 'America/New_York'))

/** One member of what the sink is sent for each output. */
async function sent(table: ConnectorTable, message: object, member: string): Promise<readonly unknown[]> {
  const definition = (await readDefinition('c', await migrated(table), STORES)) as SinkDefinition
  assert.deepEqual(definition.defects, [])
  const record = recordOf('in', message)
  const outputs = await outputsOf(definition, record, { decoded: undefined, share: SHARE })
  return outputs.map((output) => (definition.sink.preview(definition.settings, viewOf(record, output)) as ConnectorTable)[member])
}

test('the element is sent as before, and members remain those of the whole message', async () => {
  const message = { site: 'north', list: [{ site: 'own' }, [1, 2], 21.5, true, 'abc', null] }
  const elements = ['{"site":"own"}', '[1,2]', '21.5', 'true', '"abc"', 'null']
  const wrapped = elements.map((element) => `{"v":${element},"s":"north"}`)
  const template = '{"v":${ payload },"s":"${payload.site}"}'

  assert.deepEqual(await sent({ ...REPUBLISH, payload: '${payload}' }, message, 'payload'), elements)
  assert.deepEqual(await sent({ ...REPUBLISH, payload: template }, message, 'payload'), wrapped)
  assert.deepEqual(await sent({ ...HTTP, body: '${payload}\n' }, message, 'body'), elements)
  assert.deepEqual(await sent({ ...HTTP, body: template }, message, 'body'), wrapped)
  assert.deepEqual(await sent({ ...REPUBLISH, topic: 'out/${payload}' }, { list: [7, false] }, 'topic'), ['out/7', 'out/false'])
})

test('with payload_type, ${payload} remains the whole message', async () => {
  assert.deepEqual(await sent({ ...REPUBLISH, payload_type: 'json', payload: '${payload}' }, { list: [1] }, 'payload'), ['{"list":[1]}'])
})

test('the templates of every sink are rewritten, and no other string', async () => {
  const tablesWith = (p: string): readonly ConnectorTable[] => [
    { type: 'http', url: `http://h/${p}`, headers: { authorization: 'Bearer ${env:CONNECTOR_A}', a: p }, body: `[${p}]`, key: p },
    { type: 'influxdb', measurement: p, tags: { a: p }, fields: { a: `${p}i` }, time: p, token: '${payload}' },
    { type: 'kafka', topic: p, key: p, payload: `v=${p}`, headers: { a: p }, password: '${payload}' },
    { type: 'mqtt', topic: p, payload: `${p},${p}`, where: 'topic != "${payload}"' },
    { type: 'redis', stream: p, command: ['set', 'k', p], url: 'redis://user:${payload}@h' },
    { type: 'republish', topic: p, properties: { a: p } },
    { type: 'elasticsearch', index: p },
    { type: 'rabbitmq', routing_key: p },
    { type: 'file', key: p },
    ...['mysql', 'postgresql'].map((type) => ({ type, sql: `insert into t values (${p}, \${payload.a})` })),
  ]
  for (const [at, table] of tablesWith('${payload}').entries()) {
    assert.deepEqual(await migrated({ ...EACH, ...table }), { ...EACH, ...tablesWith('${item}')[at] })
    assert.deepEqual(await migrated(table), table)
  }
})

test("a time without an offset is read in the machine's zone, as before", async () => {
  const table = { ...REPUBLISH, payload: '${fields.at}', set: { at: 'timestamp(item)' } }
  const list = ['2026-01-31T09:30:00.000', '2026-07-31 09:30:00.500', 'Sat, 31 Jan 2026 09:30:00', '2026-01-31T09:30:00+0100', 1769851800]
  const expected = ['01-31T14:30:00.000', '07-31T13:30:00.500', '01-31T14:30:00.000', '01-31T08:30:00.000', '01-31T09:30:00.000']
  assert.deepEqual(
    await sent(table, { list }, 'payload'),
    expected.map((time) => `2026-${time}Z`),
  )
  assert.equal((await migrated({ ...table, time_zone: 'UTC' }))['time_zone'], 'UTC')
})

test('only a connector that may read a time without an offset gets a zone', async () => {
  const needsZone = async (text: string): Promise<boolean> => 'time_zone' in (await migrated({ type: 'mqtt-source', set: { at: text } }))
  for (const text of ['timestamp(payload.t)', 'payload.l.map(x, timestamp(x))', 'timestamp("2026-01-01T00:00:00.000")', 'timestamp(('])
    assert.equal(await needsZone(text), true, text)
  for (const operand of ['timestamp', 'payload.t / 1000', 'int(payload.t)', '"2026-01-01T00:00:00Z"', 'payload.t, "%FT%T", "UTC"'])
    assert.equal(await needsZone(`timestamp(${operand})`), false, operand)
})

test('unlike before, CSV formulas are escaped, unless the table says otherwise', async () => {
  const table = { ...HTTP, body: 'a,${item}', headers: { 'Content-Type': 'text/csv' } }
  assert.deepEqual(await sent(table, { list: ['=1+1'] }, 'body'), ["a,'=1+1"])
  assert.deepEqual(await sent({ ...table, escape_formulas: false }, { list: ['=1+1'] }, 'body'), ['a,=1+1'])
  assert.equal((await migrated(table))['escape_formulas'], true)
  assert.deepEqual(await changesOf({ ...table, headers: { ...table.headers, 'content-type': 'text/plain' } }, 'UTC'), [])
})
