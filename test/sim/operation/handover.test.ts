// SPDX-License-Identifier: Apache-2.0
// What random runs reach too rarely: repeats across a handover, a kill at each of its steps, expiry, and a source that is down.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { PagedState } from '../../../src/messaging/settings/paged-state.ts'
import { rowOf } from '../archive/archive-cluster.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { LAYOUTS, type Layout, stored, TenantCluster, write } from '../tenant-logs/tenant-cluster.ts'
import { type AdminRequest, callRoute } from './admin-client.ts'

const SETTINGS = ['engine.stripes=1', 'engine.default_storage=segment', 'engine.default_model=shared']
const STEPS = ['begun', 'drained', 'sealed', 'completed']

async function setUp(layout: Layout, { adjust, ...overrides }: Partial<BrokerConfiguration> = {}) {
  const cluster = await TenantCluster.start(layout, SETTINGS, adjust, overrides)
  const call = <Reply>(name: string, request: AdminRequest) =>
    cluster.on(cluster.client, () => callRoute<Reply>(cluster.client, name, request))
  const requestOf = (settings: object) => ({ params: { name: 'a' }, body: { order: 0, settings: { filter: 'a', ...settings } } })
  return {
    cluster,
    call,
    requestOf,
    set: (settings: object) => call<{ effects: { message: string }[] }>('PUT /topic-settings/{name}', requestOf(settings)),
    publish: (payload: string) => call('POST /publish', { body: { topic: 'a', payload: Buffer.from(JSON.stringify(payload)), qos: 1 } }),
    states: async () => (await call<{ data: { state: string }[] }>('GET /handovers', {})).data.map(({ state }) => state),
    read: async () =>
      (await call<{ data: { payload: string }[] }>('GET /messages', { query: { topic: 'a', from: 'earliest' } })).data.map(
        ({ payload }) => payload,
      ),
  }
}

for (const layout of Object.keys(LAYOUTS) as Layout[]) {
  test(`on ${layout}, a new log drops what the former one has stored, and a released sequence can be used again`, async () => {
    const { cluster, set } = await setUp(layout)
    const marked = (position: number) => ({
      topic: 'a',
      payload: `m${position}`,
      publisher: 8,
      mark: { origin: 1, position, index: 0, floor: 0 },
    })
    const numbered = (payload: string, sequence: number, epoch: number) => ({ topic: 'a', payload, publisher: 7, sequence, epoch })
    await cluster.as(DEFAULT_TENANT, cluster.host, (view) => write(view, view.logOf('segment', 'a'), [numbered('first', 1, 2), marked(5)]))
    await set({ model: 'independent' })

    const payloads = await cluster.as(DEFAULT_TENANT, cluster.client, async (view) => {
      const log = view.logOf('segment', 'a', 'independent')
      const repeats = [numbered('again', 1, 2), numbered('superseded', 2, 1), marked(4), marked(5), marked(6)]
      await Promise.all([write(view, log, repeats), write(view, log, [{ topic: 'a', payload: 'plain' }])])
      assert.equal(await view.release(7, 1, log, 2), true)
      await write(view, log, [numbered('reused', 1, 2), marked(5), marked(7)])
      return await stored(view, 'a')
    })
    assert.deepEqual(payloads, ['first', 'm5', 'm4', 'm6', 'plain', 'reused', 'm7'])
  })

  test(`on ${layout}, a handover completes in order although its driver loses power at any step`, async () => {
    const { cluster, requestOf, publish, states, read } = await setUp(layout)
    const { world, nodes } = cluster
    let fatalStep: string | undefined
    nodes.probe.watch((name) => {
      if (name !== `handover.${fatalStep}`) return
      fatalStep = undefined
      const driver = (world.eventIncarnation && nodes.nodeOf(world.eventIncarnation)) ?? cluster.host
      world.schedule('check', undefined, 0, () => driver.crash())
    })
    await publish('first')
    for (const [at, step] of STEPS.entries()) {
      fatalStep = step
      const request = requestOf({ storage: at % 2 === 0 ? 'rocksdb' : 'segment' })
      await cluster.on(cluster.client, () => void callRoute(cluster.client, 'PUT /topic-settings/{name}', request).catch(() => {}))
      await cluster.run.until('the step is reached', () => fatalStep === undefined)
      await world.runFor(100)
      await cluster.restart([])
      assert.deepEqual(await states(), new Array(at + 1).fill('ordered'))
      await publish(step)
    }
    assert.deepEqual(await read(), ['first', ...STEPS])
  })
}

test('topics without messages get no boundary, and a boundary goes with the messages before it', async () => {
  const { cluster, call, set, publish, states } = await setUp('a standalone node')
  await call('POST /publish', { body: { topic: 'neighbour', qos: 1 } })
  await set({ storage: 'rocksdb', model: 'independent' })
  assert.deepEqual(await states(), [])
  await publish('old')
  await set({ max_age: '1m' })
  assert.deepEqual(await states(), ['ordered'])
  await cluster.world.runFor(700_000)
  assert.deepEqual(await states(), [])
})

test('a topic whose only copy is down waits with a reason, until it is forced', async () => {
  const { cluster, call, set, publish, states } = await setUp('three engines and a broker')
  await set({ replicas: 1, copies: 1 })
  await publish('old')
  const leader = await cluster.as(
    DEFAULT_TENANT,
    cluster.client,
    (view) => view.partitions.replicaSetOf(must(view.logs().at(-1), 'it has a log').id).leader,
  )
  ;(cluster.nodes.nodes().find(({ id }) => id === leader) as BrokerNode).pause(600_000)
  await cluster.world.runFor(20_000)

  assert.match(JSON.stringify((await set({})).effects), /still use their previous storage: log \d+ has no leader/)
  assert.deepEqual(await states(), ['waiting'])
  await call('POST /handovers/force', { body: { filter: 'a' } })
  assert.deepEqual(await states(), [])
  await publish('new')
})

test('`order_by` in the file of an installation that had no ordering keys gets a handover', async () => {
  const upgrade = { createdAtVersion: 10, clusterVersion: 10, previousVersion: 10, finalizes: 'never' } as const
  const adjust = (config: Config): Config => ({ ...config, topic: [rowOf({ filter: 'a', order_by: [1] })] })
  const { cluster } = await setUp('three engines and a broker', { upgrade, votersServe: false, adjust })
  await cluster.world.runFor(10_000)
  assert.equal(cluster.nodes.probe.counts().get('handover.completed'), 1)
})

test('a node whose first plan is slow to be stored hands over after a restart with an edited file', async (context) => {
  const { replace } = PagedState.prototype
  let failuresLeft = 20
  const { mock } = context.mock.method(PagedState.prototype, 'replace', function (this: never, ...change: [never, object]) {
    const fails = 'boundaries' in change[1] && failuresLeft-- > 0
    return fails ? Promise.reject(new PlatformError(ERROR_CODES.notLeader, 'no leader')) : replace.apply(this, change)
  })
  let topic: Config['topic'] = []
  const { cluster, publish, states, read } = await setUp('a standalone node', { adjust: (config) => ({ ...config, topic }) })
  await publish('first')
  topic = [rowOf({ filter: 'a', storage: 'rocksdb' })]
  await cluster.restart()
  mock.restore()
  await publish('second')
  assert.deepEqual([await states(), await read()], [['ordered'], ['first', 'second']])
})
