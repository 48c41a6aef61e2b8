// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { startSplitCluster } from '../nodes/split-cluster.ts'
import { bridgeAt, numbers, payloadsOn, publishAll, startRemote, subscriber, urlOf } from './bridge-fixture.ts'
import { connect } from './importing.ts'
import { withoutMosquitto as skip } from './mosquitto.ts'

test('in a cluster with split roles, a bridge fails over without loss or echo', { skip }, async (context) => {
  const remote = await startRemote(context)
  const { brokers } = await startSplitCluster(context)
  const { api, set } = await bridgeAt(brokers[0].process.httpPort)
  await (await connect(context, { port: brokers[0].process.port })).client.publishAsync('t/old', 'x', { qos: 1, retain: true })
  const far = await subscriber(context, remote.port)
  await set({ url: urlOf(remote.port), topics: 't/# both 2', version: '3.1.1' })
  const { node } = await api.until('b', () => true)
  const [owner, other] = brokers[0].id === node ? brokers : [brokers[1], brokers[0]]
  const near = await subscriber(context, other.process.port)
  const exchange = (from: number, to: number) =>
    Promise.all([publishAll(near, 't/up', numbers(from, to)), publishAll(far, 't/down', numbers(from, to))])

  const during = exchange(0, 200)
  await until(() => payloadsOn(far, 't/up').length >= 20)
  await owner.process.kill()
  await during
  await exchange(200, 220)

  await eventually(() => {
    // The new owner resumes from the last saved offset.
    assert.deepEqual([...new Set(payloadsOn(far, 't/up'))].map(Number), numbers(0, 220))
    for (const [peer, topic] of [
      [near, 't/up'],
      [near, 't/down'],
      [far, 't/down'],
    ] as const)
      assert.deepEqual(payloadsOn(peer, topic).map(Number), numbers(0, 220))
  })
  assert.ok(payloadsOn(far, 't/old').length > 0)
})
