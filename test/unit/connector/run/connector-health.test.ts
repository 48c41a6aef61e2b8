// SPDX-License-Identifier: Apache-2.0
// When a running connector needs an operator.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Definition } from '../../../../src/connector/definition/definition.ts'
import { deliveryProblems, lagProblems } from '../../../../src/connector/run/connector-health.ts'
import type { ConnectorStats } from '../../../../src/connector/run/connector-supervisor.ts'

const healthWith = (figures: Partial<ConnectorStats>) => ({
  problem: undefined,
  definition: { batch: { waitMs: 600_000 } } as Definition,
  stats: () => figures as ConnectorStats,
})

it('a connector lags once a message has waited five minutes beyond batch_time', () => {
  assert.deepEqual(lagProblems('c', healthWith({}), 960_000), [])
  assert.deepEqual(lagProblems('c', healthWith({ oldestMs: 0 }), 900_000), [])
  assert.match(lagProblems('c', healthWith({ oldestMs: 0 }), 960_000).join(), /'c' is 16 minutes behind/)
  assert.match(lagProblems('c', healthWith({ oldestMs: 0, isHeld: true }), 960_000).join(), /waits for an open Kafka transaction/)
})

it('a run of ten dead letters is a problem', () => {
  assert.deepEqual(deliveryProblems('c', healthWith({ deadLettersInARow: 9 }), 0), [])
  assert.match(deliveryProblems('c', healthWith({ deadLettersInARow: 10 }), 0).join(), /dead-lettered its last 10 messages/)
})

it('a message that a source has lost is a problem for an hour', () => {
  assert.match(deliveryProblems('c', healthWith({ lostAtMs: 0 }), 3_600_000).join(), /'c' has lost messages/)
  assert.deepEqual(deliveryProblems('c', healthWith({ lostAtMs: 0 }), 3_600_001), [])
})
