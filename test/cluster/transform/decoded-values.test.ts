// SPDX-License-Identifier: Apache-2.0
// Rules and searches decode what the reference libraries of Avro and Protobuf have encoded, in two schema versions.
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { valueOrUndefined } from '#base/value/json'
import { canonicalJson } from '#schema'
import { temporaryDirectory } from '../server-process.ts'
import { addSchema, type Input, publishAll, readStored, startNode } from './transform-fixture.ts'

const PYTHON = '/usr/bin/python3'
const PROGRAM = fileURLToPath(new URL('../../../../test/cluster/transform/reference-values.py', import.meta.url))
const COUNT = 10_000
const skip = spawnSync(PYTHON, ['-c', 'import avro, google.protobuf']).status !== 0 && 'python3-avro or python3-protobuf is not installed'

/** Equal for equal values, whatever the order of members and the spelling of numbers. */
const canonical = (json: string): string => canonicalJson(valueOrUndefined(json) ?? json)

for (const type of ['avro', 'protobuf'])
  test(`${COUNT} values of ${type} keep every digit`, { skip }, async (context) => {
    const { node, api } = await startNode(context)
    const words = ['-B', PROGRAM, type, String(COUNT), temporaryDirectory(context)]
    const [schemas, ...values] = execFileSync(PYTHON, words, { encoding: 'utf8', maxBuffer: 2 ** 27 })
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    const ids: number[] = []
    for (const schema of schemas) {
      ids.push(((await addSchema(api, 'reading', type, schema)) as { id: number }).id)
      await api.ask('PUT', '/schemas/reading/compatibility', { compatibility: 'none' })
    }
    const framed = values.map(([version, hex]): Input => ['framed', Buffer.from(`000000000${ids[version]}${hex}`, 'hex')])
    // Without an id, Protobuf has no message index either.
    const older = values.filter(([version]) => version === 0).slice(0, 500)
    await publishAll(node.port, [
      ...framed,
      ...older.map(([, hex]): Input => ['plain', Buffer.from(hex.slice(type === 'avro' ? 0 : 2), 'hex')]),
    ])
    await api.set('auto', { type: 'republish', filter: 'framed', decode: 'auto', topic: 'out/framed', start: 'earliest' })
    await api.set('pinned', { type: 'republish', filter: 'plain', decode: 'reading:1', topic: 'out/plain', start: 'earliest' })
    await api.until('auto', ({ written, deadLetters }) => written + deadLetters === COUNT)
    await api.until('pinned', ({ written, deadLetters }) => written + deadLetters === older.length)
    assert.deepEqual([await api.deadLetters('auto'), await api.deadLetters('pinned')], [[], []])

    for (const [filter, query, expected] of [
      ['out/framed', '', values],
      ['framed', '&decode=reading', values],
      ['out/plain', '', older],
    ] as const) {
      const found = await readStored(api, filter, query)
      assert.equal(found.length, expected.length)
      for (const [at, { payload }] of found.entries()) assert.equal(canonical(payload), canonical(expected[at][2]), `${filter} ${at}`)
    }
  })
