// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { budgetDescriptors, descriptorLimit } from '#runtime'

test('descriptors are reserved for files first, and clients get some at any limit', () => {
  for (const limit of [64, 256, 1024, 20_000, 1_048_576]) {
    const { tables, sockets } = budgetDescriptors(limit)
    assert.ok(sockets >= limit / 4 && tables >= 32, `${limit}`)
    if (limit >= 1024) assert.ok(tables + sockets <= limit - 256, `${limit} leaves room for logs, health and other nodes`)
  }
  assert.equal(budgetDescriptors(Number.POSITIVE_INFINITY).sockets, Number.POSITIVE_INFINITY)
})

test('the limit of this process is known', () => {
  assert.ok(descriptorLimit() > 0)
})
