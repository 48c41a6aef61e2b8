// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GroupStore } from '../../../../src/protocol/rocketmq/group/group-store.ts'
import { retrySubscriptionOf } from '../../../../src/protocol/rocketmq/group/retry-topic.ts'

test('a recreated group does not get what was sent back to its predecessor', async () => {
  const [entries, starts] = [new Map<string, unknown>(), new Map<string, number>()]
  let end = 0
  const commitIf = async (_reads: unknown, writes: Map<string, unknown>) => {
    for (const [name, row] of writes) void (row === undefined ? entries.delete(name) : entries.set(name, row))
    return true
  }
  const rangeQueues = {
    logsOf: () => [0],
    create: async ({ name }: { name: string }, { start }: { start: number }) => void starts.set(name, starts.get(name) ?? start),
    delete: async ({ name }: { name: string }) => void starts.delete(name),
  }
  const store = new GroupStore({
    meta: { tables: { versionedTable: () => ({ entries, commitIf, revisionOf: () => 0, upToDate: async () => {} }) } },
    shared: { messaging: { store: {} } },
    engine: {
      rangeQueues,
      partitions: { catchUp: async () => {} },
      confirm: async ([log]: number[]) => new Map([[log, { kind: 'current', end }]]),
    },
  } as never)
  const retry = retrySubscriptionOf({ group: 'billing', topic: { name: 'orders', filter: 'orders' } })
  for (const expected of [0, 3]) {
    await store.subscribe(retry)
    end += 3
    await store.openQueue(retry, 0)
    assert.deepEqual([...starts.values()], [expected])
    await store.delete('billing')
  }
})
