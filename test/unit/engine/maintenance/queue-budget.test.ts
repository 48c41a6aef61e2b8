// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { QueueBudget } from '../../../../src/engine/maintenance/queue-budget.ts'

const MIB = 1024 * 1024
const DISK_BYTES = 320 * MIB

function createBudget(bytesMax: number) {
  const lines: string[] = []
  const logger = { log: (_level: string, text: string) => void lines.push(text), scope: () => logger }
  const budget = new QueueBudget(bytesMax, logger)
  const blocksAt = (sizesMib: readonly number[], isContended = false): boolean[] =>
    sizesMib.map((mib) => {
      budget.update(mib * MIB, DISK_BYTES, isContended)
      return budget.reason !== undefined
    })
  return { lines, blocksAt }
}

test('queues are blocked above half of the disk until they are at 90 % of that, and each change is logged once', () => {
  const { lines, blocksAt } = createBudget(Number.POSITIVE_INFINITY)
  assert.deepEqual(blocksAt([160, 161, 170, 145, 144, 160]), [false, true, true, true, false, false])
  assert.deepEqual(lines, [
    'publishers to queues are blocked: queues have reached limits.disk_queue_max (160MiB)',
    'publishers to queues resume',
  ])
})

test('without a budget, queues may still grow only a little into the space of unread messages', () => {
  const { blocksAt } = createBudget(0)
  assert.deepEqual(blocksAt([200]), [false])
  assert.deepEqual(blocksAt([205, 210, 211, 208], true), [false, false, true, false])
  assert.deepEqual(blocksAt([50, 60, 61], true), [false, false, true], 'space that the queues gave back is no longer theirs')
  assert.deepEqual(blocksAt([61]), [false])
})
