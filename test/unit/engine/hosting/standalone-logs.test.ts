// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { loadConfig } from '#base/config/load'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId, StorageType } from '#contract/client/engine-client'
import type { ShareProgress } from '#contract/client/share-client'
import { WaitingAppends } from '../../../../src/engine/log/append/waiting-appends.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'
import { batchOf, EngineNode, RecordingSink, type SampleRecord, settled } from '../engine-node.ts'

const TYPES = ['rocksdb', 'memory', 'segment'] as const satisfies readonly StorageType[]
const STORED = ['rocksdb', 'segment'] as const satisfies readonly StorageType[]
/** The first dynamic log id on a node with one stripe of each type. */
const FIRST = 3

const busy = new PlatformError(ERROR_CODES.notLeader, 'meta has no leader')
const unknown = new PlatformError(ERROR_CODES.outcomeUnknown, 'nobody knows')

/** A node with a ready dedicated log for topic `a`. */
async function withLog(storage: StorageType): Promise<{ node: EngineNode; log: LogId }> {
  const node = await EngineNode.start()
  const log = node.engine.defaultTenant.logOf(storage, 'a', 'independent')
  await settled()
  return { node, log }
}

const sample = (topic: string, payload: string): SampleRecord => ({ topic, payload })

const payloads = async (node: EngineNode, log: LogId): Promise<readonly string[]> =>
  (await node.readAll(log, ['#'])).map(({ payload }) => payload)

describe('creation', () => {
  test('D2: a topic gets a dedicated log with an immediate, stable id, and its stripe is unchanged', async () => {
    const node = await EngineNode.start()
    const shared = node.engine.defaultTenant.logOf('rocksdb', 'a')
    const own = node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
    assert.deepEqual(
      [own, node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent'), node.engine.defaultTenant.logOf('rocksdb', 'a')],
      [FIRST, FIRST, shared],
    )
    assert.deepEqual(node.engine.defaultTenant.describe(own), { id: FIRST, storage: 'rocksdb', model: 'independent', topic: 'a' })
    assert.deepEqual(
      TYPES.map((storage) => node.engine.defaultTenant.logOf(storage, 'b', 'independent')),
      [FIRST + 1, FIRST + 2, FIRST + 3],
    )
    assert.deepEqual(
      node.engine.defaultTenant.logs().map(({ id }) => id),
      [0, 1, 2, 3, 4, 5, 6],
    )
  })

  for (const storage of TYPES)
    test(`appends to a new log wait in order until it is catalogued and has a leader (${storage})`, async () => {
      const node = await EngineNode.start()
      const commit = node.meta.catalogue.hold()
      const log = node.engine.defaultTenant.logOf(storage, 'a', 'independent')
      const first = node.append(log, batchOf([sample('a', '1')]))
      const second = node.append(log, batchOf([sample('a', '2')]))
      await settled()
      assert.deepEqual([node.logGroups.events, first.outcome], [[], undefined])
      commit()
      await settled()
      const third = node.append(log, batchOf([sample('a', '3')]))
      await node.group(log).commit()
      assert.deepEqual(
        [first, second, third].map(({ outcome }) => outcome),
        [0, 1, 2].map((basePosition) => ({ kind: 'appended', basePosition })),
      )
      assert.deepEqual(await payloads(node, log), ['1', '2', '3'])
    })

  test('a failed log creation rejects pending appends as busy, and the next append retries with the same id', async () => {
    const node = await EngineNode.start()
    for (const isDone of [false, true]) {
      node.meta.catalogue.failure = { error: isDone ? unknown : busy, isDone }
      const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
      const refused = node.append(log, batchOf([sample('a', '1')]))
      await settled()
      assert.deepEqual(refused.outcome, { kind: 'rejected', reason: 'busy' })
      assert.deepEqual(node.engine.warnings(), [`log ${log} could not be created yet`])
    }
    node.meta.catalogue.failure = undefined
    node.logGroups.failure = new PlatformError(ERROR_CODES.diskFull, 'no room for a directory')
    const alsoRefused = node.append(FIRST, batchOf([sample('a', '2')]))
    await settled()
    assert.deepEqual(alsoRefused.outcome, { kind: 'rejected', reason: 'busy' })
    node.logGroups.failure = undefined
    const answer = node.append(FIRST, batchOf([sample('a', '3')]))
    await settled()
    await node.group(FIRST).commit()
    assert.deepEqual(answer.outcome, { kind: 'appended', basePosition: 0 })
    assert.deepEqual(node.engine.warnings(), [])
    assert.deepEqual(new Set(node.meta.catalogue.calls), new Set([`create ${FIRST} segment a`]))
  })

  test('R50: a log whose id was skipped while its creation failed is abandoned, and its topic gets a new one', async () => {
    const node = await EngineNode.start()
    node.meta.catalogue.failure = { error: busy, isDone: false }
    const passed = node.engine.defaultTenant.logOf('memory', 'a', 'independent')
    await settled()
    node.meta.catalogue.failure = undefined
    const other = node.engine.defaultTenant.logOf('memory', 'b', 'independent')
    await settled()
    const refused = node.append(passed, batchOf([sample('a', '1')]))
    await settled()
    assert.deepEqual(refused.outcome, { kind: 'rejected', reason: 'removed' })
    assert.equal(node.engine.defaultTenant.describe(passed), undefined)
    const log = node.engine.defaultTenant.logOf('memory', 'a', 'independent')
    assert.equal(log, other + 1)
    await settled()
    await node.write(log, [sample('a', '1')])
    await node.write(other, [sample('b', '1')])
  })

  test('a burst to a topic without a log waits for the log, and is appended in order', async () => {
    const node = await EngineNode.start()
    node.meta.catalogue.hold()
    const log = node.engine.defaultTenant.logOf('memory', 'a', 'independent')
    const answers = Array.from({ length: 20 }, () => node.append(log, batchOf([sample('a', 'x'.repeat(300_000))])))
    await settled()
    assert.ok(answers.every(({ outcome }) => outcome === undefined))
  })

  test('M8: the queue of appends waiting for a log is bounded', () => {
    const waiting = new WaitingAppends(1_000_000)
    const added = Array.from({ length: 5 }, () => waiting.add(batchOf([sample('a', 'x'.repeat(300_000))]), () => undefined))
    assert.deepEqual(added, [true, true, true, false, false])
  })

  test('a topic beyond the log limit uses a shared log, which is counted and logged once', async () => {
    const node = await EngineNode.start({ independentLogsMax: 1 })
    const own = node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
    assert.equal(node.engine.defaultTenant.logOf('rocksdb', 'b', 'independent'), node.engine.defaultTenant.logOf('rocksdb', 'b'))
    assert.equal(node.engine.defaultTenant.logOf('segment', 'a', 'independent'), node.engine.defaultTenant.logOf('segment', 'a'))
    assert.equal(node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent'), own)
    assert.equal(node.counters.get('robustmq_engine_independent_logs_refused_total'), 2)
  })

  test('the log limit can be reloaded, and existing logs stay', async () => {
    const node = await EngineNode.start({ independentLogsMax: 2 })
    const reload = (max: number): void => {
      const loaded = loadConfig({ settings: [`engine.independent_logs_max=${max}`] })
      assert.ok(loaded.kind === 'loaded')
      node.engine.reload(loaded.config)
    }
    const own = ['a', 'b'].map((topic) => node.engine.defaultTenant.logOf('memory', topic, 'independent'))
    reload(0)
    assert.equal(node.engine.defaultTenant.logOf('memory', 'c', 'independent'), node.engine.defaultTenant.logOf('memory', 'c'))
    reload(3)
    assert.equal(node.engine.defaultTenant.logOf('memory', 'c', 'independent'), FIRST + 2)
    assert.deepEqual(
      ['a', 'b'].map((topic) => node.engine.defaultTenant.logOf('memory', topic, 'independent')),
      own,
    )
  })

  test('stopping completes the appends that wait for a log', async () => {
    const node = await EngineNode.start()
    const commit = node.meta.catalogue.hold()
    const log = node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
    const waiting = node.append(log, batchOf([sample('a', '1')]))
    const stopped = node.engine.stop()
    await settled()
    assert.deepEqual(waiting.outcome, { kind: 'rejected', reason: 'stopping' })
    commit()
    await stopped
    assert.deepEqual(node.logGroups.events, [])
  })
})

describe('readers and subscribers', () => {
  test('a subscriber registered before a log was created receives it from position 0', async () => {
    const node = await EngineNode.start()
    const sink = new RecordingSink()
    node.engine.defaultTenant.attach(sink)
    await node.engine.defaultTenant.register('a/#')
    const log = node.engine.defaultTenant.logOf('rocksdb', 'a/b', 'independent')
    assert.deepEqual(
      (await node.engine.defaultTenant.register('a/+')).filter(({ log: id }) => id === log),
      [{ log, position: 0 }],
    )
    await settled()
    await node.write(log, [sample('a/b', '1')])
    assert.deepEqual(sink.seen, [{ log, position: 0, topic: 'a/b' }])
  })

  test('a registration covers the stripes of a filter and the logs whose topic matches', async () => {
    const { node, log } = await withLog('segment')
    const other = node.engine.defaultTenant.logOf('rocksdb', 'b', 'independent')
    await settled()
    const concerned = async (filter: string): Promise<readonly LogId[]> =>
      (await node.engine.defaultTenant.register(filter)).map(({ log: id }) => id).sort()
    assert.deepEqual(await concerned('a'), [0, 1, 2, log])
    assert.deepEqual(await concerned('b'), [0, 1, 2, other])
    assert.deepEqual(await concerned('+'), [0, 1, 2, log, other])
    assert.deepEqual(await concerned('c/#'), [0, 1, 2])
  })

  test('D11: the consumer of a shared subscription follows new logs from their beginning, and forgets those that are removed', async () => {
    const node = await EngineNode.start()
    const offered: string[] = []
    const sink = {
      offer: (log: LogId, _batch: unknown, cursor: { readonly position: number }) => offered.push(`${log} ${cursor.position}`) > 0,
      creditBytes: () => 1000,
      missed: () => assert.fail('nothing is missed'),
      failed: (error: unknown) => assert.fail(String(error)),
    }
    const consumer = await node.engine.defaultTenant.openShare('a/+', sink, [])
    const log = node.engine.defaultTenant.logOf('rocksdb', 'a/b', 'independent')
    node.engine.defaultTenant.logOf('rocksdb', 'c', 'independent')
    await settled()
    await node.write(log, [sample('a/b', '1'), sample('a/b', '2')])
    assert.deepEqual(offered, [`${log} 0`, `${log} 1`])
    const own = (): readonly ShareProgress[] => consumer.progress().filter(({ log: id }) => id >= FIRST)
    assert.deepEqual(own(), [{ log, next: 2, open: [0, 1] }])
    assert.equal(await node.engine.defaultTenant.removeTopic('rocksdb', 'a/b'), true)
    assert.deepEqual(own(), [])
    consumer.finish(log, 0)
    consumer.requeue(log, [1])
  })

  test('Q20: a shared subscription is notified of the undelivered and requeued records of a removed log', async () => {
    const node = await EngineNode.start()
    const missed: string[] = []
    let capacity = 2
    const sink = {
      offer: () => capacity-- > 0,
      creditBytes: () => 1000,
      missed: (log: LogId, from: number, to: number) => void missed.push(`${log}: ${from} to ${to}`),
      failed: (error: unknown) => assert.fail(String(error)),
    }
    const consumer = await node.engine.defaultTenant.openShare('a', sink, [])
    const log = node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
    await settled()
    await node.write(log, [sample('a', '1'), sample('a', '2'), sample('a', '3'), sample('a', '4')])
    consumer.requeue(log, [1])
    await settled()
    assert.equal(await node.engine.defaultTenant.removeTopic('rocksdb', 'a'), true)
    assert.deepEqual(missed, [`${log}: 1 to 2`, `${log}: 2 to 4`])
  })

  test('a pending or removed log reads as empty, and readers of a removed one learn its end position', async () => {
    const { node, log } = await withLog('rocksdb')
    await node.write(log, [sample('a', '1'), sample('a', '2')])
    assert.equal(await node.engine.defaultTenant.removeTopic('rocksdb', 'a'), true)
    node.meta.catalogue.hold()
    const creating = node.engine.defaultTenant.logOf('rocksdb', 'b', 'independent')
    for (const [id, end] of [
      [log, 2],
      [creating, 0],
    ] as const) {
      const request = { log: id, from: 0, filters: ['#'], bytesMax: 10 }
      const nothing = { batches: [], next: end, atEnd: true, from: end }
      assert.deepEqual(await node.engine.defaultTenant.read(request), nothing)
      assert.deepEqual(
        await node.engine.defaultTenant.readKey({ log: id, from: 0, topic: 'a', key: Buffer.from('k'), bytesMax: 10 }),
        nothing,
      )
      assert.deepEqual(await node.engine.defaultTenant.fetch(id, [0]), [])
      assert.deepEqual(node.engine.defaultTenant.extent(id), { first: end, end })
      assert.equal(await node.engine.defaultTenant.positionAt(id, 0), 0)
      await node.engine.defaultTenant.retainedUpTo(id, 1)
      assert.equal(await node.engine.defaultTenant.release(1, 1, id), false)
    }
  })

  test('D14: sequences are tracked, reported and released in dedicated logs too', async () => {
    const { node, log } = await withLog('rocksdb')
    await node.write(log, [{ topic: 'a', publisher: 7, sequence: 11, qos: 2 }])
    await node.write(0, [{ topic: 'b', publisher: 7, sequence: 12, qos: 2 }])
    assert.deepEqual(await node.engine.defaultTenant.unreleased(7), [
      { sequence: 12, log: 0 },
      { sequence: 11, log },
    ])
    const released = node.engine.defaultTenant.release(7, 11, undefined)
    await settled()
    await node.group(log).commit()
    assert.equal(await released, true)
    const forgotten = node.engine.defaultTenant.forget([7])
    await settled()
    await node.group(0).commit()
    await forgotten
    assert.deepEqual(await node.engine.defaultTenant.unreleased(7), [])
  })
})

describe('start', () => {
  for (const storage of STORED)
    test(`catalogued logs are reopened with their records (${storage})`, async () => {
      const { node, log } = await withLog(storage)
      await node.write(log, [sample('a', '1'), sample('a', '2')])
      await node.flush()
      await node.write(log, [sample('a', '3')])
      const next = await node.restart()
      assert.equal(next.engine.defaultTenant.logOf(storage, 'a', 'independent'), log)
      assert.deepEqual(await payloads(next, log), ['1', '2', '3'])
      assert.equal(next.engine.defaultTenant.logOf(storage, 'b', 'independent'), log + 1)
    })

  test('R50: a creation interrupted before the catalogue write leaves nothing, and its id is reused', async () => {
    const node = await EngineNode.start()
    node.meta.catalogue.failure = { error: busy, isDone: false }
    const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
    await settled()
    node.meta.catalogue.failure = undefined
    const next = await node.restart()
    assert.equal(next.engine.defaultTenant.describe(log), undefined)
    assert.equal(next.engine.defaultTenant.logOf('segment', 'b', 'independent'), log)
  })

  test('a creation interrupted after the catalogue write is completed at the next start', async () => {
    const node = await EngineNode.start()
    node.logGroups.gate = new Promise(() => {})
    const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
    await settled()
    assert.deepEqual(node.logGroups.events, [])
    const next = await node.restart()
    assert.deepEqual(next.logGroups.events, [`opened ${log}`])
    await next.write(log, [sample('a', '1')])
    assert.deepEqual(await payloads(next, log), ['1'])
  })

  test("R50: an uncatalogued log's data is kept but not served, and its id is not reused", async () => {
    const { node, log } = await withLog('rocksdb')
    await node.write(log, [sample('a', '1')])
    await node.flush()
    node.meta.catalogue.logs = []
    node.meta.catalogue.nextId = 0
    const next = await node.restart()
    assert.equal(next.engine.defaultTenant.describe(log), undefined)
    assert.deepEqual(next.logGroups.events, [])
    assert.equal(next.engine.defaultTenant.logOf('rocksdb', 'b', 'independent'), log + 1)
    assert.ok(storedKeys(next, log) > 0)
  })
})

describe('removal', () => {
  for (const storage of TYPES)
    test(`removing a topic deletes its log entirely, and the topic starts over with a new log id (${storage})`, async () => {
      const { node, log } = await withLog(storage)
      await node.write(log, [sample('a', '1')])
      await node.flush()
      assert.equal(await node.engine.defaultTenant.removeTopic(storage, 'a'), true)
      const late = node.append(log, batchOf([sample('a', '2')]))
      await settled()
      assert.deepEqual(late.outcome, { kind: 'rejected', reason: 'removed' })
      assert.deepEqual(
        [node.engine.defaultTenant.describe(log), storedKeys(node, log), node.logGroups.disk.has(log)],
        [undefined, 0, false],
      )
      const again = node.engine.defaultTenant.logOf(storage, 'a', 'independent')
      assert.equal(again, log + 1)
      await settled()
      await node.write(again, [sample('a', '3')])
      assert.deepEqual(await payloads(node, again), ['3'])
    })

  test('R50: no data is deleted before the catalogue entry, and a failed removal leaves the log intact', async () => {
    const { node, log } = await withLog('rocksdb')
    await node.write(log, [sample('a', '1')])
    node.meta.catalogue.failure = { error: busy, isDone: false }
    await assert.rejects(node.engine.defaultTenant.removeTopic('rocksdb', 'a'), (error) => isPlatformError(error, ERROR_CODES.notReady))
    node.meta.catalogue.failure = undefined
    await node.write(log, [sample('a', '2')])
    assert.deepEqual(await payloads(node, log), ['1', '2'])
  })

  test('appends accepted before a removal complete and are delivered before the log leaves the catalogue', async () => {
    const { node, log } = await withLog('rocksdb')
    const sink = new RecordingSink()
    node.engine.defaultTenant.attach(sink)
    await node.engine.defaultTenant.register('a')
    const retain = node.meta.hold()
    const first = node.append(log, batchOf([{ topic: 'a', retain: true }]))
    const second = node.append(log, batchOf([sample('a', '2')]))
    const removed = node.engine.defaultTenant.removeTopic('rocksdb', 'a')
    await settled()
    await node.group(log).commit()
    assert.deepEqual([sink.seen.length, second.outcome?.kind, node.meta.catalogue.logs.length], [2, 'appended', 1])
    retain()
    assert.equal(await removed, true)
    assert.deepEqual([first.outcome?.kind, node.meta.catalogue.logs], ['appended', []])
  })

  test('L11: a removal with an unknown outcome is resolved by a lookup', async () => {
    const { node, log } = await withLog('rocksdb')
    node.meta.catalogue.failure = { error: unknown, isDone: true }
    assert.equal(await node.engine.defaultTenant.removeTopic('rocksdb', 'a'), true)
    assert.equal(node.engine.defaultTenant.describe(log), undefined)
  })

  test('R50: a log accepts no appends during its removal', async () => {
    const { node, log } = await withLog('rocksdb')
    const commit = node.meta.catalogue.hold()
    const removed = node.engine.defaultTenant.removeTopic('rocksdb', 'a')
    await settled()
    const meanwhile = node.append(log, batchOf([sample('a', '1')]))
    await settled()
    assert.deepEqual(meanwhile.outcome, { kind: 'rejected', reason: 'busy' })
    commit()
    assert.equal(await removed, true)
  })

  for (const storage of STORED)
    test(`a removal that was interrupted at any step is finished by the next start (${storage})`, async () => {
      const { node, log } = await withLog(storage)
      await node.write(log, [sample('a', '1')])
      await node.flush()
      const other = node.engine.defaultTenant.logOf(storage, 'b', 'independent')
      await settled()
      await node.write(other, [sample('b', '1')])
      node.logGroups.gate = new Promise(() => {})
      void node.engine.defaultTenant.removeTopic(storage, 'a')
      await settled()
      // Crash at three points: after the catalogue removal, after deleting the group, and after deleting all data.
      const entries = node.groups.get(log)?.entries ?? []
      node.logGroups.disk.set(log, entries)
      for (const left of [{ log: true }, { log: false }]) {
        if (!left.log) node.logGroups.disk.delete(log)
        const next = await node.restart()
        assert.deepEqual(next.logGroups.events, [`opened ${other}`, `removed ${log}`])
        assert.deepEqual(
          [next.engine.defaultTenant.describe(log), storedKeys(next, log), next.logGroups.disk.has(log)],
          [undefined, 0, false],
        )
        assert.deepEqual(await payloads(next, other), ['1'])
        const after = await next.restart()
        assert.deepEqual(after.logGroups.events, [`opened ${other}`])
      }
    })

  test('removal reports a topic without a dedicated log as unknown', async () => {
    const node = await EngineNode.start()
    assert.equal(await node.engine.defaultTenant.removeTopic('memory', 'a'), false)
  })
})

describe('retention', () => {
  const HOUR_MS = 3_600_000
  const limits = (topics: readonly { filter: string; maxAgeMs: number; maxBytes: number }[]) => ({
    retention: { maxAgeMs: 10 * HOUR_MS, maxBytes: 0, intervalMs: 60_000, topics },
  })

  for (const storage of STORED)
    test(`L28: a log uses its topic's limits, and the cluster defaults for unset ones (${storage})`, async () => {
      const node = await EngineNode.start(limits([{ filter: 'a', maxAgeMs: HOUR_MS, maxBytes: 0 }]))
      const short = node.engine.defaultTenant.logOf(storage, 'a', 'independent')
      const long = node.engine.defaultTenant.logOf(storage, 'b', 'independent')
      await settled()
      for (const [log, topic] of [
        [short, 'a'],
        [long, 'b'],
      ] as const) {
        await node.write(log, [sample(topic, 'old')])
        await node.flush()
      }
      await node.clock.pass(2 * HOUR_MS)
      await settled()
      assert.deepEqual([node.engine.defaultTenant.extent(short).first, node.engine.defaultTenant.extent(long).first], [1, 0])
      node.engine.defaultTenant.setTopics(resolverOf([{ filter: 'b', maxAge: HOUR_MS }], { maxAge: 10 * HOUR_MS }))
      await node.clock.pass(60_000)
      await settled()
      assert.equal(node.engine.defaultTenant.extent(long).first, 1)
    })

  test('max_bytes of a topic bounds the files of its log', async () => {
    const node = await EngineNode.start(limits([{ filter: 'a', maxAgeMs: 0, maxBytes: 3000 }]))
    const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
    await settled()
    for (let at = 0; at < 10; at++) {
      await node.write(log, [sample('a', 'x'.repeat(1000))])
      await node.flush()
      await node.clock.pass(200)
    }
    await node.clock.pass(60_000)
    await settled()
    const { first, end } = node.engine.defaultTenant.extent(log)
    assert.equal(end, 10)
    assert.ok(first >= 6, `first kept is ${first}`)
    const [report] = node.engine.storage().filter((one) => one.log === log)
    assert.deepEqual([report?.retention.maxBytes, report?.model, report?.topic], [3000, 'independent', 'a'])
  })
})

/** How many keys the store has of a log. */
const storedKeys = (node: EngineNode, log: LogId): number =>
  ['m', 'p', 'r', 's', 't'].reduce((sum, kind) => sum + node.kv.count(log, kind), 0)

for (const storage of STORED)
  test(`emptying the log of a deleted topic spares a retained value that meta lacks (${storage})`, async () => {
    const { node, log } = await withLog(storage)
    const engine = node.engine.defaultTenant
    // The sequence keeps the log itself from being deleted.
    await node.write(log, [{ topic: 'a', qos: 2, sequence: 1 }])
    node.meta.hold()
    node.append(log, batchOf([{ ...sample('a', 'retained'), retain: true }]))
    await node.group(log).commit()
    await node.flush()

    const removed = engine.removeTopic(storage, 'a')
    for (let round = 0; round < 5; round++) {
      await node.flush()
      for (const group of node.groups.values()) await group.commit()
    }
    await removed

    assert.deepEqual([engine.extent(log), node.crashes], [{ first: 1, end: 2 }, []])
  })
