// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Logger } from '#base/port/logger'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { OutgoingMessage } from '#messaging'
import { ConnectionEvents } from '../../../../src/connector/run/connection-events.ts'
import { HandClock } from '../../hand-clock.ts'

it('events wait out an outage in order, and those beyond the queue are counted', async () => {
  const clock = new HandClock()
  const logger: Logger = { log: () => {}, scope: () => logger }
  const stored: number[] = []
  let [isDown, dropped] = [true, 0]
  const submitAll = async (batch: readonly OutgoingMessage[]) => {
    if (!isDown) stored.push(...batch.map(({ author }) => Number(author?.clientId)))
    return batch.map(() => ({ kind: isDown ? 'rejected' : 'appended' }) as AppendOutcome)
  }
  const events = new ConnectionEvents({ clock, logger }, { gate: () => 'none', submitAll }, { add: () => void dropped++ })
  for (let at = 0; at < 200; at++) events.add({ clientId: String(at), userName: 'u'.repeat(60_000) })
  await setImmediate()

  isDown = false
  clock.pass(1000)
  await events.stop()

  assert.equal(dropped, 60)
  assert.deepEqual(
    stored,
    Array.from({ length: 140 }, (_, at) => at),
  )
})
