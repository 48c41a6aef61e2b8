// SPDX-License-Identifier: Apache-2.0
// Routes from a catalogue and rows that a test sets.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEW_INSTALLATION } from '#base/compatibility/compatibility'
import type { LogId, StorageType } from '#contract/client/engine-client'
import { firstModulusOf, unreadAncestor } from '#contract/client/stripe-lineage'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { nameOfStripe } from '../../../../src/engine/catalogue/dynamic-stripe.ts'
import { LogTable } from '../../../../src/engine/catalogue/log-table.ts'
import type { Handover } from '../../../../src/engine/catalogue/split-rows.ts'
import { topicHash } from '../../../../src/engine/log/topic/topic-hash.ts'

const TOPICS = Array.from({ length: 400 }, (_, at) => `plant/${at}`)
const POSITION = 100

class Cluster {
  readonly table: LogTable
  readonly #handovers = new Map<string, Handover>()
  readonly #markers = new Map<number, LogId>()
  #nextId: LogId

  constructor(stripes: number) {
    this.table = new LogTable(stripes, () => undefined, { compatibility: NEW_INSTALLATION, isCluster: true })
    this.#nextId = this.table.firstDynamicId
    this.table.routes.connect(
      { handoverOf: (parent, index) => this.#handovers.get(`${parent}/${index}`), markerOf: (index) => this.#markers.get(index) },
      { beforeChange: () => {}, onRouted: () => {}, afterChange: () => {} },
    )
  }

  readonly obtain = (storage: StorageType, name: string): LogId =>
    this.table.idOf(storage, name) ?? this.table.add({ id: this.#nextId++, storage, topic: name, createdAtMs: 0 }).id

  logOf(topic: string, set?: string): LogId {
    return this.table.routes.logOf('rocksdb', set, topic, this.obtain)
  }

  indexOf(topic: string, set?: string): number {
    const log = this.logOf(topic, set)
    return this.table.describe(log)?.index ?? log
  }

  begin(): LogId {
    return this.obtain('rocksdb', nameOfStripe(undefined, this.table.routes.count))
  }

  split(): void {
    const { routes } = this.table
    const index = routes.count
    const marker = this.begin()
    for (const { id, storage, set } of routes.parentsOf(index)) {
      this.obtain(storage, nameOfStripe(set, index))
      this.#handovers.set(`${id}/${index}`, { position: POSITION, offsetBase: POSITION })
    }
    this.#markers.set(index, marker)
    routes.refresh()
  }
}

test('each split moves topics only to the new stripe, in sets that were used before, during and after it', () => {
  for (const initial of [1, 3, 4]) {
    const cluster = new Cluster(initial)
    let before = TOPICS.map((topic) => cluster.indexOf(topic, '1'))
    for (let added = initial; added < 4 * initial + 1; added++) {
      cluster.begin()
      assert.deepEqual(
        TOPICS.map((topic) => cluster.indexOf(topic, '1')),
        before,
      )
      for (const topic of TOPICS) cluster.logOf(topic, `3@during${added}`)
      cluster.split()

      const expected = before.map((index, at) =>
        topicHash(TOPICS[at] as string) % firstModulusOf(added, initial) === added ? added : index,
      )
      for (const set of [undefined, '1', `3@during${added}`, `3@after${added}`])
        assert.deepEqual(
          TOPICS.map((topic) => cluster.indexOf(topic, set)),
          expected,
        )
      assert.deepEqual(
        TOPICS.map((topic) => cluster.table.routes.indexOf(topic)),
        expected,
      )
      before = expected
    }
  }
})

test('an exact filter matches every log that the topic has had', () => {
  const cluster = new Cluster(2)
  const logs = TOPICS.map((topic) => new Set([cluster.logOf(topic)]))
  while (cluster.table.routes.count < 11) {
    cluster.split()
    for (const [at, topic] of TOPICS.entries()) logs[at]?.add(cluster.logOf(topic))
  }
  for (const [at, topic] of TOPICS.entries())
    assert.deepEqual(cluster.table.stripeIdsOf(DEFAULT_TENANT, 'rocksdb', topic), [...(logs[at] ?? [])])
})

test('a reader waits for every ancestor, and without limit while the position is unknown', () => {
  const cluster = new Cluster(1)
  const { routes } = cluster.table
  const lineage = { originOf: (log: LogId) => routes.origins.get(log) }
  const child = cluster.begin()
  assert.equal(unreadAncestor(lineage, child, { filters: () => [], position: () => Number.MAX_SAFE_INTEGER })?.ancestor, 0)
  cluster.split()
  cluster.split()
  const grandchild = cluster.begin()
  cluster.split()

  const unreadAt = (positions: Record<LogId, number>) =>
    unreadAncestor(lineage, grandchild, { filters: () => [], position: (log) => positions[log] ?? 0 })?.ancestor
  assert.deepEqual([unreadAt({}), unreadAt({ [child]: POSITION }), unreadAt({ [child]: POSITION, 0: POSITION })], [child, 0, undefined])
})

test('routes survive the loss of a parent or a child', () => {
  const cluster = new Cluster(1)
  cluster.logOf('any', '1x1')
  cluster.split()
  const indexes = (): readonly number[] => TOPICS.map((topic) => cluster.indexOf(topic, '1x1'))
  const before = indexes()
  for (const name of ['#1x1/1', '#3/1', '#1x1/0']) {
    cluster.table.remove(cluster.obtain('rocksdb', name))
    assert.deepEqual(indexes(), before)
  }
  assert.equal(cluster.table.routes.origins.has(cluster.obtain('rocksdb', '#1x1/1')), false)
})

test('the topics of an ordering key share one stripe through splits, where an exact filter finds them', () => {
  for (const [root, set] of [
    ['line', '3o2.4'],
    ['spBv1.0', undefined],
  ]) {
    const cluster = new Cluster(1)
    const keys = Array.from({ length: 100 }, (_, at) => [`${root}/g/NDATA/n${at}`, `${root}/g/DDATA/n${at}/pump`] as const)
    for (let count = 1; count < 8; count++, cluster.split()) {
      assert.equal(new Set(keys.map(([topic]) => cluster.logOf(topic, set))).size, count)
      for (const [node, device] of keys) {
        assert.equal(cluster.logOf(device, set), cluster.logOf(node, set))
        assert.ok(cluster.table.matchingIds(DEFAULT_TENANT, device).includes(cluster.logOf(node, set)))
      }
    }
  }
})

test('a standalone node has one memory log, also if it hashes by name', () => {
  const { routes } = new LogTable(4, () => undefined, { compatibility: { topicHashing: 'name' }, isCluster: false })
  assert.deepEqual(new Set(TOPICS.map((topic) => routes.memoryLogOf(topic, false))), new Set([4]))
})

test('a cluster that hashes by name keeps the stripes and memory logs of its topics', () => {
  const { routes } = new LogTable(4, () => undefined, { compatibility: { topicHashing: 'name' }, isCluster: true })
  for (const topic of TOPICS.map((name) => `spBv1.0/${name}`)) {
    const index = topicHash(topic) % 4
    assert.equal(
      routes.logOf('rocksdb', undefined, topic, () => assert.fail()),
      index,
    )
    assert.deepEqual([routes.memoryLogOf(topic, false), routes.memoryLogOf(topic, true)], [4 + index, 4])
    assert.deepEqual(new Set(routes.logsOf('memory', undefined, topic)), new Set([4, 4 + index]))
  }
})
