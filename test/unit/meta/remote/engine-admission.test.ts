// SPDX-License-Identifier: Apache-2.0
// Admission of engines against a model of the cluster in which the reply to any write can be lost.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { brokerIdAfter, isBrokerNode } from '#base/node-kind'
import type { KvItem } from '#contract/client/kv-client'
import { type AdmissionAccess, admitEngine, type JoiningEngine } from '../../../../src/meta/remote/engine-admission.ts'

class ModelCluster implements AdmissionAccess {
  readonly ids = new Map<string, KvItem>()
  readonly addresses = new Map([[1, 'meta:1228']])
  /** The learners, by group. */
  readonly learners: number[][] = [[], [], []]
  writesUntilCrash = Number.POSITIVE_INFINITY

  readonly kv: AdmissionAccess['kv'] = {
    get: async (key) => ({ revision: 1, item: this.ids.get(key.toString()) }),
    compareAndSet: async (key, _, value) => {
      const item = this.ids.get(key.toString())
      if (item !== undefined) return { kind: 'conflict', revision: 1, item }
      this.#write(() => this.ids.set(key.toString(), { key, value } as KvItem))
      return { kind: 'done', revision: 1 }
    },
  }

  readonly member: AdmissionAccess['member'] = {
    members: async () => ({
      clusterVersion: VERSION_FLOOR,
      members: [...this.addresses].map(([node, address]) => ({ node, address, programVersion: node === 1 ? VERSION_FLOOR : 0 })),
    }),
    standing: async (node) => (this.learners.flat().includes(node) ? 'member' : 'stranger'),
    status: async () => {
      const led = { role: 'leader', term: 1, leader: 1, commit: 1, applied: 1, voters: [1], votesMax: 0, partial: [] } as const
      return this.learners.map((learners, group) => ({ ...led, group, learners }))
    },
    setAddress: async (node, address) => this.#write(() => this.addresses.set(node, address)),
  }

  readonly leader: AdmissionAccess['leader'] = () => ({
    changeMembers: async (group, _, nodes) => this.#write(() => this.learners[group]?.push(...nodes)),
  })

  readonly isRunning = async (): Promise<boolean> => false

  #write(change: () => unknown): void {
    change()
    if (--this.writesUntilCrash === 0) throw new Error('crashed')
  }
}

const engine = (key: string, node?: number): JoiningEngine => ({ key, node, address: `${key}:1228` })

test('an engine that crashes after any write finishes joining under the same id', async () => {
  for (let writes = 1; writes <= 3; writes++) {
    const cluster = new ModelCluster()
    cluster.writesUntilCrash = writes
    await assert.rejects(admitEngine(cluster, engine('a')), /crashed/)
    assert.equal(await admitEngine(cluster, engine('b')), 1_000_002)
    assert.equal(await admitEngine(cluster, { ...engine('a'), address: 'moved:1228' }), 1_000_001)
    assert.equal(cluster.addresses.get(1_000_001), 'moved:1228')
    assert.deepEqual(
      cluster.learners.flat().toSorted((a, b) => a - b),
      [1_000_001, 1_000_002],
    )
  }
})

test('an engine joins only the root group, also after a crash', async () => {
  for (let writes = 1; writes <= 3; writes++) {
    const cluster = new ModelCluster()
    cluster.writesUntilCrash = writes
    await assert.rejects(admitEngine(cluster, engine('a')), /crashed/)
    await admitEngine(cluster, engine('a'))
    assert.deepEqual(cluster.learners, [[1_000_001], [], []])
  }
})

test('thirty engines that join at once get thirty ids', async () => {
  const cluster = new ModelCluster()
  const ids = await Promise.all(Array.from({ length: 30 }, (_, index) => admitEngine(cluster, engine(`e${index}`))))
  assert.deepEqual([new Set(ids).size, cluster.ids.size], [30, 30])
})

test('a restart neither undoes a removal in progress nor outlives a finished one', async () => {
  const cluster = new ModelCluster()
  const node = await admitEngine(cluster, engine('a'))
  cluster.learners.splice(0, 2, [], [node])
  await admitEngine(cluster, engine('a', node))
  assert.deepEqual(cluster.learners, [[], [node], []])
  cluster.learners.fill([])
  await assert.rejects(admitEngine(cluster, engine('a', node)), /was removed from the cluster/)
})

test('broker ids skip the range of engines', () => {
  const ids = [65_536, 999_998, 999_999, 1_100_000].map(brokerIdAfter)
  assert.deepEqual(ids, [65_537, 999_999, 1_100_000, 1_100_001])
  assert.ok(ids.every(isBrokerNode))
})
