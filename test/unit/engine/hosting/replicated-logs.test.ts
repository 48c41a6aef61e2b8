// SPDX-License-Identifier: Apache-2.0
// Dedicated logs in a cluster, where other nodes also change the log catalogue.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { INTERNAL_TOPIC_PREFIX } from '#base/topic-filter'
import type { CataloguedLog, CatalogueListener, LogCatalogue, LogDirectory, LogEntry } from '#contract/client/cluster/log-catalogue'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { ReplicaCounts } from '#engine'
import { StripeMachine } from '../../../../src/engine/log/stripe-machine.ts'
import { placementsOf, resolverOf } from '../../contract/topic/resolvers.ts'
import { survivorsOf } from '../../garbage.ts'
import { FIXED_INCARNATIONS } from '../cluster/fixed-writer.ts'
import { batchOf, EngineNode, RecordingSink, type SampleRecord, settled } from '../engine-node.ts'
import { partitionOf } from '../partition/partition-node.ts'
import { place } from '../place.ts'

/** The first dynamic log id on a node with one stripe of each type. */
const FIRST = 3

/** The catalogue of a cluster. */
class FakeDirectory implements LogDirectory {
  logs: CataloguedLog[] = []
  nextId = FIRST
  failure: PlatformError | undefined
  follower: CatalogueListener | undefined

  async addLog({ firstId: _, ...log }: LogEntry): Promise<void> {
    await settled()
    if (this.failure !== undefined) throw this.failure
    if (this.logs.some(({ storage, topic }) => storage === log.storage && topic === log.topic)) return
    const added = { ...log, id: this.nextId++ }
    this.logs.push(added)
    this.follower?.added([added])
  }

  async removeLog({ id }: CataloguedLog): Promise<void> {
    this.logs = this.logs.filter((log) => log.id !== id)
    this.follower?.removed(id)
  }

  async watch(follower: CatalogueListener): Promise<LogCatalogue> {
    this.follower = follower
    return { logs: [...this.logs], nextId: this.nextId }
  }

  async upToDate(): Promise<void> {}
}

const startNode = (
  directory: FakeDirectory,
  options: Partial<Parameters<typeof EngineNode.start>[0]> = {},
  replicas = new ReplicaCounts(resolverOf([], { replicas: 3 })),
): Promise<EngineNode> =>
  EngineNode.start({
    ...options,
    cluster: {
      node: 1,
      boot: 1,
      isMetaOnly: () => false,
      isShuttingDown: () => false,
      compatibility: { allows: () => true },
      isInZone: undefined,
      backfillRate: () => 32 * 1024 * 1024,
      incarnations: FIXED_INCARNATIONS,
      server: { register: () => undefined },
      client: {} as RpcClient,
      others: () => [],
      members: () => ({ voters: [1, 2, 3], learners: [4] }),
      isFull: () => false,
      diskPressureOf: () => undefined,
      placeLog: ({ replicas, copies, leader = 2 }) => {
        const nodes = [...new Set([leader, 1, 2, 3, 4])]
        return { replicas, ...(copies && { copies }), voters: nodes.slice(0, replicas), learners: nodes.slice(replicas) }
      },
      routes: {
        isPlaced: false,
        hasOneCopy: () => false,
        hostsOf: () => [],
        replicaOf: () => ({ voters: [1], learners: [] }),
        watch: () => undefined,
      },
      directory,
      replicas,
    },
  })

const sample = (payload: string, more: Partial<SampleRecord> = {}): SampleRecord => ({ topic: 'a', payload, ...more })

/** Completes a log's creation and the appends waiting for it. */
async function completeCreation({ clock }: EngineNode): Promise<void> {
  for (let turn = 0; turn < 4; turn++) await clock.pass(20)
}

test('a publisher gets a log id immediately, its batches wait for the log, and the id stays valid', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory)
  const sink = new RecordingSink()
  node.engine.defaultTenant.attach(sink)
  await node.engine.defaultTenant.register('#')
  const log = node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
  assert.deepEqual([log, node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')], [PROVISIONAL_LOGS, PROVISIONAL_LOGS])
  const waiting = ['1', '2'].map((payload) => node.append(log, batchOf([sample(payload, { publisher: 7, sequence: Number(payload) })])))
  await completeCreation(node)
  waiting.push(node.append(log, batchOf([sample('3')])))
  await node.group(FIRST).commit()
  assert.deepEqual(
    waiting.map(({ outcome }) => outcome),
    [0, 1, 2].map((basePosition) => ({ kind: 'appended', basePosition })),
  )
  assert.deepEqual(
    sink.seen.map(({ log: seen, position }) => [seen, position]),
    [0, 1, 2].map((position) => [FIRST, position]),
  )
  assert.deepEqual(
    [node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent'), node.engine.defaultTenant.describe(log)?.id],
    [FIRST, FIRST],
  )
  const released = node.engine.defaultTenant.release(7, 1, log)
  await completeCreation(node)
  await node.group(FIRST).commit()
  assert.equal(await released, true)
  assert.deepEqual(directory.logs[0]?.replication, { replicas: 3, voters: [2, 1, 3], learners: [4] })
})

test('batches use the log that another node created concurrently', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory)
  const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
  const answer = node.append(log, batchOf([sample('1')]))
  const replication = { replicas: 3, voters: [2, 3, 1], learners: [] }
  await directory.addLog({ firstId: FIRST, storage: 'segment', topic: 'a', createdAtMs: 1, replication })
  await completeCreation(node)
  await node.group(FIRST).commit()
  assert.deepEqual([answer.outcome, directory.logs.length], [{ kind: 'appended', basePosition: 0 }, 1])
})

test('while the metadata has no leader pending batches are rejected as busy, and the next batch tries again', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory)
  directory.failure = new PlatformError(ERROR_CODES.notLeader, 'meta has no leader')
  const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
  const refused = node.append(log, batchOf([sample('1')]))
  await completeCreation(node)
  assert.deepEqual(refused.outcome, { kind: 'rejected', reason: 'busy' })
  assert.deepEqual(node.engine.warnings(), [`log ${log} could not be created yet`])
  directory.failure = undefined
  const answer = node.append(log, batchOf([sample('2')]))
  await completeCreation(node)
  await node.group(FIRST).commit()
  assert.deepEqual([answer.outcome, node.engine.warnings()], [{ kind: 'appended', basePosition: 0 }, []])
})

test('R50: a log removed on any node is deleted here with its data, and its topic gets a new one', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory)
  const log = node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
  await completeCreation(node)
  await directory.removeLog(directory.logs[0] as CataloguedLog)
  const refused = node.append(log, batchOf([sample('1')]))
  await completeCreation(node)
  assert.deepEqual(
    [refused.outcome, node.logGroups.events],
    [{ kind: 'rejected', reason: 'removed' }, ['opened 0', 'opened 2', 'opened 3', 'removed 3']],
  )
  assert.equal(node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent'), PROVISIONAL_LOGS + 1)
  await completeCreation(node)
  assert.equal(await node.engine.defaultTenant.removeTopic('rocksdb', 'a'), true)
  assert.deepEqual([directory.logs, node.groups.has(FIRST + 1), node.crashes], [[], false, []])
})

test('R50: a node that was down deletes logs removed meanwhile, and keeps logs unknown to the catalogue', async () => {
  const directory = new FakeDirectory()
  directory.nextId = FIRST + 1
  const node = await startNode(directory, {
    disk: new Map<LogId, []>([
      [FIRST, []],
      [FIRST + 1, []],
    ]),
  })
  assert.deepEqual([...node.logGroups.disk.keys()], [FIRST + 1])
})

test('in-memory topics share logs, and so do topics beyond the log limit', async () => {
  const node = await startNode(new FakeDirectory(), { independentLogsMax: 1 })
  assert.equal(node.engine.defaultTenant.logOf('memory', 'a', 'independent'), node.engine.defaultTenant.logOf('memory', 'a'))
  node.engine.defaultTenant.logOf('rocksdb', 'a', 'independent')
  assert.equal(node.engine.defaultTenant.logOf('rocksdb', 'b', 'independent'), node.engine.defaultTenant.logOf('rocksdb', 'b'))
})

test('topics with a different replica count share separate stripes that all subscribers read, and their old messages do not move', async () => {
  const directory = new FakeDirectory()
  const replicas = new ReplicaCounts(resolverOf([], { replicas: 3 }))
  const node = await startNode(directory, { retention: { maxAgeMs: 0, maxBytes: 1000, intervalMs: 60_000 } }, replicas)
  const usual = node.engine.defaultTenant.logOf('segment', 'a')
  assert.equal(usual, 2)
  const old = node.append(usual, batchOf([sample('1')]))
  await completeCreation(node)
  await node.group(usual).commit()
  place(
    node.engine,
    placementsOf([
      { filter: 'a', replicas: 1 },
      { filter: 'c', replicas: 1 },
    ]),
  )
  const log = node.engine.defaultTenant.logOf('segment', 'a')
  assert.deepEqual(
    [log, node.engine.defaultTenant.logOf('segment', 'c'), node.engine.defaultTenant.logOf('segment', 'b')],
    [PROVISIONAL_LOGS, PROVISIONAL_LOGS, usual],
  )
  const answer = node.append(log, batchOf([sample('2')]))
  await completeCreation(node)
  await node.group(FIRST).commit()
  assert.deepEqual([old.outcome?.kind, answer.outcome], ['appended', { kind: 'appended', basePosition: 0 }])
  assert.deepEqual(directory.logs[0]?.replication, { replicas: 1, voters: [2], learners: [1, 3, 4] })
  assert.deepEqual(node.engine.defaultTenant.describe(FIRST), {
    id: FIRST,
    storage: 'segment',
    model: 'shared',
    set: '1',
    replicas: 1,
    index: 0,
  })
  const reports = node.engine.storage().filter(({ type }) => type === 'segment')
  assert.deepEqual(
    reports.map(({ log: id, model, topic, end, retention }) => [id, model, topic, end, retention.maxBytes]),
    [usual, FIRST].map((id) => [id, 'shared', undefined, 1, 1000]),
    'both are kept by the limits of their type',
  )
  for (const filter of ['a', '#']) {
    const concerned = (await node.engine.defaultTenant.register(filter)).map(({ log: id }) => id)
    assert.ok(concerned.includes(usual) && concerned.includes(FIRST), filter)
  }
  const removed = node.engine.defaultTenant.removeTopic('segment', 'a')
  for (const id of [usual, FIRST]) {
    await completeCreation(node)
    await node.group(id).commit()
  }
  assert.equal(await removed, true)
  const { batches } = await node.engine.defaultTenant.read({ log: usual, from: 0, filters: ['a'], bytesMax: 1000, recordsMax: 10 })
  assert.deepEqual(batches, [])
})

test('messages in memory belong to their node, whatever the number of replicas', async () => {
  const node = await startNode(new FakeDirectory())
  place(node.engine, placementsOf([], { replicas: 5 }))
  assert.equal(node.engine.defaultTenant.logOf('memory', 'a'), 1)
})

test('a partition is first led by its creator, has the requested replicas, and is removed from all nodes', async () => {
  const directory = new FakeDirectory()
  const { engine } = await startNode(directory, { independentLogsMax: 1 })
  const logs = [
    await engine.defaultTenant.partitions.create(partitionOf('orders', 0), undefined),
    await engine.defaultTenant.partitions.create(partitionOf('orders', 1), 1),
  ]
  assert.deepEqual(
    directory.logs.map(({ replication }) => replication?.voters),
    [[1, 2, 3], [1]],
  )
  assert.deepEqual(
    logs.map((log) => engine.placement.chosenReplicasOf(log)),
    [3, 1],
  )
  assert.equal(
    engine.defaultTenant.logOf('segment', 'orders', 'independent'),
    PROVISIONAL_LOGS,
    'partitions take none of the logs for single topics',
  )
  await engine.defaultTenant.partitions.remove(partitionOf('orders', 0))
  assert.deepEqual(
    [directory.logs.some(({ id }) => id === logs[0]), engine.defaultTenant.partitions.find(partitionOf('orders', 0))],
    [false, undefined],
  )
})

test('a node that cannot load the log catalogue reports that within seconds', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory)
  await node.engine.defaultTenant.partitions.catchUp([0])
  directory.upToDate = () => Promise.reject(new PlatformError(ERROR_CODES.notLeader, 'meta has no leader'))
  const refused = assert.rejects(node.engine.defaultTenant.partitions.catchUp([0]), { code: ERROR_CODES.notReady })
  for (let turn = 0; turn < 10; turn++) await node.clock.pass(500)
  await refused
})

test('a queue log gets the default replica count', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory, {}, new ReplicaCounts(resolverOf([{ filter: '#', replicas: 1 }], { replicas: 3 })))
  const [log] = await Promise.all([node.engine.queueLogs.place(1, DEFAULT_TENANT), completeCreation(node)])
  assert.deepEqual(
    directory.logs.map(({ id, replication }) => [id, replication?.replicas]),
    [[log, 3]],
  )
})

test('a removed log that this node led leaves neither its state nor its tail in memory', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory)
  const log = node.engine.defaultTenant.logOf('segment', 'a', 'independent')
  await completeCreation(node)
  node.append(log, batchOf([sample('1')]))
  await node.group(FIRST).commit()
  const watch = (): ReadonlyMap<string, WeakRef<object>> => {
    const machine = node.engine.machines().find(({ id }) => id === FIRST)?.machine
    assert.ok(machine instanceof StripeMachine)
    return new Map(Object.entries({ machine, tail: machine.tail }).map(([name, part]) => [name, new WeakRef<object>(part)]))
  }
  const watched = watch()

  await directory.removeLog(directory.logs[0] as CataloguedLog)
  await completeCreation(node)

  assert.deepEqual(await survivorsOf(watched), [])
})

test('one copy applies to stripes, dedicated logs and partitions with one replica, but never to queues or streams', async () => {
  const directory = new FakeDirectory()
  const node = await startNode(directory, {}, new ReplicaCounts(resolverOf([{ filter: 'kept', copies: 3 }], { replicas: 1, copies: 1 })))
  place(node.engine, placementsOf([{ filter: 'kept', copies: 3 }], { replicas: 1, copies: 1 }))
  node.engine.defaultTenant.logOf('segment', 'a')
  node.engine.defaultTenant.logOf('segment', 'kept')
  node.engine.defaultTenant.logOf('segment', 'own', 'independent')
  await completeCreation(node)
  await node.engine.defaultTenant.partitions.create(partitionOf('orders', 0), undefined)
  await node.engine.defaultTenant.partitions.create(partitionOf('orders', 1), 3)
  await node.engine.defaultTenant.partitions.create(partitionOf(`${INTERNAL_TOPIC_PREFIX}amqp-stream/s`, 0), 1)
  await Promise.all([node.engine.queueLogs.place(1, DEFAULT_TENANT), completeCreation(node)])
  assert.deepEqual(
    directory.logs.map(({ replication }) => `${replication?.replicas}/${replication?.copies ?? 3}`),
    ['1/1', '1/3', '1/1', '1/1', '3/3', '1/3', '1/3'],
  )
})
