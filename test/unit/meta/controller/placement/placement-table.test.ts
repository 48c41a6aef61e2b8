// SPDX-License-Identifier: Apache-2.0
// The placement table with its planner, routes and leaders' policy, on tables in memory.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { CataloguedLog, CatalogueListener } from '#contract/client/cluster/log-catalogue'
import type { ChangedFactor } from '#contract/client/cluster/placement-admin'
import { AssignedMembership, NodeProfiles, PlacedRoutes, PlacementPlanner, PlacementTable } from '#meta'
import type { RaftGroup } from '#raft'
import { SILENT } from '../../../../../roles/wiring/silent-logger.ts'
import { HandClock } from '../../../hand-clock.ts'

const DATA = 512
/** The rotation over four nodes puts this log on nodes 2, 3 and 4. */
const LOG = 4101
const FOUNDERS = { replicas: 3, voters: [1, 2, 3], learners: [] }

class MemoryTable {
  readonly entries = new Map<string, unknown>()
  readonly isComplete = true
  readonly #listeners: ((names: readonly string[]) => void)[] = []

  async watch(listener: (names: readonly string[]) => void): Promise<void> {
    this.#listeners.push(listener)
    listener([...this.entries.keys()])
  }

  async commit(changes: ReadonlyMap<string, unknown>): Promise<boolean> {
    for (const [name, entry] of changes)
      if (entry === undefined) this.entries.delete(name)
      else this.entries.set(name, entry)
    for (const listener of this.#listeners) listener([...changes.keys()])
    return true
  }

  async upToDate(): Promise<void> {}
}

const logOf = (id: number, replication: NonNullable<CataloguedLog['replication']>): CataloguedLog => ({
  id,
  storage: 'segment',
  topic: `t${id}`,
  createdAtMs: 0,
  replication,
})

/** Node 1, which leads the root group. */
async function started({ voters = [1, 2, 3, 4], clusterId = 'one', placement = new MemoryTable() } = {}) {
  const stored = { placement, nodeDuties: new MemoryTable(), drainedNodes: new MemoryTable() }
  for (const node of voters) stored.nodeDuties.entries.set(String(node), { roles: ['meta', 'engine'] })
  const open = (name: string): never => stored[name as keyof typeof stored] as never
  const tables = {
    table: open,
    serialTable: open,
    versionedTable: open,
    readEntry: async () => undefined,
    written: () => ({}),
    reached: async () => {},
  }
  const ports = { clock: new HandClock(), logger: SILENT }
  const conf = { voters, learners: [], outgoing: [], learnersNext: [] }
  const nodes = new NodeProfiles(ports, tables, {} as never, { conf: () => conf } as never)
  const listeners: CatalogueListener[] = []
  const watch = async (listener: CatalogueListener) => {
    listeners.push(listener)
    return { logs: [logOf(LOG, FOUNDERS)], nextId: LOG + 1 }
  }
  const initial = [{ id: DATA, kind: 'meta', pool: 'meta' }] as const
  const table = new PlacementTable(
    tables,
    { watch, upToDate: async () => {} },
    { initial, firstLogGroup: 0, poolOf: () => 'logs', clusterId: () => clusterId },
  )
  const routes = new PlacedRoutes(1, () => FOUNDERS)
  const replica = { lastIndex: 1 }
  await routes.follow(table, nodes, ports.clock, () => String(replica.lastIndex)).start()
  const settings = { replicas: 3, copies: undefined as 1 | undefined, mayShrink: true, factor: undefined as ChangedFactor | undefined }
  let isElected = false
  const planner = new PlacementPlanner(ports, table, nodes, {
    self: 1,
    leads: () => isElected,
    disks: { usage: { disks: new Map(), sizes: new Map() }, refresh: async () => false },
  })
  await planner.start()
  isElected = true
  const plan = async (): Promise<void> => {
    ports.clock.pass(500)
    await setImmediate()
  }
  const policy = new AssignedMembership(
    table,
    nodes,
    { of: () => 'full', set: async () => {} },
    {
      votesMax: () => settings.replicas,
      mayShrink: () => settings.mayShrink,
      changedFactorOf: () => settings.factor,
      copiesOf: () => settings.copies,
      mayDropCopies: () => settings.mayShrink,
    },
  )
  /** The log's leader reports these voters. */
  const report = (current: readonly number[], readIndex = async () => {}): Promise<void> => {
    const status = () => ({ commit: 90, conf: { ...conf, voters: current } })
    return policy.report([{ id: LOG, isLeader: true, term: 5, readIndex, status } as unknown as RaftGroup])
  }
  const drain = (node: number): Promise<void> => {
    stored.drainedNodes.entries.set(String(node), { by: 'operator' })
    return plan()
  }
  return { replica, ...stored, catalogue: listeners[0] as CatalogueListener, settings, table, routes, planner, plan, report, drain }
}

test('an upgrade keeps each group where it is, and a surplus replica until it has left the group', async () => {
  const { routes, plan, report } = await started()
  assert.deepEqual([routes.isPlaced, routes.replicaOf(LOG)], [false, FOUNDERS])
  await plan()
  assert.deepEqual([routes.isPlaced, routes.hostsOf(DATA), routes.hostsOf(LOG)], [true, [1, 2, 3, 4], [2, 3, 4, 1]])
  await report([1, 2, 3])
  assert.deepEqual(routes.replicaOf(LOG), FOUNDERS)
  await report([2, 3, 4])
  assert.deepEqual(routes.replicaOf(LOG), FOUNDERS, 'the release is not confirmed yet')
  await plan()
  assert.deepEqual([routes.hostsOf(LOG), routes.replicaOf(LOG)], [[2, 3, 4], undefined])
})

test('a lagging node keeps a replica that was released and has been assigned again', async () => {
  const { routes, placement, plan, report, drain } = await started()
  const isHosted = new Set<boolean>()
  routes.watch(() => isHosted.add(routes.replicaOf(LOG) !== undefined))
  await plan()
  await report([2, 3, 4])
  // The node learns of its return only while it catches up.
  placement.upToDate = () => {
    placement.upToDate = async () => {}
    return drain(3)
  }
  for (let round = 0; round < 3; round++) await plan()
  assert.deepEqual([[...isHosted], routes.hostsOf(LOG)], [[true], [2, 4, 1, 3]])
})

test('a confirmed release lapses if the replica receives entries before it is deleted', async () => {
  const { routes, replica, plan, report } = await started()
  routes.watch(() => routes.replicaOf(LOG))
  await plan()
  await report([2, 3, 4])
  await plan()
  assert.equal(routes.replicaOf(LOG), undefined)

  replica.lastIndex++

  assert.deepEqual(routes.replicaOf(LOG), FOUNDERS)
  await plan()
  assert.equal(routes.replicaOf(LOG), undefined)
})

test('a founder that returns to a log begins empty, after the point of its release', async () => {
  const { routes, plan, report, drain } = await started()
  await plan()
  await report([2, 3, 4])
  await drain(3)
  assert.deepEqual(routes.replicaOf(LOG), { voters: [], learners: [], votesFrom: 90, term: 5 })
})

test('a node that is assigned again during its release keeps its replica', async () => {
  const { routes, plan, report, drain } = await started()
  await plan()
  await report([2, 3, 4], () => drain(3))
  assert.deepEqual([routes.hostsOf(LOG), routes.replicaOf(LOG)], [[2, 4, 1, 3], FOUNDERS])
})

test('a node that is recovered as a new cluster ignores and replaces the assignments that it inherits', async () => {
  const old = await started()
  await old.plan()
  await old.report([2, 3, 4])
  const { routes, plan } = await started({ voters: [1], clusterId: 'other', placement: old.placement })
  const answers = new Set([routes.replicaOf(LOG)])
  routes.watch(() => answers.add(routes.replicaOf(LOG)))
  await plan()
  assert.deepEqual([[...answers], routes.isPlaced, routes.hostsOf(LOG)], [[FOUNDERS], true, [1]])
})

test('replica counts follow the settings, and meta.replicas applies once every voter has it', async () => {
  const { table, settings, nodeDuties, plan, report } = await started()
  for (const node of [1, 2, 3, 4]) {
    nodeDuties.entries.set(String(node), { roles: ['meta', 'engine'], metaReplicas: 3 })
    await plan()
    assert.equal(table.assignmentOf(DATA)?.voters.length, node === 4 ? 3 : 4)
  }
  settings.replicas = 5
  await report([2, 3, 4])
  await plan()
  assert.deepEqual(table.assignmentOf(LOG)?.voters, [2, 3, 4, 1])
})

test('a lower replica count waits until the settings of the leader are those of the cluster', async () => {
  const { table, settings, plan, report } = await started()
  await plan()
  Object.assign(settings, { replicas: 1, mayShrink: false })
  await report([2, 3, 4])
  assert.deepEqual(table.assignmentOf(LOG)?.voters, [2, 3, 4])
  settings.mayShrink = true
  await report([2, 3, 4])
  assert.equal(table.assignmentOf(LOG)?.voters.length, 1)
})

test('new logs are spread evenly and need no rows, and a deleted log loses its row', async () => {
  const { planner, placement, catalogue, plan } = await started({ voters: [1, 2, 3, 4, 5, 6] })
  await plan()
  const place = () => planner.place({ replicas: 3, leader: undefined, isReachable: () => true })
  catalogue.removed(LOG)
  catalogue.added(Array.from({ length: 600 }, (_, at) => logOf(LOG + 1 + at, place())))
  await plan()
  assert.deepEqual([...placement.entries.keys()], ['.state', String(DATA)])
  assert.deepEqual(planner.place({ replicas: 3, leader: 5, isReachable: (node) => node > 3 }).voters.toSorted(), [4, 5, 6])
})

test('copies are dropped only by the settings of the cluster, stay listed until released, and are added at once', async () => {
  const { table, settings, plan, report } = await started()
  const hosts = () => [table.assignmentOf(LOG)?.voters, table.assignmentOf(LOG)?.learners, table.assignmentOf(LOG)?.leaving]
  await plan()
  settings.replicas = 1
  await report([2, 3, 4])
  await report([2, 3, 4])
  Object.assign(settings, { copies: 1, mayShrink: false })
  await report([2, 3, 4])
  assert.deepEqual(hosts(), [[2], [3, 4], []])
  settings.mayShrink = true
  await report([2, 3, 4])
  await plan()
  assert.deepEqual(hosts(), [[2], [], [3, 4]])
  Object.assign(settings, { copies: undefined, mayShrink: false })
  await report([2, 3, 4])
  await plan()
  assert.deepEqual(hosts(), [[2], [3, 4], []])
})

test('a changed replication factor is not undone by a leader that knows an older one, or none', async () => {
  const { table, settings, plan, report } = await started({ voters: [1, 2, 3, 4, 5] })
  const votersWith = async (factor: ChangedFactor | undefined) => {
    settings.factor = factor
    await report([2, 3, 4])
    await plan()
    return table.assignmentOf(LOG)?.voters.length
  }
  await plan()
  assert.equal(await votersWith({ replicas: 5, revision: 2 }), 5)
  assert.equal(await votersWith({ replicas: 1, revision: 1 }), 5)
  assert.equal(await votersWith(undefined), 5)
  assert.equal(await votersWith({ replicas: 1, revision: 3 }), 1)
})
