// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { RetryingReads } from '../../../../src/messaging/consumer/retrying-reads.ts'
import { ManualClock, settled } from '../../engine/engine-node.ts'
import { NO_SPLITS } from '../local-logs.ts'

const REQUEST = { log: 0, from: 7, filters: ['#'], bytesMax: 1 }

function failing(code: ErrorCode, clock: ManualClock): RetryingReads {
  const fail = (): Promise<never> => Promise.reject(new PlatformError(code, 'no'))
  const local = { lineage: NO_SPLITS, isUnavailable: () => false, isExternal: () => false }
  return new RetryingReads({ ...local, read: fail, fetch: fail, extent: () => ({ first: 0, end: 9 }), describe: () => undefined }, clock)
}

test('a retriable read failure returns the start position after a backoff', async () => {
  const clock = new ManualClock()
  const reads = failing(ERROR_CODES.notReady, clock)
  let results: unknown
  void Promise.all([reads.read(REQUEST), reads.fetch(0, [7])]).then((all) => {
    results = all
  })
  await settled()
  assert.equal(results, undefined)
  await clock.pass(1_000)
  assert.deepEqual(results, [{ batches: [], next: 7, atEnd: false, from: 7 }, undefined])
})

test('corruption makes only the readers of its log wait', async () => {
  const clock = new ManualClock()
  const reads = failing(ERROR_CODES.dataDamaged, clock)
  const results = Promise.all([reads.read(REQUEST), reads.fetch(0, [7])])
  await settled()
  await clock.pass(1_000)
  assert.deepEqual(await results, [{ batches: [], next: 7, atEnd: false, from: 7 }, undefined])
  assert.deepEqual([reads.mayStayUnreadable(0), reads.mayStayUnreadable(1)], [true, false])
})

test('other errors are propagated', async () => {
  await assert.rejects(failing(ERROR_CODES.stopping, new ManualClock()).read(REQUEST), { code: ERROR_CODES.stopping })
})
