// SPDX-License-Identifier: Apache-2.0
// Storage quotas and a full disk among several tenants.

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Config } from '#base/config/schema'
import type { StorageType } from '#contract/client/engine-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { TopicPolicy } from '#contract/topic/topic-policy'
import { TopicResolver } from '#contract/topic/topic-resolver'
import type { EngineService, TenantStorage } from '#engine'
import { resolverOf } from '../../unit/contract/topic/resolvers.ts'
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

const KIB = 1024
const [HOG, NEIGHBOUR] = [7, 8]
const TENANTS = [DEFAULT_TENANT, HOG, NEIGHBOUR]

const payloadOf = (index: number, bytes = KIB): string => String(index).padEnd(bytes)
const range = (from: number, to: number): readonly number[] => Array.from({ length: to - from }, (_, at) => from + at)
const numbers = (payloads: readonly string[]): readonly number[] => payloads.map(Number).sort((a, b) => a - b)

const bytesOf = (engine: EngineService, tenant: TenantId): number =>
  [...(engine.tenantBytes().get(tenant)?.values() ?? [])].reduce((sum, bytes) => sum + bytes, 0)

type Quotas = Readonly<Record<TenantId, Omit<TenantStorage, 'usedBytes'>>>

/** Acts as the quota service, whose figures lag by two reports. Returns the function that ends the reports. */
function report(cluster: TenantCluster, quotas: Quotas): () => void {
  const history: (readonly number[])[] = []
  let isStopped = false
  const next = (): void => {
    if (isStopped) return
    history.push(TENANTS.map((tenant) => (cluster.host.program === undefined ? 0 : bytesOf(cluster.host.program.engine, tenant))))
    const used = history.at(-3) ?? []
    const limits = new Map(
      TENANTS.map((tenant, at) => [tenant, { bytesMax: undefined, dropsOldest: false, ...quotas[tenant], usedBytes: used[at] ?? 0 }]),
    )
    for (const { incarnation, program } of cluster.serving())
      cluster.world.schedule('client', incarnation, 0, () => program?.engine.setTenantStorage(limits))
    cluster.world.schedule('client', undefined, 1_000, next)
  }
  next()
  return () => {
    isStopped = true
  }
}

async function publish(
  cluster: TenantCluster,
  tenant: TenantId,
  storage: StorageType,
  indexes: readonly number[],
  bytes = KIB,
): Promise<void> {
  for (const index of indexes) {
    const topic = `t/${index % 4}`
    await cluster.as(tenant, cluster.client, (view) =>
      write(view, view.logOf(storage, topic), [{ topic, payload: payloadOf(index, bytes) }]),
    )
    await cluster.world.runFor(120)
  }
}

const numbersIn = async (cluster: TenantCluster, tenant: TenantId): Promise<readonly number[]> =>
  numbers(await cluster.as(tenant, cluster.host, (view) => stored(view, '#')))

for (const layout of Object.keys(LAYOUTS) as Layout[]) {
  it(`${layout}: a quota drops the tenant's oldest records in every kind of log but queues`, async () => {
    const cluster = await TenantCluster.start(layout)
    const size = (tenant: TenantId): Promise<number> => cluster.on(cluster.host, (engine) => bytesOf(engine, tenant))
    await publish(cluster, NEIGHBOUR, 'segment', range(0, 10))
    const queue = await cluster.as(HOG, cluster.client, async (view) => {
      const placed = await view.queues.place(1)
      await view.queues.create(placed, { owner: 'test' })
      for (const index of range(0, 4)) await enqueue(view, placed, payloadOf(index))
      return placed
    })
    for (const index of range(0, 40)) {
      const payload = payloadOf(index)
      await cluster.as(HOG, cluster.client, async (view) => {
        const kind = index % 5
        if (kind === 0) return await produceShared(view, payload)
        if (kind === 1) return await write(view, await view.partitions.create(PARTITION, undefined), [{ topic: PARTITION.topic, payload }])
        const log = view.logOf(kind === 2 ? 'rocksdb' : 'segment', `${kind}`, kind === 4 ? 'independent' : 'shared')
        await write(view, log, [{ topic: `${kind}`, payload }])
      })
      await cluster.world.runFor(300)
    }
    assert.ok((await size(HOG)) > 44 * KIB)

    const stop = report(cluster, { [HOG]: { bytesMax: 20 * KIB, dropsOldest: true }, [NEIGHBOUR]: { bytesMax: KIB, dropsOldest: false } })
    await cluster.world.runFor(15_000)
    stop()
    for (const node of cluster.nodes.withRole('engine')) {
      const kept = numbers(await cluster.as(HOG, node, async (view) => [...(await stored(view, '#')), ...(await fetchShared(view))]))
      assert.deepEqual(kept, range(40 - kept.length, 40))
      assert.ok(kept.length >= 12 && kept.length <= 15, `${kept.length} records are left`)
    }
    assert.ok((await size(HOG)) <= 20 * KIB)
    assert.deepEqual(await numbersIn(cluster, NEIGHBOUR), range(0, 10))
    assert.deepEqual(await cluster.as(HOG, cluster.client, async (view) => (await queued(view, queue)).length), 4)

    const before = await size(HOG)
    await cluster.as(HOG, cluster.client, async (view) => {
      const holder = view.queues.openHolder(() => {})
      const leased = await holder.acquire(queue, 4)
      for (const message of leased === 'deleted' ? [] : leased.messages) holder.settle(queue, message, 'accept')
      await holder.flush()
      const log = await view.partitions.create(PARTITION, undefined)
      await view.partitions.trim(log, view.extent(log).end)
    })
    await cluster.world.runFor(500)
    assert.ok((await size(HOG)) <= before - 6 * KIB, 'settled and trimmed records stop counting at once')
  })

  it(`${layout}: engine.retention.max_bytes applies to each tenant separately`, async () => {
    const limited = (config: Config): Config => ({
      ...config,
      engine: { ...config.engine, retention: { ...config.engine.retention, maxAge: 0, maxBytes: 10 * KIB, checkInterval: 1_000 } },
    })
    const cluster = await TenantCluster.start(layout, ['engine.stripes=2'], limited)
    for (const tenant of [HOG, NEIGHBOUR])
      await cluster.as(tenant, cluster.host, (view) => {
        view.setTopics(resolverOf([], { maxBytes: 10 * KIB }))
        view.setHoldSource(async () => {})
      })
    await publish(cluster, NEIGHBOUR, 'segment', range(0, 8))
    await publish(cluster, HOG, 'segment', range(0, 30))
    // A follower removes nothing before the leader's next retained mark.
    await cluster.world.runFor(65_000)
    assert.deepEqual([await numbersIn(cluster, NEIGHBOUR), await numbersIn(cluster, HOG)], [range(0, 8), range(21, 30)])
  })

  it(`${layout}: the size limit of a tenant with a quota spares a consumed topic with a longer max_age`, async () => {
    const cluster = await TenantCluster.start(layout, ['engine.stripes=1', 'engine.retention.check_interval=1s'])
    const { inputs } = resolverOf([{ filter: 't/0', maxAge: 2e6 }], { maxAge: 1e6, maxBytes: 10 * KIB }).policy
    await cluster.as(HOG, cluster.host, (view) => {
      view.setTopics(new TopicResolver(new TopicPolicy({ ...inputs, quota: { bytes: KIB * KIB, mode: 'reject' } })))
      view.setHoldSource(async () => {})
    })
    await publish(cluster, HOG, 'segment', range(0, 30))
    await cluster.world.runFor(65_000)
    assert.deepEqual(await numbersIn(cluster, HOG), [0, 4, 8, 12, 16, ...range(20, 30)])
  })

  for (const [name, quotas] of [
    ['within its quota', { [NEIGHBOUR]: { bytesMax: 512 * KIB, dropsOldest: false } }],
    ['within its share', {}],
  ] as const)
    it(`${layout}: a tenant that fills the disk costs a neighbour ${name} no message`, async () => {
      const cluster = await TenantCluster.start(layout, ['limits.disk_free_min=auto'])
      for (const node of cluster.nodes.withRole('engine')) {
        node.limitDisk(node.usedBytes() + 3072 * KIB)
        await cluster.as(HOG, node, (view) => view.setHoldSource(async (sink) => sink.offline('#', new Map())))
        await cluster.as(NEIGHBOUR, node, (view) => view.setHoldSource(async (sink) => sink.offline('t/0', new Map())))
      }
      report(cluster, quotas)
      await publish(cluster, DEFAULT_TENANT, 'segment', range(0, 8), 8 * KIB)
      await publish(cluster, NEIGHBOUR, 'segment', range(0, 16), 8 * KIB)
      await publish(cluster, NEIGHBOUR, 'rocksdb', range(16, 24))

      await publish(cluster, HOG, 'segment', range(0, 300), 16 * KIB)

      const kept = await numbersIn(cluster, HOG)
      assert.ok(kept.length > 50 && kept.length < 192, `${kept.length} records are left`)
      assert.equal(kept.at(-1), 299)
      assert.deepEqual([await numbersIn(cluster, DEFAULT_TENANT), await numbersIn(cluster, NEIGHBOUR)], [range(0, 8), range(0, 24)])
    })
}

it('appends pause instead of dropping the unread messages of tenants within their quotas', async () => {
  const cluster = await TenantCluster.start('a standalone node', ['limits.disk_free_min=auto'])
  const { host } = cluster
  host.limitDisk(host.usedBytes() + 2048 * KIB)
  await cluster.as(HOG, host, (view) => view.setHoldSource(async (sink) => sink.offline('#', new Map())))
  await publish(cluster, NEIGHBOUR, 'segment', range(0, 8), 8 * KIB)
  await cluster.suspend(NEIGHBOUR)
  report(cluster, { [HOG]: { bytesMax: 1024 * 1024 * KIB, dropsOldest: false } })
  let acknowledged = 0
  for (let sent = 0; sent === acknowledged; sent++) {
    await cluster.as(HOG, host, (view) => {
      void append(view, view.logOf('segment', 'a'), [{ topic: 'a', payload: payloadOf(sent, 16 * KIB) }]).then(() => acknowledged++)
    })
    await cluster.world.runFor(1_000)
  }
  await cluster.world.runFor(30_000)
  assert.ok(acknowledged > 64)
  assert.deepEqual([await numbersIn(cluster, HOG), await numbersIn(cluster, NEIGHBOUR)], [range(0, acknowledged), range(0, 8)])
})

it("the queues' disk budget blocks only the tenant that has used it up", async () => {
  const budgeted = (config: Config): Config => ({ ...config, limits: { ...config.limits, diskQueueMax: 64 * KIB } })
  const cluster = await TenantCluster.start('a standalone node', [], budgeted)
  const fill = (tenant: TenantId, count: number) =>
    cluster.as(tenant, cluster.host, async (view) => {
      const queue = await view.queues.place(1)
      await view.queues.create(queue, { owner: 'test' })
      await Promise.all(range(0, count).map((index) => enqueue(view, queue, payloadOf(index))))
    })
  await fill(NEIGHBOUR, 1)
  await fill(HOG, 100)
  await cluster.world.runFor(3_000)

  await fill(NEIGHBOUR, 4)
  const isBlocked = (tenant: TenantId) => cluster.as(tenant, cluster.host, (view) => view.queues.isBlocked)
  assert.deepEqual([await isBlocked(HOG), await isBlocked(NEIGHBOUR)], [true, false])
})

it('the headers of a queued message count until it is settled, also across a restart', async () => {
  const cluster = await TenantCluster.start('a standalone node')
  const kibibytes = () => cluster.on(cluster.host, (engine) => Math.floor(bytesOf(engine, HOG) / KIB))
  const queue = await cluster.as(HOG, cluster.host, async (view) => {
    const placed = await view.queues.place(1)
    await view.queues.create(placed, { owner: 'test' })
    for (const size of [1, 2, 4]) await enqueue(view, placed, 'x', size * KIB)
    await view.queues.openHolder(() => {}).acquire(placed, 1)
    return placed
  })
  const sizes = [await kibibytes()]
  await cluster.restart()
  for (const _ of range(0, 3)) {
    sizes.push(await kibibytes())
    await cluster.as(HOG, cluster.host, async ({ queues }) => {
      const holder = queues.openHolder(() => {})
      const leased = await holder.acquire(queue, 1)
      assert.ok(leased !== 'deleted')
      for (const message of leased.messages) holder.settle(queue, message, 'accept')
      await holder.close()
    })
  }
  assert.deepEqual([...sizes, await kibibytes()], [7, 7, 6, 4, 0])
})

it("the load probe sees a tenant's stripes", async () => {
  const cluster = await TenantCluster.start('a standalone node')
  const log = await cluster.as(1, cluster.host, (view) => view.logOf('rocksdb', 'a'))
  await cluster.as(1, cluster.host, (view) => write(view, log, [{ topic: 'a', payload: 'x' }]))
  const measured = await cluster.on(cluster.host, ({ measuredLogs }) => [
    measuredLogs.logs().some(({ id }) => id === log),
    measuredLogs.extent(log).end,
  ])
  assert.deepEqual(measured, [true, 1])
})

it("near the quota, an independent topic's max_bytes removes single records only with exact sizes", async () => {
  const cluster = await TenantCluster.start('a standalone node')
  await cluster.as(HOG, cluster.host, (view) => view.setTopics(resolverOf([{ filter: 't', model: 'independent', maxBytes: 4 * KIB }])))
  for (const index of range(0, 10)) {
    await cluster.as(HOG, cluster.client, (view) =>
      write(view, view.logOf('segment', 't', 'independent'), [{ topic: 't', payload: payloadOf(index) }]),
    )
    await cluster.world.runFor(300)
  }
  const outcome = async (bytesMax: number, hasExactSizes: boolean) => {
    const stop = report(cluster, { [HOG]: { bytesMax, dropsOldest: false, hasExactSizes } })
    await cluster.world.runFor(15_000)
    stop()
    return [(await numbersIn(cluster, HOG)).length, await cluster.on(cluster.host, (engine) => engine.needsExactSizes(HOG))]
  }
  assert.deepEqual(await outcome(20 * KIB, true), [10, false])
  assert.deepEqual(await outcome(10 * KIB, false), [10, true])
  assert.deepEqual(await outcome(10 * KIB, true), [3, false])
})
