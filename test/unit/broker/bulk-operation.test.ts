// SPDX-License-Identifier: Apache-2.0
// A bulk operation that cannot finish.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { BulkOperation } from '../../../src/broker/admin/bulk-admin.ts'

const ITEMS = Array.from({ length: 1000 }, (_, at) => at)

it('reports how far it got, and starts nothing beyond that', async () => {
  const started: number[] = []
  const running = new BulkOperation({ query: {}, isAbandoned: () => false }).apply(ITEMS, String, async (item) => {
    started.push(item)
    if (item === 300) throw new PlatformError(ERROR_CODES.quotaExceeded, 'disk full')
  })
  await assert.rejects(running, {
    code: ERROR_CODES.quotaExceeded,
    message: /'300'.*first 300 succeeded, the next 200 may have.*disk full/,
  })
  assert.deepEqual(started, ITEMS.slice(0, 500))
})

it('stops when the caller disconnects', async () => {
  let started = 0
  const operation = new BulkOperation({ query: {}, isAbandoned: () => started > 0 })
  await assert.rejects(
    operation.apply(ITEMS, String, async () => started++),
    /disconnected/,
  )
  assert.equal(started, 250)
})
