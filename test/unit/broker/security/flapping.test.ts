// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Flapping, type FlappingSettings } from '../../../../src/broker/security/flapping.ts'
import { HandClock } from '../../hand-clock.ts'

const SETTINGS: FlappingSettings = { enable: true, maxConnects: 3, maxConnectsPerIp: 0, window: 60_000, banTime: 300_000 }

function newFlapping(changes: Partial<FlappingSettings> = {}): { flapping: Flapping; clock: HandClock } {
  const clock = new HandClock(1000)
  return { flapping: new Flapping(clock, { ...SETTINGS, ...changes }), clock }
}

const times = (count: number, admit: () => boolean): readonly boolean[] => Array.from({ length: count }, admit)

test('the first connection over the limit bans the client id for the ban duration', () => {
  const { flapping, clock } = newFlapping()
  assert.deepEqual(
    times(5, () => flapping.admit('c', undefined)),
    [true, true, true, false, false],
  )
  assert.equal(flapping.admit('d', undefined), true)
  assert.equal(flapping.banned, 1)
  assert.equal(flapping.receive('192.0.2.1', 'c', undefined), false)
  clock.pass(299_999)
  assert.equal(flapping.admit('c', undefined), false)
  clock.pass(1)
  assert.equal(flapping.banned, 0)
  assert.equal(flapping.admit('c', undefined), true)
})

test('connections of different windows are not added up', () => {
  const { flapping, clock } = newFlapping()
  for (let round = 0; round < 10; round++) {
    assert.deepEqual(
      times(3, () => flapping.admit('c', undefined)),
      [true, true, true],
    )
    clock.pass(60_000)
  }
})

test('an unauthenticated client or a different user cannot get a client banned', () => {
  const { flapping } = newFlapping()
  times(100, () => flapping.receive('192.0.2.1', 'c', 'ann'))
  times(100, () => flapping.admit('c', 'bob'))
  times(100, () => flapping.admit('c', undefined))
  assert.deepEqual([flapping.receive('192.0.2.1', 'c', 'ann'), flapping.admit('c', 'ann')], [true, true])
})

test('an address is banned only if configured, regardless of which clients use it', () => {
  const { flapping } = newFlapping({ maxConnectsPerIp: 4 })
  assert.deepEqual(
    times(6, () => flapping.receive('192.0.2.1', '', undefined)),
    [true, true, true, true, false, false],
  )
  assert.equal(flapping.receive('192.0.2.2', '', undefined), true)
  const { flapping: plain } = newFlapping()
  assert.ok(times(100, () => plain.receive('192.0.2.1', '', undefined) && plain.admit('', undefined)).every((isAdmitted) => isAdmitted))
})

test('a client id is never confused with an address', () => {
  const { flapping } = newFlapping({ maxConnects: 1, maxConnectsPerIp: 100 })
  times(2, () => flapping.admit('192.0.2.9', undefined))
  assert.equal(flapping.receive('192.0.2.9', 'x', undefined), true)
})

test('flapping state is bounded, and cleared when detection is disabled', () => {
  const { flapping } = newFlapping()
  for (let at = 0; at < 60_000; at++) flapping.admit(`c${at}`, undefined)
  assert.equal(flapping.counted, 50_000)
  times(4, () => flapping.admit('c', '192.0.2.1'))
  flapping.settings = { ...SETTINGS, enable: false }
  assert.deepEqual([flapping.counted, flapping.banned, flapping.admit('c', '192.0.2.1')], [0, 0, true])
})
