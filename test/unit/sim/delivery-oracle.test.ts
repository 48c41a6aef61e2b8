// SPDX-License-Identifier: Apache-2.0
// Legal outcomes that look like violations. Each test also shows the nearest outcome that is one.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { DeliveryOracle } from '../../sim/checker/delivery-oracle.ts'
import { ShareChecker } from '../../sim/checker/share-checker.ts'
import type { TestMessage } from '../../sim/client/client-observer.ts'

const messageOf = (sequence: number, fields: Partial<TestMessage> = {}): TestMessage => ({
  ...{ publisher: 'source', sequence, topic: 't', qos: 2, retain: false, payload: `m${sequence}` },
  ...fields,
})

function setUp() {
  const server = { incarnations: 1, deaths: 0, mayLag: false }
  const time = { nowMs: 0 }
  const oracle = new DeliveryOracle(server, () => time.nowMs)
  oracle.subscribeSent('listener', 't', 2)
  oracle.subscribed('listener', 't')
  const deliver = ({ topic, payload }: TestMessage, qos: 1 | 2 = 2): void => {
    const flags = { duplicate: false, retain: false, lifetimeSeconds: undefined, supportsExpiry: false, connectingSinceMs: 0 }
    oracle.delivered('listener', { topic, payload, qos, ...flags })
  }
  return { server, time, oracle, deliver }
}

it('a message that was delivered at QoS 1 before a crash may come once more at QoS 2', () => {
  const { server, oracle, deliver } = setUp()
  const message = messageOf(0)
  oracle.publishBegan(message)
  deliver(message, 1)
  server.deaths++
  deliver(message, 2)
  assert.throws(() => deliver(message, 2), /copy 2, but 1 can match/)
})

it('a refused retransmission does not mean that the original was refused', () => {
  const { oracle, deliver } = setUp()
  const [repeated, sentOnce] = [messageOf(0), messageOf(1)]
  for (const message of [repeated, sentOnce]) oracle.publishBegan(message)
  oracle.publishRepeated(repeated)
  for (const message of [repeated, sentOnce]) oracle.publishRefused(message)
  deliver(repeated)
  assert.throws(() => deliver(sentOnce), /its publish was refused/)
})

it('a retransmission may follow later messages only if its original may have expired', () => {
  const deliverLate = (expirySeconds: number): void => {
    const { time, oracle, deliver } = setUp()
    const [first, second] = [messageOf(0, { qos: 1, expirySeconds }), messageOf(1, { qos: 1 })]
    for (const message of [first, second]) oracle.publishBegan(message)
    time.nowMs = 10_000
    oracle.publishRepeated(first)
    for (const message of [second, first]) deliver(message, 1)
  }
  deliverLate(1)
  assert.throws(() => deliverLate(3_600), /after sequence 1/)
})

it('a shared subscription is owed its backlog only while the session of its permanent member lasts', () => {
  const { server, oracle } = setUp()
  const group = new ShareChecker('workers', 't', 'permanent', false, server, oracle.fates)
  oracle.shares.push(group)
  group.subscribed('permanent')
  oracle.publishBegan(messageOf(0))
  oracle.publishAcknowledged(messageOf(0))
  group.sessionBegan('another')
  assert.equal(group.missingCount, 1)
  group.sessionBegan('permanent')
  assert.equal(group.missingCount, 0)
})
