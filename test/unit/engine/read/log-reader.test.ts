// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { LogReader } from '../../../../src/engine/read/log-reader.ts'

const UNKNOWN_LOG = 7

const readerWithoutLogs = (readsRemotely: boolean): LogReader =>
  new LogReader(
    { get: () => undefined } as never,
    undefined as never,
    { pendingFor: () => undefined } as never,
    undefined,
    () => undefined,
    readsRemotely,
  )

test('a node tells a peer that it does not know a log yet, and never that the log is empty', async () => {
  const reader = readerWithoutLogs(false)
  for (const read of [
    () => reader.read({ log: UNKNOWN_LOG, from: 0, filters: ['#'], bytesMax: 1000 }),
    () => reader.readAll(UNKNOWN_LOG, 0, 1000),
    () => reader.fetch(UNKNOWN_LOG, [0]),
    () => reader.positionAt(UNKNOWN_LOG, 0),
  ])
    await assert.rejects(async () => await read(), { code: ERROR_CODES.notReady })
})

test("for the node's own clients, an unknown log has been removed and is empty", async () => {
  assert.deepEqual(await readerWithoutLogs(true).fetch(UNKNOWN_LOG, [0]), [])
})
