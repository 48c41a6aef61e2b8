// SPDX-License-Identifier: Apache-2.0
// The order checkers allow a cluster to store a message late only if it was neither acknowledged nor resent.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { DeliveryOracle } from '../../sim/checker/delivery-oracle.ts'
import type { TestMessage } from '../../sim/client/client-observer.ts'
import { ClientOutbound } from '../../sim/client/client-outbound.ts'

const messageOf = (sequence: number): TestMessage => ({
  publisher: 'source',
  sequence,
  topic: 't',
  qos: 2,
  retain: true,
  payload: `m${sequence}`,
})

/** The first session sends 0 to 3, and gets PUBCOMP for 0, PUBREC for 1, nothing for 2 and 3. The second session sends 4 and 5, and gets PUBCOMP for 5. */
function twoSessions(isCluster: boolean): DeliveryOracle {
  const oracle = new DeliveryOracle({ incarnations: 1, deaths: 0, mayLag: isCluster }, () => 0)
  const outbound = new ClientOutbound('source', { window: 10, reuseIds: false })
  const send = (sequence: number): number => {
    const message = messageOf(sequence)
    oracle.publishBegan(message)
    return outbound.send(message).messageId ?? 0
  }
  const complete = (id: number): void => {
    outbound.recorded(id, false)
    oracle.publishAcknowledged(outbound.completed(id))
  }
  oracle.subscribeSent('listener', 't', 2)
  oracle.subscribed('listener', 't')
  oracle.sessionBegan('source')
  complete(send(0))
  outbound.recorded(send(1), false)
  send(2)
  send(3)
  for (const message of outbound.discard()) oracle.publishAbandoned(message)
  oracle.sessionBegan('source')
  send(4)
  complete(send(5))
  return oracle
}

function deliver(oracle: DeliveryOracle, sequences: readonly number[]): void {
  const fields = { duplicate: false, lifetimeSeconds: undefined, supportsExpiry: true, connectingSinceMs: 0 }
  for (const sequence of sequences) oracle.delivered('listener', { ...messageOf(sequence), ...fields, retain: false })
}

function replay(oracle: DeliveryOracle, sequences: readonly number[]): void {
  const entries = sequences.map((sequence, offset) => ({ topic: 't', payload: `m${sequence}`, offset }))
  oracle.history.checkWhole(entries, 0, 0)
}

for (const [name, check] of [
  ['deliveries', deliver],
  ['the history', replay],
] as const)
  describe(`order of ${name}`, () => {
    it('in a cluster, unanswered messages of an ended session may come after those of the next', () => {
      check(twoSessions(true), [0, 1, 4, 2, 5, 3])
    })

    for (const [what, isCluster, sequences, failure] of [
      ['a single node has no exception', false, [0, 1, 4, 2, 5], /m2 .*after sequence 4/],
      ['an acknowledged message must not come late', true, [5, 0], /m0 .*after sequence 5/],
      ['a message with PUBREC must not come late', true, [0, 4, 1, 5], /m1 .*after sequence 4/],
      ['unanswered messages keep their order among each other', true, [0, 5, 3, 2], /m2 .*after sequence 3/],
      ['an unanswered message must not overtake an answered one', true, [0, 2, 1, 5], /m1 .*after sequence 2/],
      [
        'an unanswered message of a session that goes on must not come late, also behind a late one',
        true,
        [0, 5, 2, 4],
        /m4 .*after sequence 5/,
      ],
    ] as const)
      it(what, () => assert.throws(() => check(twoSessions(isCluster), sequences), failure))
  })

/** Two connections of one session send 0 and 1, and 2, at QoS 0. */
function twoConnections(isCluster: boolean): DeliveryOracle {
  const oracle = new DeliveryOracle({ incarnations: 1, deaths: 0, mayLag: isCluster }, () => 0)
  for (const sequences of [[0, 1], [2]]) {
    oracle.connectSent('source')
    for (const sequence of sequences) oracle.publishBegan({ ...messageOf(sequence), qos: 0 })
  }
  return oracle
}

it('only in a cluster may a message of QoS 0 come late, and only after those of a later connection', () => {
  replay(twoConnections(true), [0, 2, 1])
  assert.throws(() => replay(twoConnections(true), [1, 0]), /m0 .*after sequence 1/)
  assert.throws(() => replay(twoConnections(false), [0, 2, 1]), /m1 .*after sequence 2/)
})

it('a will may come after that of a later connection only if its CONNECT had no answer', () => {
  const check = (isAnswered: boolean): void => {
    const oracle = new DeliveryOracle({ incarnations: 1, deaths: 0, mayLag: true }, () => 0)
    for (const sequence of [0, 1]) {
      oracle.connectSent('source')
      oracle.willSent('source', messageOf(sequence), 0)
      if (isAnswered || sequence === 1) oracle.willArmed(messageOf(sequence))
    }
    replay(oracle, [1, 0])
  }
  check(false)
  assert.throws(() => check(true), /m0 .*after sequence 1/)
})

it('only in a cluster may an unanswered message of an ended session be the retained value in the end', () => {
  const check = (isCluster: boolean, payload: string): void => twoSessions(isCluster).retained.check(new Map([['t', payload]]), 0, 0)
  check(true, 'm3')
  for (const payload of ['m0', 'm1', 'm4']) assert.throws(() => check(true, payload), /can only be one of/)
  assert.throws(() => check(false, 'm3'), /can only be one of/)
})
