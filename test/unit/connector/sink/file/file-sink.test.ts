// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { Semaphore } from '#base/async/semaphore'
import { NodeDisk } from '#runtime'
import { FILE_SINK } from '../../../../../src/connector/sink/file/file-sink.ts'
import type { SinkServices } from '../../../../../src/connector/sink/sink.ts'
import { recordOf } from '../../sink-record.ts'

it('each message is one line, and a partial line left by a crash is replaced', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const services = { fileAppends: new Semaphore(1), disk: await NodeDisk.open(directory) } as unknown as SinkServices
  const settings = FILE_SINK.schema.parse({ file: 'all.jsonl' })
  const topics = (): readonly string[] =>
    readFileSync(join(directory, 'export/all.jsonl'), 'utf8')
      .trimEnd()
      .split('\n')
      .map((line) => (JSON.parse(line) as { topic: string }).topic)
  const first = FILE_SINK.open(settings, services)
  // Two lanes at once.
  await Promise.all([first.write([recordOf('a', 1), recordOf('b', 2)]), first.write([recordOf('c', 3)])])
  await first.close()
  assert.deepEqual(topics(), ['a', 'b', 'c'])
  appendFileSync(join(directory, 'export/all.jsonl'), '{"topic":"half')
  const second = FILE_SINK.open(settings, services)
  await second.write([recordOf('d', 4)])
  assert.deepEqual(topics(), ['a', 'b', 'c', 'd'])
  // The file is rotated away, and another connector names it too.
  rmSync(join(directory, 'export/all.jsonl'))
  await Promise.all([second.write([recordOf('e', 5)]), FILE_SINK.open(settings, services).write([recordOf('f', 6)])])
  assert.deepEqual(topics(), ['e', 'f'])
  for (const file of ['../x', '/etc/x', 'a/b', '.x']) assert.equal(FILE_SINK.schema.safeParse({ file }).success, false)
})
