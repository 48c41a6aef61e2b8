// SPDX-License-Identifier: Apache-2.0
// Scans of the queue-like tables return what the store has, without stepping over its deleted rows again.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KvOperation, KvRange } from '#base/port/kv'
import { AppliedSignal } from '#meta'
import { firstKeyDueAt, IndexKeys } from '../../../../src/meta/codec/index-codec.ts'
import { GroupKeys } from '../../../../src/meta/codec/key.ts'
import { ReplicaReads } from '../../../../src/meta/service/replica-reads.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { ModelKv } from '../../engine/model-kv.ts'

const KEYS = new IndexKeys(new GroupKeys(200))

/** Counts the deleted rows that its scans step over. */
class TombstoneKv extends ModelKv {
  readonly deleted: Buffer[] = []
  crossed = 0

  override async scan(range: KvRange) {
    const pairs = await super.scan(range)
    const end = (pairs.length === range.limit ? pairs.at(-1)?.key : undefined) ?? range.lt
    this.crossed += this.deleted.filter((key) => key.compare(range.gte) >= 0 && key.compare(end) < 0).length
    return pairs
  }
}

function replica() {
  const kv = new TombstoneKv()
  const signal = new AppliedSignal()
  const write = (...writes: readonly KvOperation[]): void => {
    void kv.write(writes, { sync: false })
    for (const { key, value } of writes) if (value === undefined) kv.deleted.push(key)
    signal.raise(writes)
  }
  return { kv, signal, write, reads: new ReplicaReads(kv, signal) }
}

const timer = (tenant: number, dueMs: number, uid: number, bytes = 40) => ({
  key: KEYS.timer(tenant, dueMs, uid),
  value: Buffer.alloc(bytes, uid),
})

for (const tenant of [0, 7])
  test(`tenant ${tenant}: a pass over due timers crosses no row that an earlier pass has crossed, also if some are due at once`, async () => {
    const { kv, write, reads } = replica()
    const table = KEYS.timers(tenant)
    write(...Array.from({ length: 1000 }, (_, at) => timer(tenant, at + 1, at)))
    for (let nowMs = 10; nowMs <= 1000; nowMs += 10) {
      write(timer(tenant, 0, nowMs))
      const due = await reads.scan({ gte: table.gte, lt: firstKeyDueAt(table, nowMs + 1), limit: 256 })
      assert.equal(due.length, 11)
      write(...due.map(({ key }) => ({ key, value: undefined })))
    }
    assert.deepEqual([kv.deleted.length, kv.crossed], [1100, 0])
  })

test('scans agree with the store under random writes, also those that overlap a scan', async () => {
  const { kv, write, reads } = replica()
  const random = new SimRandom(1)
  const below = (count: number): number => random.uint32() % count
  const change = (): void => {
    const row = timer(below(2), below(60), below(2), below(20) === 0 ? 9000 : below(600))
    write(below(2) === 0 ? row : { key: row.key, value: undefined })
  }
  const rangeOf = (): KvRange => {
    const table = KEYS.timers(below(2))
    const [from, to] = [below(2) * below(30), 30 + below(60)]
    return {
      gte: from === 0 ? table.gte : firstKeyDueAt(table, from),
      lt: to > 70 ? table.lt : firstKeyDueAt(table, to),
      limit: 1 + below(40),
    }
  }
  for (let step = 0; step < 2000; step++) {
    const overlapped = [reads.scan(rangeOf()), reads.scan(rangeOf())]
    for (let count = below(8); count > 0; count--) change()
    await Promise.all(overlapped)
    const range = rangeOf()
    kv.deleted.length = 0
    assert.deepEqual(await reads.scan(range), await kv.scan(range), `step ${step}`)
  }
})

test('a snapshot replaces the rows in memory', async () => {
  const { kv, signal, write, reads } = replica()
  const [old, installed] = [timer(0, 5, 1), timer(0, 3, 2)]
  write(old)
  assert.deepEqual(await reads.scan(KEYS.timers(0)), [old])
  signal.beginReplacement()
  await kv.write([{ key: old.key, value: undefined }, installed], { sync: false })
  signal.endReplacement()
  assert.deepEqual(await reads.scan(KEYS.timers(0)), [installed])
})
