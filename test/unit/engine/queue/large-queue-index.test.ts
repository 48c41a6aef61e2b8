// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Change } from '../../../../src/engine/log/state/queue-changes.ts'
import { QueueTable } from '../../../../src/engine/log/state/queue-table.ts'

const COUNTERS = { enqueued: 0, delivered: 0, accepted: 0, lastDeadLetter: 0, lastConsumer: 0, activeConsumer: 0 }
const LARGE = 10_000

const created = (uid: number): Change => ({ kind: 'created', uid, settings: { owner: 'test' } })

const holding = (uid: number, bytes: number): Change => ({
  kind: 'progress',
  uid,
  backlogs: [{ priority: 0, next: 0, end: 1, count: 1, bytes, headerBytes: 0, hasExpiry: false }],
  ...COUNTERS,
})

test('the table tracks its large queues as they grow, drain, are deleted and are reloaded', () => {
  const table = new QueueTable(1, { isStored: false })
  const apply = (...changes: Change[]): void => table.applyCommand([{ ...table.header, version: table.header.version + 1 }, ...changes])
  const large = (bytesMin = LARGE): number[] => Array.from(table.queuesLargerThan(bytesMin), ({ uid }) => uid).sort()
  apply(created(1), created(2), created(3), holding(1, 2 * LARGE), holding(2, 1))
  assert.deepEqual(large(), [1])
  apply(holding(1, 1), holding(2, 2 * LARGE), holding(3, 4 * LARGE))
  assert.deepEqual([large(), large(3 * LARGE), large()], [[2, 3], [3], [2, 3]])
  apply({ kind: 'deleted', uid: 2 })
  assert.deepEqual(large(), [3])
  table.load([created(4), holding(4, 2 * LARGE)])
  assert.deepEqual(large(), [4])
})
