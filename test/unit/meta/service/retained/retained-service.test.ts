// SPDX-License-Identifier: Apache-2.0
// The retained view: the higher position wins, pages are complete and in order, and expired messages are deleted.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { must } from '#base/assert'
import { isValidFilter, matches } from '#base/topic-filter'
import type { RetainedValue } from '#contract/client/meta-client'
import type { MetaService } from '#meta'
import { encodeCount } from '../../../../../src/meta/codec/count-codec.ts'
import { GroupKeys } from '../../../../../src/meta/codec/key.ts'
import { depth } from '../../../../depth.ts'
import { createMetaNode, type MetaNode, NOW_MS, retainedWrite } from '../../meta-node.ts'

const MINUTE_MS = 60_000

const read = (service: MetaService, filter: string, nowMs = NOW_MS): Promise<readonly RetainedValue[]> =>
  service.defaultTenant.retained(filter, undefined, 1000, nowMs)
const texts = (values: readonly RetainedValue[]): string[] => values.map(({ topic, payload }) => `${topic}=${payload}`)

async function readPages(service: MetaService, filter: string, count: number): Promise<RetainedValue[]> {
  const values: RetainedValue[] = []
  const readPage = await service.defaultTenant.retainedReader(filter)
  for (;;) {
    const page = await readPage(values.at(-1)?.topic, count, NOW_MS)
    values.push(...page.values)
    assert.ok(page.values.length <= count && (page.isLast || page.values.length > 0))
    if (!page.isLast) continue
    assert.deepEqual(await service.defaultTenant.retained(filter, values.at(-1)?.topic, count, NOW_MS), [])
    return values
  }
}

/** The order of pages: a topic lies next to those below it. */
const byLevel = (a: string, b: string): number => Buffer.compare(Buffer.from(a.replaceAll('/', '\0')), Buffer.from(b.replaceAll('/', '\0')))

/** Fires the timer of the collection, at a time of the clock, and waits for its end. */
async function collectAt(node: MetaNode, nowMs: number): Promise<void> {
  node.clock.nowMs = nowMs
  const timer = node.clock.timers.pop()
  assert.ok(timer !== undefined && !timer.cancelled)
  timer.fire()
  while (node.clock.timers.every(({ cancelled }) => cancelled)) await node.idle()
}

it('Q14: after a topic moves, values replayed by its old log are ignored, and those replayed by the new log are stored', async () => {
  const { service } = await createMetaNode()
  const write = (log: number, text: string, appendTimeMs: number, isRepeated: boolean): Promise<void> =>
    service.retain([{ ...retainedWrite('t', 1, text, 0, log), appendTimeMs, isRepeated }])
  const moved: readonly (readonly [log: number, text: string, appendTimeMs: number, isRepeated: boolean, then: string[]])[] = [
    [1, 'old', 100, false, ['t=old']],
    [2, 'new', 200, false, ['t=new']],
    [1, 'old', 100, true, ['t=new']],
    [3, '', 300, true, []],
    [2, 'new', 200, true, []],
    // The clock was set back before the topic was moved: what is published now counts all the same.
    [4, 'newest', 50, false, ['t=newest']],
  ]
  for (const [log, text, appendTimeMs, isRepeated, then] of moved) {
    await write(log, text, appendTimeMs, isRepeated)
    assert.deepEqual(texts(await read(service, '#')), then)
  }
})

describe('Q14: the higher position of a log wins', () => {
  const cases: readonly (readonly [string, (readonly [number, string])[], string[]])[] = [
    [
      'a newer value replaces',
      [
        [1, 'old'],
        [2, 'new'],
      ],
      ['t=new'],
    ],
    [
      'an older value is ignored',
      [
        [2, 'new'],
        [1, 'old'],
      ],
      ['t=new'],
    ],
    [
      'the same position is ignored',
      [
        [2, 'first'],
        [2, 'again'],
      ],
      ['t=first'],
    ],
    [
      'a removal removes',
      [
        [1, 'old'],
        [2, ''],
      ],
      [],
    ],
    [
      'an older removal is ignored',
      [
        [2, 'new'],
        [1, ''],
      ],
      ['t=new'],
    ],
    [
      'an older value does not come back after a removal',
      [
        [1, 'old'],
        [3, ''],
        [2, 'late'],
      ],
      [],
    ],
    [
      'not even when nothing was there',
      [
        [3, ''],
        [2, 'late'],
      ],
      [],
    ],
    [
      'a value may follow a removal',
      [
        [1, 'old'],
        [2, ''],
        [3, 'new'],
      ],
      ['t=new'],
    ],
  ]
  for (const [scenario, writes, expected] of cases) {
    it(scenario, async () => {
      for (const together of [true, false]) {
        const { service } = await createMetaNode()
        const values = writes.map(([position, text]) => retainedWrite('t', position, text))
        if (together) await service.retain(values)
        else for (const value of values) await service.retain([value])
        assert.deepEqual(texts(await read(service, 't')), expected)
        assert.deepEqual(texts(await read(service, '#')), expected)
        assert.equal(service.defaultTenant.retainedCount(), expected.length)
      }
    })
  }

  it('writing a log again from a watermark changes nothing', async () => {
    const { service, kv } = await createMetaNode()
    const writes = [retainedWrite('a', 1, 'x'), retainedWrite('b', 2, 'y'), retainedWrite('a', 3, ''), retainedWrite('b', 4, 'z')]
    await service.retain(writes)
    const before = await kv.scan({ gte: Buffer.alloc(0), lt: Buffer.of(255) })
    await service.retain(writes)
    const after = await kv.scan({ gte: Buffer.alloc(0), lt: Buffer.of(255) })
    // Table 1, and the summary and header of the session index, record the applied index.
    const isState = ({ key }: { key: Buffer }): boolean => key[5] !== 1 && key[5] !== 0x80 && key[5] !== 0x89
    assert.deepEqual(after.filter(isState), before.filter(isState))
  })

  it('a value of another log replaces whatever is there', async () => {
    const { service } = await createMetaNode()
    await service.retain([retainedWrite('t', 100, 'one', 0, 1), retainedWrite('t', 5, 'two', 0, 2)])
    assert.deepEqual(texts(await read(service, 't')), ['t=two'])
  })

  it('a value round-trips with all its fields and its position', async () => {
    const { service } = await createMetaNode()
    const write = retainedWrite('a/b', 7, 'text', NOW_MS + 1, 3)
    await service.retain([write])
    assert.deepEqual(await read(service, 'a/b'), [{ ...write.message, log: 3, position: 7 }])
  })
})

describe('retained messages by filter', () => {
  it('are those that match, whatever the filter and the number of groups', async () => {
    const level = fc.constantFrom('a', 'b', '', '$x')
    const topic = fc.array(level, { minLength: 1, maxLength: 3 }).map((levels) => levels.join('/'))
    const filter = fc
      .array(fc.oneof(level, fc.constantFrom('+', '#')), { minLength: 1, maxLength: 4 })
      .map((levels) => levels.join('/'))
      .filter(isValidFilter)
    await fc.assert(
      fc.asyncProperty(
        fc.uniqueArray(topic),
        fc.array(filter, { minLength: 1 }),
        fc.integer({ min: 1, max: 3 }),
        async (topics, filters, groups) => {
          const { service } = await createMetaNode({ dataGroups: groups })
          await service.retain(topics.map((name, at) => retainedWrite(name, at, 'x')))
          for (const asked of filters) {
            const found = (await readPages(service, asked, 2)).map(({ topic }) => topic)
            assert.deepEqual(found, [...found].sort(byLevel), asked)
            assert.deepEqual([...found].sort(), topics.filter((name) => matches(asked, name)).sort(), asked)
          }
        },
      ),
      { numRuns: depth(25, 100) },
    )
  })

  it('leave out what has expired, to the millisecond', async () => {
    const { service } = await createMetaNode()
    await service.retain([retainedWrite('a', 1, 'x', NOW_MS + 10), retainedWrite('b', 2, 'y', NOW_MS + 11), retainedWrite('c', 3, 'z')])
    assert.deepEqual(texts(await read(service, '#', NOW_MS + 9)), ['a=x', 'b=y', 'c=z'])
    assert.deepEqual(texts(await read(service, '#', NOW_MS + 10)), ['b=y', 'c=z'])
    assert.deepEqual(texts(await read(service, 'a', NOW_MS + 10)), [])
  })

  it('fill a page although expired and removed ones lie between', async () => {
    const { service } = await createMetaNode({ dataGroups: 2 })
    const writes = Array.from({ length: 300 }, (_, at) => retainedWrite(`t/${String(at).padStart(3, '0')}`, at, at % 3 === 0 ? 'x' : '', 0))
    await service.retain(writes)
    const page = await service.defaultTenant.retained('t/+', undefined, 50, NOW_MS)
    assert.equal(page.length, 50)
    assert.equal(page.at(-1)?.topic, 't/147')
    assert.equal((await service.defaultTenant.retained('t/+', 't/147', 1000, NOW_MS)).length, 50)
    assert.equal((await service.defaultTenant.retained('t/000', 't/000', 10, NOW_MS)).length, 0)
  })

  it('end a page with the payload that fills it, without skipping any message', async () => {
    const { service } = await createMetaNode({ dataGroups: 2 })
    const topics = Array.from({ length: 40 }, (_, at) => `t/${at + 10}`)
    for (const [at, name] of topics.entries()) await service.retain([retainedWrite(name, at, 'x'.repeat(1 << 16))])
    for (const filter of ['t/#', 't/+']) {
      assert.ok((await service.defaultTenant.retained(filter, undefined, 40, NOW_MS)).length <= 4, `a page of ${filter} is 256 KiB`)
      assert.deepEqual(
        (await readPages(service, filter, 40)).map(({ topic }) => topic),
        topics,
      )
    }
  })

  it('below a prefix are read once, bodies only, whatever the number of groups', async () => {
    const { service, kv } = await createMetaNode({ dataGroups: 4 })
    await service.retain(Array.from({ length: 1000 }, (_, at) => retainedWrite(`t/${at}`, at, 'x')))
    kv.scans = kv.iterations = 0
    assert.equal((await readPages(service, 't/#', 500)).length, 1000)
    assert.equal(kv.scans, 0)
    assert.ok(kv.iterations <= 4 * 4, `${kv.iterations} reads for three pages, or four`)
  })

  for (const count of depth([], [100_000]))
    it('at 10^5 topics: each page costs what its prefix holds, and all pages together give each topic once', async () => {
      const { service, kv } = await createMetaNode({ dataGroups: 2 })
      const topics = Array.from({ length: count }, (_, at) => `site/${at % 100}/device/${at}`)
      for (let from = 0; from < topics.length; from += 10_000) {
        await service.retain(topics.slice(from, from + 10_000).map((name, at) => retainedWrite(name, from + at, 'x')))
      }
      assert.equal(service.defaultTenant.retainedCount(), count)

      kv.scans = kv.iterations = 0
      assert.equal((await readPages(service, 'site/42/#', 100)).length, 1000)
      assert.ok(kv.scans + kv.iterations < 50, `${kv.scans + kv.iterations} reads for a prefix of 1000 topics`)

      kv.scans = 0
      assert.deepEqual(texts(await service.defaultTenant.retained('site/+/device/77777', undefined, 100, NOW_MS)), [
        'site/77/device/77777=x',
      ])
      assert.ok(kv.scans <= 2 * 2 * 101, `${kv.scans} scans for a single match among all: two for each second level in each of two groups`)

      const all = (await readPages(service, '#', 5000)).map(({ topic }) => topic)
      assert.equal(all.length, count)
      assert.equal(new Set(all).size, count)
    })
})

describe('collection of retained messages', () => {
  it('drops expired messages, and their tombstones an hour later', async () => {
    const node = await createMetaNode()
    const { service, kv } = node
    await service.start()
    const empty = kv.size
    await service.retain([retainedWrite('a', 5, 'x', NOW_MS + MINUTE_MS), retainedWrite('b', 6, 'y')])
    await collectAt(node, NOW_MS + MINUTE_MS - 1)
    assert.equal(service.defaultTenant.retainedCount(), 2)
    await collectAt(node, NOW_MS + MINUTE_MS)
    assert.equal(service.defaultTenant.retainedCount(), 1)
    await service.retain([retainedWrite('a', 4, 'older')])
    assert.deepEqual(texts(await read(service, '#')), ['b=y'], 'the tombstone still guards the position')
    await service.retain([retainedWrite('b', 7, '')])
    await collectAt(node, NOW_MS + 61 * MINUTE_MS)
    await collectAt(node, NOW_MS + 62 * MINUTE_MS)
    assert.equal(service.defaultTenant.retainedCount(), 0)
    // The applied index, the session index's summary and header, the count and the bytes are all that is left of the group.
    assert.equal(kv.size, empty + 5)
    await service.stop()
  })

  it('keeps messages that were rewritten meanwhile', async () => {
    const node = await createMetaNode()
    const { service } = node
    await service.start()
    await service.retain([retainedWrite('a', 5, 'x', NOW_MS + 1), retainedWrite('b', 6, '')])
    await service.retain([retainedWrite('a', 7, 'new'), retainedWrite('b', 8, 'new', NOW_MS + 90 * MINUTE_MS)])
    await collectAt(node, NOW_MS + 61 * MINUTE_MS)
    assert.deepEqual(texts(await read(service, '#')), ['a=new', 'b=new'])
    await service.stop()
  })

  it('processes more than one page of due entries', async () => {
    const node = await createMetaNode({ dataGroups: 2 })
    await node.service.start()
    await node.service.retain(Array.from({ length: 3000 }, (_, at) => retainedWrite(`t/${at}`, at, 'x', NOW_MS + 1)))
    await collectAt(node, NOW_MS + 1)
    assert.equal(node.service.defaultTenant.retainedCount(), 0)
    await node.service.stop()
  })
})

describe('the count of retained messages', () => {
  it('has what another node has stored as soon as it is applied here, and after a snapshot', async () => {
    const { service, another, dataSignals, kv, data } = await createMetaNode()
    const follower = another(() => false)
    await follower.start()
    await service.retain([retainedWrite('a', 1, 'x'), retainedWrite('b', 2, 'x')])
    assert.equal(follower.defaultTenant.retainedCount(), 2)
    await service.retain([retainedWrite('a', 3, '')])
    assert.equal(follower.defaultTenant.retainedCount(), 1)

    dataSignals[0]?.beginReplacement()
    await kv.write([{ key: new GroupKeys(must(data[0], 'there is one').id).retainedCount, value: encodeCount(7) }], { sync: false })
    dataSignals[0]?.endReplacement()
    await new Promise(setImmediate)
    assert.equal(follower.defaultTenant.retainedCount(), 7)
    await follower.stop()
  })

  it('survives a restart', async () => {
    const first = await createMetaNode({ dataGroups: 2 })
    await first.service.retain(Array.from({ length: 20 }, (_, at) => retainedWrite(`t/${at}`, at, 'x')))
    const second = await createMetaNode({ kv: first.kv.fork(), dataGroups: 2 })
    await second.service.start()
    assert.equal(second.service.defaultTenant.retainedCount(), 20)
    await second.service.stop()
  })
})

describe('filters without a wildcard', () => {
  const TOPICS = Array.from({ length: 1000 }, (_, at) => `t/${at}`)

  /** Counts what the node asks of its leader and reads from its store. */
  async function countingNode() {
    const node = await createMetaNode()
    const group = must(node.data[0], 'there is a data group')
    const counted = { questions: 0, readBytes: [] as number[] }
    const [readIndex, getMany] = [group.readIndex.bind(group), node.kv.getMany.bind(node.kv)]
    const count = (): void => {
      group.readIndex = () => {
        counted.questions++
        return readIndex()
      }
      node.kv.getMany = async (keys) => {
        const found = await getMany(keys)
        counted.readBytes.push(found.reduce((sum, value) => sum + (value?.length ?? 0), 0))
        return found
      }
    }
    return { ...node, counted, count }
  }

  it('share one leader request and their reads across concurrent clients, and find no removed or expired messages', async () => {
    const { service, counted, count } = await countingNode()
    await service.retain(TOPICS.map((topic, at) => retainedWrite(topic, at, topic, at === 1 ? NOW_MS : 0)))
    await service.retain([retainedWrite('t/2', TOPICS.length, '')])
    count()
    const found = await Promise.all([...TOPICS, 'never'].map((topic) => read(service, topic)))
    assert.deepEqual(found.map(texts), [...TOPICS.map((topic, at) => (at === 1 || at === 2 ? [] : [`${topic}=${topic}`])), []])
    assert.equal(counted.questions, 1)
    assert.ok(counted.readBytes.length < 20, `${counted.readBytes.length} reads`)
  })

  it('have few large messages in memory at a time', async () => {
    const { service, counted, count } = await countingNode()
    const topics = TOPICS.slice(0, 40)
    await service.retain(topics.map((topic, at) => retainedWrite(topic, at, 'x'.repeat(100_000))))
    count()
    const found = await Promise.all(topics.map((topic) => read(service, topic)))
    assert.deepEqual(
      found.map(([value]) => value?.topic),
      topics,
    )
    assert.ok(Math.max(...counted.readBytes) < 400_000)
  })

  it('of one topic share one read of its message', async () => {
    const { service, counted, count } = await countingNode()
    await service.retain([retainedWrite('image', 1, 'x'.repeat(300_000))])
    count()
    const found = await Promise.all(Array.from({ length: 5 }, () => read(service, 'image')))
    assert.deepEqual(
      found.map(([value]) => value?.payload.length),
      Array(5).fill(300_000),
    )
    assert.equal(counted.readBytes.filter((bytes) => bytes >= 300_000).length, 1)
  })

  it('all fail with a read that fails, and later ones are answered', async () => {
    const { service, kv } = await createMetaNode()
    await service.retain([retainedWrite('a', 1, 'one')])
    const { getMany } = kv
    kv.getMany = () => Promise.reject(new Error('the disk has failed'))
    await Promise.all(['a', 'b'].map((topic) => assert.rejects(read(service, topic), /the disk has failed/)))
    kv.getMany = getMany
    assert.deepEqual(texts(await read(service, 'a')), ['a=one'])
  })
})
