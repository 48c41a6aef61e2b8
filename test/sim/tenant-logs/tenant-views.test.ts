// SPDX-License-Identifier: Apache-2.0
// Three tenants use identical names, ids and publishers in every kind of log.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import type { TopicRow } from '#base/config/topic-table'
import { ERROR_CODES } from '#base/error-code'
import type { QueueId, QueueOwner } from '#contract/client/queue-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { MessagingEngine } from '#engine'
import { resolverOf } from '../../unit/contract/topic/resolvers.ts'
import { recordsOf } from '../../unit/engine/engine-node.ts'
import { requestSplit, stripeCounts } from '../stripe-split/split-requests.ts'
import {
  append,
  enqueue,
  fetchShared,
  LAYOUTS,
  type Layout,
  PARTITION,
  produceShared,
  queued,
  stored,
  TenantCluster,
  write,
} from './tenant-cluster.ts'

const [ACME, GLOBEX] = [7, 8]
const TENANTS = [DEFAULT_TENANT, ACME, GLOBEX]
const PUBLISHER = 5
const TOPICS = ['t/0', 't/1', 't/2', 't/3']

async function produce(view: MessagingEngine, payload: string): Promise<QueueId> {
  for (const topic of TOPICS) await write(view, view.logOf('segment', topic), [{ topic, payload }])
  await write(view, view.logOf('rocksdb', 'table'), [{ topic: 'table', payload }])
  await write(view, view.logOf('segment', 'dedicated', 'independent'), [{ topic: 'dedicated', payload }])
  await write(view, await view.partitions.create(PARTITION, undefined), [{ topic: PARTITION.topic, payload }])
  await produceShared(view, payload)
  const queue = await view.queues.place(1)
  await view.queues.create(queue, { owner: 'test' })
  await enqueue(view, queue, payload)
  return queue
}

async function verify(view: MessagingEngine, queue: QueueId, payloads: readonly string[]): Promise<void> {
  for (const topic of [...TOPICS, 'table', 'dedicated', PARTITION.topic]) assert.deepEqual(await stored(view, topic), payloads, topic)
  assert.deepEqual(await fetchShared(view), payloads)
  assert.deepEqual(await queued(view, queue), payloads)
}

async function startFilled(layout: Layout, settings?: readonly string[]) {
  const cluster = await TenantCluster.start(layout, settings)
  const queues = new Map<TenantId, QueueId>()
  for (const tenant of TENANTS) queues.set(tenant, await cluster.as(tenant, cluster.client, (view) => produce(view, `first of ${tenant}`)))
  const queueOf = (tenant: TenantId): QueueId => must(queues.get(tenant), 'every tenant has a queue')
  const verifyAll = async (rounds: readonly string[], tenants = TENANTS): Promise<void> => {
    for (const node of new Set([cluster.host, cluster.client]))
      for (const tenant of tenants) {
        const payloads = rounds.map((round) => `${round} of ${tenant}`)
        await cluster.as(tenant, node, (view) => verify(view, queueOf(tenant), payloads))
      }
  }
  return { cluster, queueOf, verifyAll }
}

const ownerOf = (letters: string[]): QueueOwner => ({
  forward: async (_queue, offered) => {
    letters.push(...offered.map(({ payload }) => payload.toString()))
    return offered.map((letter) => ({ letter, lanes: [], isCopy: true }))
  },
  retry: async () => [],
  canRoute: async () => false,
  routesVersion: 0,
  archiveOf: () => undefined,
  onUnused: async () => {},
  describe: () => ({}),
})

for (const layout of Object.keys(LAYOUTS) as Layout[]) {
  it(`${layout}: tenants keep equal names apart through a power cut and a split`, async () => {
    const { cluster, verifyAll } = await startFilled(layout, ['engine.independent_logs_max=1'])
    await verifyAll(['first'])
    for (const tenant of TENANTS) {
      const models = await cluster.as(tenant, cluster.client, (view) => view.logs().filter(({ topic }) => topic === 'dedicated'))
      assert.equal(models.length, 1, 'the limit on dedicated logs is per tenant')
    }

    await cluster.restart()
    await verifyAll(['first'])
    await cluster.suspend(GLOBEX)
    await cluster.run.until('the stripes are split', () => {
      requestSplit(cluster.nodes, cluster.host, 2)
      return stripeCounts(cluster.nodes).every((count) => count === 2)
    })
    for (const tenant of TENANTS)
      await cluster.as(tenant, cluster.client, async (view) => {
        const payload = `second of ${tenant}`
        for (const topic of TOPICS) await write(view, view.logOf('segment', topic), [{ topic, payload }])
        const logs = new Set(TOPICS.map((topic) => view.logOf('segment', topic)))
        assert.equal([...logs].filter((log) => view.lineage.originOf(log) !== undefined).length, 1)
        for (const topic of TOPICS) assert.deepEqual(await stored(view, topic), [`first of ${tenant}`, payload])
      })
  })

  it(`${layout}: a view treats the logs of other tenants as unknown`, async () => {
    const { cluster, queueOf, verifyAll } = await startFilled(layout)
    const rangeQueue = (log: number) => ({ log, name: 'group' })
    for (const owner of TENANTS) {
      const logs = await cluster.as(owner, cluster.client, async (view) => {
        const log = view.logOf('segment', 'once')
        await write(view, log, [{ topic: 'once', qos: 2, publisher: PUBLISHER, sequence: 1 + owner }])
        assert.equal(await view.rangeQueues.create(rangeQueue(log), { filter: '#', start: 0, replaces: false }), 'done')
        return view.logs().flatMap(({ id, storage }) => (storage === 'memory' ? [] : id))
      })
      for (const other of TENANTS.filter((tenant) => tenant !== owner))
        await cluster.as(other, cluster.client, async (view) => {
          for (const log of logs) {
            assert.equal(view.describe(log), undefined)
            assert.deepEqual(view.extent(log), { first: 0, end: 0 })
            assert.deepEqual(view.partitions.offsetsOf(log), { first: 0, stableEnd: 0, end: 0 })
            assert.deepEqual((await view.read({ log, from: 0, filters: ['#'], bytesMax: 1000 })).batches, [])
            assert.deepEqual(await view.fetch(log, [0]), [])
            assert.deepEqual(await append(view, log, [{ topic: 't/0' }]), { kind: 'rejected', reason: 'removed' })
            assert.equal(await view.release(PUBLISHER, 1 + owner, log), false)
            assert.equal(await view.rangeQueues.progress(rangeQueue(log)), undefined)
            assert.equal(await view.rangeQueues.create(rangeQueue(log), { filter: '#', start: 0, replaces: true }), 'deleted')
          }
          assert.equal(await view.queues.purge(queueOf(owner)), 'deleted')
          assert.equal(await view.release(PUBLISHER, 1 + owner, undefined), false)
        })
    }
    for (const tenant of TENANTS) {
      const unreleased = await cluster.as(tenant, cluster.client, (view) => view.unreleased(PUBLISHER))
      assert.deepEqual(
        unreleased.map(({ sequence }) => sequence),
        [1 + tenant],
      )
      const led = []
      for (const node of cluster.serving()) led.push(...(await cluster.as(tenant, node, (view) => [...view.queues.led('test')])))
      assert.deepEqual(
        led.map(({ log }) => log),
        [queueOf(tenant).log],
      )
      await cluster.world.runFor(500)
      await cluster.as(tenant, cluster.host, async (view) => {
        const listed = [...(await view.topics.topicPage(undefined, 100, '#')).topics.map(({ log }) => log.id)]
        const own = view.logs().map(({ id }) => id)
        assert.equal(listed.length, TOPICS.length + 5)
        assert.deepEqual(
          [...listed, ...view.partitions.shared.localTopics().map(({ log }) => log)].filter((log) => !own.includes(log)),
          [],
        )
      })
    }
    await verifyAll(['first'])

    assert.equal(await cluster.as(ACME, cluster.client, (view) => view.topics.deleteTopic('dedicated')), true)
    await cluster.as(ACME, cluster.client, (view) => view.partitions.remove(PARTITION))
    assert.deepEqual(await cluster.as(ACME, cluster.client, (view) => stored(view, 'dedicated')), [])
    await verifyAll(['first'], [DEFAULT_TENANT, GLOBEX])
  })

  it(`${layout}: a QoS 2 message that is resent after the deletion of its independent topic is not stored again`, async () => {
    const cluster = await TenantCluster.start(layout)
    const publish = (view: MessagingEngine, payload: string, sequence: number) =>
      append(view, view.logOf('segment', 'once', 'independent'), [{ topic: 'once', payload, qos: 2, publisher: PUBLISHER, sequence }])
    const logsOfTopic = (view: MessagingEngine) => view.logs().filter(({ topic }) => topic === 'once')
    await cluster.as(ACME, cluster.client, async (view) => {
      await publish(view, 'first', 1)
      assert.equal(await view.topics.deleteTopic('once'), true)
      assert.deepEqual(await stored(view, 'once'), [])
      await publish(view, 'first', 1)
      await publish(view, 'second', 2)
    })
    await cluster.restart()
    await cluster.as(ACME, cluster.client, async (view) => {
      assert.deepEqual(await stored(view, 'once'), ['second'])
      for (const sequence of [1, 2]) assert.equal(await view.release(PUBLISHER, sequence, undefined), true)
      assert.equal(await view.topics.deleteTopic('once'), true)
      assert.deepEqual(logsOfTopic(view), [])
    })
  })

  it(`${layout}: subscribers get the stored and unstored messages of their tenant alone, until their view is closed`, async () => {
    const cluster = await TenantCluster.start(layout)
    const seen = new Map<TenantId, string[]>([
      [ACME, []],
      [GLOBEX, []],
    ])
    const subscribe = (tenant: TenantId, filter: string) =>
      cluster.as(tenant, cluster.client, (view) => {
        view.attach({
          onCommitted: (log, batch) =>
            void seen.get(tenant)?.push(...recordsOf([batch.seal()]).map(({ payload }) => `${payload} in ${view.describe(log)?.storage}`)),
        })
        return view.register(filter)
      })
    const publish = async (): Promise<void> => {
      for (const tenant of TENANTS)
        await cluster.as(tenant, cluster.host, async (view) => {
          await write(view, view.logOf('memory', 'a'), [{ topic: 'a', qos: 0, payload: `${tenant}` }])
          await write(view, view.logOf('segment', 'b'), [{ topic: 'b', payload: `${tenant}` }])
        })
      await cluster.world.runFor(1_000)
    }
    const isWanted = async (): Promise<readonly boolean[]> => {
      const answers = []
      for (const tenant of TENANTS) answers.push(await cluster.as(tenant, cluster.host, (view) => view.hasSubscribers('a')))
      return answers
    }
    await subscribe(ACME, '#')
    await subscribe(GLOBEX, 'b')
    await publish()
    assert.deepEqual([...seen.values()], [['7 in memory', '7 in segment'], ['8 in segment']])
    assert.deepEqual(await isWanted(), [false, true, false])

    await cluster.suspend(ACME)
    await publish()
    assert.deepEqual(await isWanted(), [false, false, false])
    await subscribe(ACME, 'a')
    await publish()
    assert.deepEqual(seen.get(ACME), ['7 in memory', '7 in segment', '7 in memory'])
  })

  it(`${layout}: a suspended tenant keeps its dead letters and records, and its leases end`, async () => {
    const cluster = await TenantCluster.start(layout, ['engine.retention.max_age=1m', 'engine.retention.check_interval=1s'])
    const letters = new Map(TENANTS.map((tenant) => [tenant, [] as string[]]))
    const setOwners = async (tenant: TenantId): Promise<void> => {
      for (const node of cluster.serving())
        await cluster.as(tenant, node, (view) => view.queues.setOwner('test', ownerOf(letters.get(tenant) ?? [])))
    }
    const setTopics = (tenant: TenantId, rows: readonly TopicRow[]) =>
      cluster.as(tenant, cluster.host, (view) => view.setTopics(resolverOf(rows, { maxAge: 60_000 })))
    const read = (tenant: TenantId) => cluster.as(tenant, cluster.host, (view) => stored(view, '#'))
    for (const tenant of TENANTS) {
      await setOwners(tenant)
      await cluster.as(tenant, cluster.client, async (view) => {
        for (const topic of ['short', 'long']) await write(view, view.logOf('segment', topic), [{ topic, payload: topic }])
      })
    }
    await setTopics(DEFAULT_TENANT, [{ filter: 'long', maxAge: 1_000 }])
    await setTopics(GLOBEX, [
      { filter: 'short', maxAge: 5_000 },
      { filter: 'long', unread: 'delete' },
    ])
    const leased = await cluster.as(ACME, cluster.client, async (view) => {
      const [expiring, plain] = [await view.queues.place(1), await view.queues.place(2)]
      await view.queues.create(expiring, { owner: 'test', messageTtlMs: 3_000, hasDeadLetters: true })
      await view.queues.create(plain, { owner: 'test' })
      await enqueue(view, expiring, 'expired')
      await enqueue(view, plain, 'leased')
      await view.queues.openHolder(() => assert.fail('a closed view calls nothing')).acquire(plain, 1)
      return plain
    })

    await cluster.suspend(ACME)
    await cluster.suspend(GLOBEX)
    await cluster.world.runFor(1_000)
    assert.deepEqual(await cluster.as(ACME, cluster.client, (view) => queued(view, leased)), ['leased'])
    await cluster.suspend(ACME)
    await cluster.world.runFor(10_000)
    assert.deepEqual([await read(DEFAULT_TENANT), await read(GLOBEX)], [['short'], ['long']])
    await cluster.world.runFor(55_000)
    assert.deepEqual([await read(ACME), await read(GLOBEX)], [['short', 'long'], []])
    assert.deepEqual([...letters.values()], [[], [], []])

    await setOwners(ACME)
    await setTopics(ACME, [])
    await cluster.as(ACME, cluster.host, (view) => view.setHoldSource(async () => {}))
    await cluster.world.runFor(10_000)
    assert.deepEqual([...letters.values()], [[], ['expired'], []])
    assert.deepEqual(await read(ACME), [])
  })

  it(`${layout}: an erasure that a power cut interrupts during a split is finished later, and spares the other tenants`, async () => {
    const { cluster, verifyAll } = await startFilled(layout)
    const logs = await cluster.as(ACME, cluster.client, async (view) => {
      for (let index = 1; index <= 32; index++) await view.partitions.create({ ...PARTITION, index }, undefined)
      return view.logs().map(({ id }) => id)
    })
    const filesOf = (): readonly string[] =>
      cluster.nodes.nodes().flatMap(({ paths }) => paths.filter((path) => logs.some((log) => path.includes(`logs/${log}/`))))
    assert.notDeepEqual(filesOf(), [])
    await cluster.suspend(ACME)

    requestSplit(cluster.nodes, cluster.host, 2)
    await cluster.on(cluster.client, (engine) => void engine.eraseTenant(ACME).catch(() => {}))
    await cluster.run.until('a log is gone', () => logs.slice(1).some((log) => !cluster.client.program?.engine.placement.describe(log)))
    await cluster.restart()
    const left: number[] = []
    while (left.at(-1) !== 0) left.push(await cluster.on(cluster.client, (engine) => engine.eraseTenant(ACME)))
    assert.ok(left.length <= 3)

    await cluster.run.until('the stripes are split', () => {
      requestSplit(cluster.nodes, cluster.host, 2)
      return stripeCounts(cluster.nodes).every((count) => count === 2)
    })
    await cluster.run.until('the files are deleted', () => filesOf().length === 0)
    assert.equal(await cluster.on(cluster.host, (engine) => engine.eraseTenant(ACME)), 0)
    assert.deepEqual(await cluster.on(cluster.host, (engine) => [...engine.tenantBytes().keys()]), [DEFAULT_TENANT, GLOBEX])
    await verifyAll(['first'], [DEFAULT_TENANT, GLOBEX])
  })
}

it("a failover abandons a tenant's pending appends", async () => {
  const cluster = await TenantCluster.start('three engines and a broker')
  const outcome = await cluster.on(cluster.client, async (engine) => {
    const view = engine.openTenant(ACME)
    await write(view, view.logOf('segment', 't'), [{ topic: 't', payload: 'first' }])
    const pending = append(view, view.logOf('segment', 't'), [{ topic: 't', payload: 'stale' }])
    engine.abandonAppends()
    return await pending
  })
  assert.notEqual(outcome.kind, 'appended')
})

it('a replica that has fallen behind does not report a topic as absent when it is deleted', async () => {
  const cluster = await TenantCluster.start('three engines and a broker')
  const { host, nodes, world } = cluster
  const others = nodes.nodes().filter((node) => node !== host)
  for (const { id } of others) {
    nodes.peers.cut(host.id, id)
    nodes.peers.cut(id, host.id)
  }
  await world.runFor(10_000)
  const writer = must(others[0], 'there are other engines')
  await cluster.as(DEFAULT_TENANT, writer, (view) => write(view, view.logOf('segment', 'a'), [{ topic: 'a', payload: 'kept' }]))
  const outcome = await cluster.as(DEFAULT_TENANT, host, (view) => view.topics.deleteTopic('a').catch(({ code }) => code))
  assert.equal(outcome, ERROR_CODES.notReady)
})
