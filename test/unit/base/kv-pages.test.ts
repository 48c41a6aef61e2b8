// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteRange } from '#base/collection/kv-pages'
import { ModelKv } from '../engine/model-kv.ts'

test('a range of several pages is deleted whole, and no scan returns to deleted keys', async (context) => {
  const kv = new ModelKv()
  const keys = ['a', 'z', ...Array.from({ length: 2345 }, (_, at) => `k${at}`)].map((key) => Buffer.from(key))
  await kv.write(
    keys.map((key) => ({ key, value: key })),
    { sync: false },
  )
  const scans = context.mock.method(kv, 'scan')
  await deleteRange(kv, { gte: Buffer.from('k'), lt: Buffer.from('l') })
  assert.equal(kv.size, 2)
  for (const [at, call] of scans.mock.calls.slice(1).entries()) {
    const last = (await scans.mock.calls[at]?.result)?.at(-1)?.key as Buffer
    assert.ok(call.arguments[0].gte.compare(last) > 0)
  }
})
