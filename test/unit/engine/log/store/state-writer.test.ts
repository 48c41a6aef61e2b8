// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { BACKLOG_ENTRIES_MAX } from '../../../../../src/engine/log/store/state-writer.ts'
import { standaloneStripe } from '../standalone-stripe.ts'

test('many tiny entries cause backpressure before their bytes do', async () => {
  const { writer } = must(standaloneStripe({ storage: 'rocksdb' }).machine.stored, 'the log is stored')
  for (let count = 0; count < BACKLOG_ENTRIES_MAX; count++) writer.add([], 0)
  assert.equal(writer.backpressure(), undefined)

  writer.add([], 0)
  const backpressure = writer.backpressure()
  assert.notEqual(backpressure, undefined)

  await Promise.all([writer.flush(), backpressure])
  assert.equal(writer.backpressure(), undefined)
})
