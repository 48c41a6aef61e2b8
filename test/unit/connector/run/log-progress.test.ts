// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LogProgress } from '../../../../src/connector/run/log-progress.ts'
import { StoredRecord } from '../../../../src/connector/run/stored-record.ts'

it('the resume position is just before the first unfinished record', () => {
  const progress = new LogProgress(3, 10)
  const records = [10, 12, 15].map((position) => {
    const stored = { timeMs: 0, qos: 0, retain: false }
    return new StoredRecord({ cluster: 'c', decode: () => ({}) }, progress, position, 't', Buffer.alloc(0), Buffer.alloc(0), stored)
  })
  for (const record of records) progress.start(record)
  progress.next = 20
  assert.equal(progress.finishedUpTo, 10)
  progress.finish(records[1] as StoredRecord)
  assert.equal(progress.finishedUpTo, 10)
  progress.finish(records[0] as StoredRecord)
  assert.equal(progress.finishedUpTo, 15)
  progress.finish(records[2] as StoredRecord)
  assert.equal(progress.finishedUpTo, 20)
})
