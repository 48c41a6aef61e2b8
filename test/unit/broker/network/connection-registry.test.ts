// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import type { ListenerSettings } from '#base/config/listener'
import type { Channel } from '#base/port/network'
import { type ClientConnection, ConnectionRegistry } from '../../../../src/broker/connection/connection-registry.ts'
import { HandClock } from '../../hand-clock.ts'

test('mass revocation is spread over event-loop turns, including the work that each disconnect triggers', async () => {
  const clock = new HandClock()
  let ended = 0
  const end = async (): Promise<void> => {
    await undefined
    clock.nowMs += 0.5
    ended++
  }
  const registry = new ConnectionRegistry(clock)
  const source = { protocol: 'test', release: () => {} }
  for (let count = 0; count < 1000; count++)
    registry.add({ reauthorize: (): void => void end() } as ClientConnection, source, {} as ListenerSettings, {} as Channel)
  const over = registry.reauthorizeAll()
  let before = 0
  do {
    await settled()
    assert.ok(ended - before <= 24, `${ended - before} in one turn`)
    before = ended
  } while (clock.endTurn())
  assert.equal(ended, 1000)
  await over
})
