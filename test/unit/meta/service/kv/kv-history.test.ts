// SPDX-License-Identifier: Apache-2.0
// T13: the watch history when it is truncated during a read, or replaced by a snapshot.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { KvRange } from '#base/port/kv'
import { AppliedSignal } from '#meta'
import { GroupKeys } from '../../../../../src/meta/codec/key.ts'
import { encodeEvents, encodeKvHead, type KvHead } from '../../../../../src/meta/codec/kv-codec.ts'
import { keyPrefixOf } from '../../../../../src/meta/codec/tenant-codec.ts'
import { KvHistory } from '../../../../../src/meta/service/kv/kv-history.ts'
import { MemoryKv } from '../../memory-kv.ts'

const KEYS = new GroupKeys(1)
const events = encodeEvents([{ key: Buffer.from('k'), pair: undefined, previous: undefined }])
const changeOf = (revision: number, key: string) => ({
  key: KEYS.kvEvents(revision),
  value: encodeEvents([{ key: Buffer.from(key), pair: undefined, previous: undefined }]),
})

/** A store with the history from `first` to `revision`, which the test can change just before the first scan. */
class HistoryKv extends MemoryKv {
  beforeScan: (() => Promise<void>) | undefined

  async keep(first: number, revision: number): Promise<void> {
    const head: KvHead = { revision, blockBytes: 0, blocks: [first] }
    const kept = []
    for (let at = 1; at <= revision; at++) kept.push({ key: KEYS.kvEvents(at), value: at < first ? undefined : events })
    await this.write([...kept, { key: KEYS.kvHead, value: encodeKvHead(head) }], { sync: false })
  }

  override async scan(range: KvRange) {
    const before = this.beforeScan
    this.beforeScan = undefined
    await before?.()
    return super.scan(range)
  }
}

describe('the history of the key-value table', () => {
  it('reports compaction instead of a gap when truncated between reading its head and its entries', async () => {
    const kv = new HistoryKv()
    await kv.keep(1, 5)
    const history = new KvHistory(kv, KEYS, new AppliedSignal())
    kv.beforeScan = () => kv.keep(3, 5)
    assert.deepEqual(await history.read(1), { kind: 'compacted', firstRevision: 3 })
  })

  it('reports compaction to caught-up watchers after a snapshot, and continues from there for others', async () => {
    const kv = new HistoryKv()
    const signal = new AppliedSignal()
    const history = new KvHistory(kv, KEYS, signal)
    await kv.keep(1, 5)
    await history.read(6)
    const waiting = new Promise((wake) => history.park({ span: { gte: Buffer.from('k'), lt: undefined }, seen: 5, progressAt: 37, wake }))
    signal.beginReplacement()
    await kv.keep(40, 50)
    signal.endReplacement()
    assert.equal(await waiting, 5)
    assert.deepEqual(await history.read(6), { kind: 'compacted', firstRevision: 40 })
    const page = await history.read(45)
    assert.deepEqual(page.kind === 'changes' && page.changes.map(({ revision }) => revision), [45, 46, 47, 48, 49, 50])
  })

  it('wakes only the watchers that a change concerns, and serves them without reading the store', async (context) => {
    const kv = new HistoryKv()
    const signal = new AppliedSignal()
    const history = new KvHistory(kv, KEYS, signal)
    await history.read(1)
    const woken: string[] = []
    for (const name of ['a', 'b', 'c']) {
      const span = { gte: Buffer.from(name), lt: Buffer.from(`${name}~`) }
      history.park({ span, seen: 0, progressAt: 4, wake: (unchangedTo) => woken.push(`${name} ${unchangedTo}`) })
    }
    const reads = [context.mock.method(kv, 'get'), context.mock.method(kv, 'scan')]

    signal.raise([changeOf(2, 'b'), changeOf(1, 'x'), changeOf(3, 'b')])

    assert.deepEqual(woken, ['b 1'])
    const page = await history.read(2)
    assert.deepEqual(page.kind === 'changes' && page.changes.map(({ revision }) => revision), [2, 3])
    signal.raise([changeOf(4, 'x')])
    assert.deepEqual(woken, ['b 1', 'a 3', 'c 3'])
    assert.ok(reads.every(({ mock }) => mock.callCount() === 0))
  })

  it('examines no other watcher, among 1,000 tenants with 25 tables each', async () => {
    const signal = new AppliedSignal()
    const history = new KvHistory(new HistoryKv(), KEYS, signal)
    await history.read(1)
    const keyOf = (tenant: number, key: string) => Buffer.concat([keyPrefixOf(tenant), Buffer.from(key)])
    const [examined, woken] = [new Set<string>(), new Set<string>()]
    for (let tenant = 0; tenant < 1000; tenant++)
      for (const table of 'abcdefghijklmnopqrstuvwxy')
        history.park({
          get span() {
            examined.add(`${tenant} ${table}`)
            return { gte: keyOf(tenant, `table/${table}.`), lt: keyOf(tenant, `table/${table}0`) }
          },
          seen: 0,
          progressAt: undefined,
          wake: () => woken.add(`${tenant} ${table}`),
        })
    examined.clear()

    for (let revision = 1; revision <= 100; revision++) {
      const key = revision % 2 === 0 ? keyOf(0, 'table/c/entry') : keyOf(500, 'table/d/entry')
      signal.raise([{ key: KEYS.kvEvents(revision), value: encodeEvents([{ key, pair: undefined, previous: undefined }]) }])
    }

    assert.deepEqual([...woken], ['500 d', '0 c'])
    assert.deepEqual(examined, woken)
  })

  it('wakes every watcher if a batch compacts its own revisions', async () => {
    const signal = new AppliedSignal()
    const history = new KvHistory(new HistoryKv(), KEYS, signal)
    signal.raise([changeOf(1, 'x')])
    const waiting = new Promise((wake) =>
      history.park({ span: { gte: Buffer.from('a'), lt: Buffer.from('b') }, seen: 1, progressAt: 33, wake }),
    )

    signal.raise([{ key: KEYS.kvEvents(2), value: undefined }, changeOf(3, 'x')])

    assert.equal(await waiting, 1)
  })
})
