// SPDX-License-Identifier: Apache-2.0
// A split of the stripes that loses a log's only voter.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { type AdminRequest, callRoute } from '../operation/admin-client.ts'
import { TenantCluster } from '../tenant-logs/tenant-cluster.ts'

interface Splits {
  readonly data: readonly { kind: string; groups?: number; problem?: string; split?: { state: string } }[]
}

test('a split that loses a node can be cancelled, and is then refused, while another kind can split', async () => {
  const cluster = await TenantCluster.start('three engines and a broker', ['engine.stripes=2', 'engine.default_model=shared'])
  const { client, nodes, world } = cluster
  const call = (name: string, request: AdminRequest = {}) => cluster.on(client, () => callRoute<Splits>(client, name, request))
  const statusOf = async (wanted: string) =>
    must(
      (await call('GET /splits')).data.find(({ kind }) => kind === wanted),
      'all kinds are listed',
    )
  await call('PUT /topic-settings/{name}', { params: { name: 'a' }, body: { settings: { filter: '#', replicas: 1 } } })
  for (const topic of 'abcdefgh') await call('POST /publish', { body: { topic, qos: 1 } })
  const voter = await cluster.as(DEFAULT_TENANT, client, (view) => {
    const { id } = must(
      view.logs().find(({ replicas, index }) => replicas === 1 && index === 0),
      'a topic is in the first stripe',
    )
    return view.partitions.replicaSetOf(id).leader
  })

  await cluster.on(client, () => void callRoute(client, 'POST /splits', { body: { kind: 'stripes', to: 16 } }))
  nodes.probe.watch((name) => {
    if (name === 'stripe-split.completed')
      world.schedule('check', undefined, 0, () =>
        nodes
          .nodes()
          .find(({ id }) => id === voter)
          ?.pause(600_000),
      )
  })
  await world.runFor(30_000)
  assert.match((await statusOf('stripes')).problem ?? '', /has no leader/)
  await call('DELETE /splits')
  await world.runFor(5_000)

  const { groups = 0, split } = await statusOf('stripes')
  assert.ok(split?.state === 'done' && groups > 2 && groups < 16, `${groups} stripes, ${split?.state}`)
  const refusal = await cluster.on(client, () => callRoute(client, 'POST /splits', { body: { kind: 'stripes', to: 16 } }).catch(String))
  assert.match(String(refusal), /has no leader/)
  await call('POST /splits', { body: { kind: 'offset', to: 5 } })
  await world.runFor(30_000)
  assert.equal((await statusOf('offset')).groups, 5)
})
