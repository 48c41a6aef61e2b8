// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogFields, Logger } from '#base/port/logger'
import { RefusalLog } from '../../../../src/broker/metric/refusal-log.ts'
import { HandClock } from '../../hand-clock.ts'

function setUp() {
  const clock = new HandClock(1_000_000)
  const lines: string[] = []
  const logger: Logger = {
    log: (_level, message, fields: LogFields = {}) =>
      void lines.push(`${message}: ${fields['client'] ?? fields['address'] ?? fields['count']}`),
    scope: () => logger,
  }
  return { clock, lines, log: new RefusalLog(clock, logger) }
}

test('a refused client is logged once per reason and minute, and further refusals are counted', () => {
  const { clock, lines, log } = setUp()
  const meter = { clientId: 'meter', address: '192.0.2.1' }
  for (let at = 0; at < 5; at++) log.refused(meter, 'wrong password')
  log.refused(meter, 'forbidden filter')
  log.refused({ ...meter, clientId: 'other' }, 'wrong password')
  assert.deepEqual(lines, ['wrong password: meter', 'forbidden filter: meter', 'wrong password: other'])
  clock.pass(60_000)
  log.refused(meter, 'wrong password')
  assert.deepEqual(lines.slice(3), ['suppressed further refusals in the last minute: 4', 'wrong password: meter'])
})

test('a client without an id is identified by its host across connections', () => {
  const { lines, log } = setUp()
  log.refused({ clientId: undefined, address: '192.0.2.1' }, 'no CONNECT')
  log.refused({ clientId: undefined, address: '192.0.2.1' }, 'no CONNECT')
  assert.deepEqual(lines, ['no CONNECT: 192.0.2.1'])
})

test('clients that change their id each time cannot fill the log', () => {
  const { clock, lines, log } = setUp()
  for (let at = 0; at < 5_000; at++) log.refused({ clientId: `c${at}`, address: '192.0.2.1' }, 'wrong password')
  assert.equal(lines.length, 1_000)
  clock.pass(60_000)
  log.refused({ clientId: 'next', address: '192.0.2.1' }, 'wrong password')
  assert.deepEqual(lines.slice(1_000), ['suppressed further refusals in the last minute: 4000', 'wrong password: next'])
})
