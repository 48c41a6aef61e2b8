// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogReplicaSet } from '#contract/client/partition-client'
import { brokersNamedBy, fetchRouter, nearestOf } from '../../../../../src/protocol/kafka/cluster/racks.ts'

const RACKS = ['eu-1', 'eu-1-b', 'c', 'eu-1', 'eu-1-b', 'd', undefined]
const brokersAt = (self: number, live = [1, 2, 3, 4, 5, 6, 7]) => ({ self, live, rackOf: (node: number) => RACKS[node - 1] })
const PLACE: LogReplicaSet = { leader: 1, replicas: [1, 2, 3] }

test('a client id names a zone anywhere, also before the suffix that a framework appends', () => {
  for (const [clientId, brokers] of [
    ['zone=eu-1', [1, 4]],
    ['billing,zone=eu-1-b,version=2', [2, 5]],
    ['app_zone=eu-1-b-StreamThread-1-consumer', [2, 5]],
    ['zone=eu-1-producer', [1, 4]],
    ['timezone=UTC zone=c', [3]],
    ['zone=eu-10', []],
    ['zone=', []],
    ['c', []],
  ] as const)
    assert.deepEqual(brokersNamedBy(brokersAt(1), clientId), brokers, clientId)
})

test('the leader for a zone is the real one, else a replica in sync, else any of its brokers', () => {
  const leadersIn = (near: readonly number[], place?: LogReplicaSet) => [0, 1].map((turn) => nearestOf(near, place, turn))
  assert.deepEqual(leadersIn([4, 2, 1], PLACE), [1, 1])
  assert.deepEqual(leadersIn([2, 5], PLACE), [2, 2])
  assert.deepEqual(leadersIn([2, 5], { ...PLACE, lagging: [2] }), [5, 5])
  assert.deepEqual(leadersIn([2], { ...PLACE, lagging: [2] }), [undefined, undefined])
  assert.deepEqual(leadersIn([5, 6]), [5, 6])
})

test('a consumer is redirected only to a live replica in sync, and never away from one in its rack', () => {
  const routeAt = (self: number, rack: string, place = PLACE, live?: number[]) => fetchRouter(brokersAt(self, live), rack, '')?.(place, 0)
  assert.deepEqual(routeAt(1, 'eu-1-b'), { replica: 2 })
  assert.equal(routeAt(2, 'eu-1-b'), 'here')
  assert.equal(routeAt(4, 'eu-1', { leader: 1, replicas: [1, 2, 4] }), 'here')
  assert.equal(routeAt(1, 'eu-1-b', { ...PLACE, lagging: [2] }), 'here')
  assert.equal(routeAt(1, 'eu-1-b', PLACE, [1, 3, 5]), 'here')
  assert.equal(routeAt(1, 'd'), 'here')
  assert.equal(routeAt(1, 'unknown'), undefined)
})

test('a lagging replica sends its consumers back, unless the metadata has no other broker for them', () => {
  const place = { ...PLACE, lagging: [3] }
  assert.equal(fetchRouter(brokersAt(3), 'c', '')?.(place, 0), 'lagging')
  assert.equal(fetchRouter(brokersAt(3), null, 'zone=c')?.(place, 0), 'lagging')
  assert.equal(fetchRouter(brokersAt(3, [3]), null, 'zone=c')?.(place, 0), 'here')
})
