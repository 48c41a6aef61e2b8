// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import { type SchemaVersion, SchemaVersions } from '../../../../src/broker/schema/schema-versions.ts'
import { tablesWith } from './memory-tables.ts'

const HOUR_MS = 3_600_000

/** A node whose schema table is backed by these entries and modifies them. */
async function open(entries: Map<string, unknown>, time = { nowMs: HOUR_MS }) {
  const versions = new SchemaVersions(tablesWith(entries), { realtime: () => time.nowMs } as Clock)
  await versions.follow(() => {})
  const add = async (subject: string, schema: string): Promise<SchemaVersion> =>
    must(await versions.add(versions.nextSerial, subject, { type: 'avro', schema, references: [] }, {}), 'no other node adds one')
  return { versions, add }
}

const numbersOf = ({ id, version }: SchemaVersion): string => `id ${id} version ${version}`

it('entries of a release without the registry keep their ids, and the next id follows them', async () => {
  const common = { subject: 'reading', type: 'avro', createdMs: 1 }
  const { versions, add } = await open(
    new Map<string, unknown>([
      ['4', { ...common, version: 1, schema: '"int"' }],
      ['7', { ...common, version: 2, schema: '', isDeleted: true }],
    ]),
  )
  assert.deepEqual([...versions.byId.keys()], [4])
  assert.equal(numbersOf(await add('other', '{ "type": "int" }')), 'id 4 version 1')
  assert.equal(numbersOf(await add('reading', '"long"')), 'id 8 version 3')
})

it('the highest id outlives the entries that are swept, and a restart', async () => {
  const [entries, time] = [new Map<string, unknown>(), { nowMs: HOUR_MS }]
  const { versions, add } = await open(entries, time)
  await add('kept', '"int"')
  for (const schema of ['"long"', '"string"']) await versions.change(await add('gone', schema), 'erase', () => {})
  assert.equal(entries.size, 3)
  time.nowMs += HOUR_MS
  await add('copy', '"int"')
  assert.deepEqual([...entries.keys()], ['1', '3', '4'])
  assert.equal(numbersOf(await (await open(entries, time)).add('gone', '"bytes"')), 'id 4 version 1')
})
