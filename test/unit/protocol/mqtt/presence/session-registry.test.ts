// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { type RegisteredSession, SessionRegistry } from '../../../../../src/protocol/mqtt/presence/session-registry.ts'

/** A fake session that records requests to disconnect. */
const served = (ends: (inFavourOf: 'client' | 'node') => void, epoch = 1): RegisteredSession => ({
  epoch,
  takenOver: async () => ends('client'),
  yieldToPeer: async () => ends('node'),
  abandon: async () => ends('node'),
  reportRetentionHolds: () => true,
})

/** Competing connections of one client. The first is still opening the session until `opened`. */
function setUp() {
  const registry = new SessionRegistry()
  const order: string[] = []
  let opened = (): void => undefined
  const session = (name: string) => served(() => order.push(`${name} taken over`))
  const first = registry.enter('c', {}, async () => {
    await new Promise<void>((resolve) => {
      opened = resolve
    })
    order.push('first')
    return session('first')
  })
  const enter = (name: string, claimant: object = {}) =>
    registry.enter('c', claimant, async () => {
      order.push(name)
      return session(name)
    })
  return { registry, order, first, enter, opened: () => opened() }
}

test('Q9 competing connections open a session sequentially, each after the previous one has released it', async () => {
  const { registry, order, first, enter, opened } = setUp()
  const others = [enter('second'), enter('third')]
  await nextTurn()
  assert.deepEqual(order, [])
  opened()
  assert.deepEqual(await Promise.all([first, ...others]), ['done', 'done', 'done'])
  assert.deepEqual(order, ['first', 'first taken over', 'second', 'second taken over', 'third'])
  assert.equal(registry.connected, 1)
})

test('Q10 closed connections occupy no slot in the wait queue, and cause no takeover', async () => {
  const { registry, order, first, enter, opened } = setUp()
  await nextTurn()
  const claimants = Array.from({ length: 15 }, () => ({}))
  const waiting = claimants.map((claimant, at) => enter(`waiter ${at}`, claimant))
  assert.equal(await enter('one too many'), 'busy')
  for (const claimant of claimants) registry.leave('c', claimant)
  assert.deepEqual(
    await Promise.all(waiting),
    Array.from({ length: 15 }, () => 'left'),
  )
  const last = enter('last')
  opened()
  assert.deepEqual([await first, await last], ['done', 'done'])
  assert.deepEqual(order, ['first', 'first taken over', 'last'])
})

test('a failed open lets the next connection proceed', async () => {
  const registry = new SessionRegistry()
  const failing = registry.enter('c', {}, async () => {
    throw new Error('no meta')
  })
  const next = registry.enter('c', {}, async () => undefined)
  await assert.rejects(failing, /no meta/)
  assert.equal(await next, 'done')
  assert.equal(registry.connected, 0)
})

test('a connection that closes while waiting frees its slot, and does not open the session', async () => {
  const registry = new SessionRegistry()
  let proceed = (): void => undefined
  const stalled = new Promise<undefined>((resolve) => {
    proceed = () => resolve(undefined)
  })
  const first = registry.enter('c', {}, () => stalled)
  const claimant = {}
  const second = registry.enter('c', claimant, () => assert.fail('it has left'))
  const third = registry.enter('c', {}, async () => served(() => undefined))
  registry.leave('c', claimant)
  assert.equal(await second, 'left')
  proceed()
  assert.deepEqual([await first, await third, registry.connected], ['done', 'done', 1])
})

test('Q9 a takeover by another node closes the local session, unless it was reopened here since', async () => {
  const registry = new SessionRegistry()
  const ended: string[] = []
  await registry.enter('c', {}, async () => served((inFavourOf) => ended.push(inFavourOf), 5))
  await registry.displace('c', 4)
  await registry.displace('unknown', 9)
  assert.deepEqual(ended, [])
  await registry.displace('c', 6)
  assert.deepEqual(ended, ['node'])
})

test('Q9 a remote takeover during a local open closes the session as soon as it is open, and waits for that', async () => {
  for (const [epoch, isEnded] of [
    [5, true],
    [7, false],
  ] as const) {
    const registry = new SessionRegistry()
    const ended: string[] = []
    let opened = (): void => undefined
    const opening = registry.enter('c', {}, async () => {
      await new Promise<void>((resolve) => {
        opened = resolve
      })
      return served((inFavourOf) => ended.push(inFavourOf), epoch)
    })
    await new Promise(setImmediate)
    const displacing = registry.displace('c', 6).then(() => ended.includes('node'))
    opened()
    await opening
    assert.equal(await displacing, isEnded)
  }
})
