// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, type TestContext } from 'node:test'
import { NodeDisk } from '#runtime'
import { DIRECTORY_SINK } from '../../../../../src/connector/sink/files/directory-sink.ts'
import type { Sink, SinkServices } from '../../../../../src/connector/sink/sink.ts'
import { recordOf } from '../../sink-record.ts'

async function open(
  context: TestContext,
  settings: Readonly<Record<string, unknown>>,
): Promise<{ readonly sink: Sink; readonly data: string }> {
  const data = mkdtempSync(join(tmpdir(), 'robustmq-'))
  context.after(() => rmSync(data, { recursive: true }))
  const services = { name: 'history', disk: await NodeDisk.open(data) } as unknown as SinkServices
  return { sink: DIRECTORY_SINK.open(DIRECTORY_SINK.schema.parse(settings), services), data }
}

const records = [
  recordOf(
    'plant/1',
    { temp: 20.5 },
    {
      id: '7a7a7a7a-3-1',
      properties: {
        userProperties: [
          ['unit', 'C'],
          ['unit', 'K'],
        ],
      },
    },
  ),
  recordOf('plant/2', 'text\nof two lines', { id: '7a7a7a7a-3-7', fields: { room: 'hall' } }),
  recordOf('plant/3', Buffer.from([0, 255]), { id: '7a7a7a7a-3-9', retain: true }),
]

it('a batch is one file of JSON Lines, also when it is written again after a crash', async (context) => {
  const { sink, data } = await open(context, {})
  const day = join(data, 'export/history/2026-01-31')
  assert.deepEqual(await sink.write(records), { kind: 'done' })
  const [name = '', ...others] = readdirSync(day)
  assert.match(name, /^7a7a7a7a-3-1_9_[\da-f]{8}\.jsonl$/)
  assert.deepEqual(others, [])
  const content = readFileSync(join(day, name), 'utf8')
  const lines = content.trimEnd().split('\n')
  assert.deepEqual(
    lines.map((line) => JSON.parse(line)).map(({ payload, payloadBase64, room }) => payload ?? payloadBase64 + (room ?? '')),
    [{ temp: 20.5 }, 'text\nof two lines', 'AP8='],
  )
  rmSync(join(day, name))
  writeFileSync(join(day, `${name}.part`), 'half of it')
  for (const _ of [1, 2]) assert.deepEqual(await sink.write(records), { kind: 'done' })
  assert.deepEqual(readdirSync(day), [name])
  assert.equal(readFileSync(join(day, name), 'utf8'), content)
})

it('a Parquet file has the messages with their types', async (context) => {
  const { sink, data } = await open(context, { directory: 'tables', format: 'parquet' })
  assert.deepEqual(await sink.write(records), { kind: 'done' })
  const day = join(data, 'export/tables/2026-01-31')
  const { parquetReadObjects } = await import('hyparquet')
  const bytes = readFileSync(join(day, readdirSync(day)[0] as string))
  const rows = await parquetReadObjects({ file: new Uint8Array(bytes).buffer, utf8: false })
  assert.deepEqual(rows[0], {
    id: '7a7a7a7a-3-1',
    topic: 'plant/1',
    time: new Date(Date.UTC(2026, 0, 31, 9, 30)),
    qos: 1,
    retain: false,
    payload: '{"temp":20.5}',
    payload_bytes: null,
    fields: null,
    properties: '[["unit","C"],["unit","K"]]',
  })
  assert.deepEqual([rows[1]?.['fields'], rows[2]?.['payload'], rows[2]?.['retain']], ['{"room":"hall"}', null, true])
  assert.deepEqual(Buffer.from(rows[2]?.['payload_bytes'] as Uint8Array), Buffer.from([0, 255]))
})

it('a directory outside of the export is refused', () => {
  for (const directory of ['..', '../x', '/tmp', 'a/b', ''])
    assert.equal(DIRECTORY_SINK.schema.safeParse({ directory }).success, false, directory)
})
