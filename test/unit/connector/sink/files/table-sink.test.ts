// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { NodeClock } from '#runtime'
import type { FileStore, StoredFile } from '../../../../../src/connector/sink/files/file-store.ts'
import type { TableSettings } from '../../../../../src/connector/sink/files/table/rows.ts'
import { TableSink } from '../../../../../src/connector/sink/files/table/table-sink.ts'
import { parseTemplate } from '../../../../../src/connector/sink/template.ts'
import { recordOf } from '../../sink-record.ts'

const DAYS = 40
const BY_DAY = { time: parseTemplate('${payload.ts}') }
const ONE_PER_DAY = Array.from({ length: DAYS }, (_, day) => recordOf('plant/1', { ts: Date.UTC(2025, 0, 1 + day) }))

/** `onPut` runs before a file is stored. */
function open(settings: TableSettings, onPut: (count: number) => unknown = () => {}) {
  const files: StoredFile[] = []
  let count = 0
  const put: FileStore['put'] = async (file) => {
    await onPut(++count)
    files.push(file)
    return { kind: 'done' }
  }
  const journal = { columns: [], batch: undefined, save: async () => 'batch' }
  const services = { journal, schemasOf: async () => ({ key: '', schemas: undefined }) }
  return { files, sink: new TableSink({ put, close: async () => {} }, settings, new NodeClock(), services) }
}

it('a batch is retried whole after any error, and only its missing days are uploaded', async () => {
  const { files, sink } = open(BY_DAY, (count) => count === 3 && Promise.reject(new RangeError('Array buffer allocation failed')))
  assert.deepEqual(await sink.write(ONE_PER_DAY), { kind: 'retry', reason: 'Array buffer allocation failed' })
  assert.ok(files.length < DAYS / 2, `${files.length} uploads`)
  assert.deepEqual(await sink.write(ONE_PER_DAY), { kind: 'done' })
  assert.deepEqual([files.length, new Set(files.map(({ name }) => name)).size], [DAYS, DAYS])
})

it('a closed table starts no upload', async () => {
  const { files, sink } = open(BY_DAY, (): unknown => sink.close())
  assert.deepEqual([await sink.write(ONE_PER_DAY), files.length], [{ kind: 'stopped' }, 1])
})

async function rowsOf({ content }: StoredFile) {
  const { parquetReadObjects } = await import('hyparquet')
  return await parquetReadObjects({ file: new Uint8Array(content).buffer, utf8: false })
}

it('a file that is encoded in steps has every cell, and keeps the sign of zero', async () => {
  const { files, sink } = open({ columns: { seq: 'long', temp: 'double', at: 'timestamp' } })
  const times = ['2026-01-31T09:30:00.123Z', '9999-12-31T00:00:00.000Z']
  const values = Array.from({ length: 17_000 }, (_, seq) => ({ seq, temp: seq % 2 === 0 ? -0 : 0, at: times[seq % 2]! }))
  await sink.write(values.map((value) => recordOf('plant/1', value, { id: `c-0-${value.seq}` })))
  const rows = await rowsOf(files[0]!)
  assert.deepEqual(
    rows.map(({ seq, temp, at, mqtt_id }) => [seq, temp, (at as Date).toISOString(), mqtt_id]),
    values.map(({ seq, temp, at }) => [BigInt(seq), temp, at, `c-0-${seq}`]),
  )
})

it('columns with odd names are read back', async () => {
  const names = ['a.b', 'a b', 'constructor', 'température', '"', '0', ...Array.from({ length: 100 }, (_, at) => `c${at}`)]
  const { files, sink } = open({ columns: Object.fromEntries(names.map((name) => [name, 'string'] as const)) })
  await sink.write([recordOf('plant/1', Object.fromEntries(names.map((name) => [name, name])))])
  const [row] = await rowsOf(files[0]!)
  assert.deepEqual([...names.map((name) => row?.[name]), row?.['mqtt_rest']], [...names, null])
})
