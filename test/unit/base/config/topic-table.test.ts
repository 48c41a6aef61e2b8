// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { formatConfigError } from '#base/config/config-error'
import { loadConfig } from '#base/config/load'
import { readTopicTable } from '#base/config/topic-table'

const problemsOf = (table: Readonly<Record<string, unknown>>): readonly string[] => {
  const reading = readTopicTable('raw', table)
  return reading.kind === 'refused' ? reading.problems.map(formatConfigError) : []
}

describe('a [[topic]] table that is not from a file', () => {
  it('has the same meaning as in a file', () => {
    const table = { filter: 'a/#', storage: 'segment', model: 'independent', max_age: '1h', max_bytes: '2KiB', offline: true }
    const file = loadConfig({ file: { name: 'config.toml', text: '', table: { topic: [table] } } })
    assert.ok(file.kind === 'loaded')
    assert.deepEqual(readTopicTable('raw', table), { kind: 'read', row: file.config.topic[0] })
  })

  it('is validated as in a file, with all errors reported', () => {
    const table = { storage: 'tape', max_age: '1', max_bites: 5 }
    const file = loadConfig({ file: { name: 'config.toml', text: '', table: { topic: [table] } } })
    assert.ok(file.kind === 'refused')
    const inFile = file.problems.map((problem) => formatConfigError(problem).replace('config.toml: topic[0].', "topic settings 'raw': "))
    assert.equal(inFile.length, 4)
    assert.deepEqual(problemsOf(table), inFile)
  })
})
