// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { EnqueueListener, Receipt } from '#contract/client/queue-client'
import { TrackedMove } from '../../../../../src/broker/move/tracked-move.ts'
import { type Addressing, QueueMover } from '../../../../../src/protocol/amqp/transfer/queue-mover.ts'
import { HandClock } from '../../../hand-clock.ts'

test('messages that a silent target stores after the move has ended leave the source', async () => {
  const clock = new HandClock()
  const events: string[] = []
  const messages = ['a', 'b', ''].map((body, position) => ({ position, attempt: 1, headers: Buffer.alloc(16), payload: Buffer.from(body) }))
  const holder = {
    acquire: async () => ({ messages, ready: 0 }),
    settle: (_queue: unknown, { position }: Receipt, settlement: string) => events.push(`${settlement} ${position}`),
    flush: async () => {},
    close: async () => events.push('close'),
  }
  const listeners: EnqueueListener[] = []
  const deps = {
    ports: { clock, random: { bytes: Buffer.alloc } },
    shared: { scopes: { http: { refusal() {}, checkSize() {} } } },
    engine: { queues: { openHolder: () => holder } },
    router: { deliver: (_targets: unknown, _message: unknown, listener: EnqueueListener) => listeners.push(listener) },
  }
  const queue = { kind: 'queue', type: 'classic', arguments: new Map() } as never
  const addressing: Addressing = (message) => (message.body.length === 0 ? 'skipped' : { target: queue, message })
  const move = new TrackedMove(clock, '1', { kind: 'amqp-queue', from: 'a', to: 'b', total: 3, startedBy: 'admin' })

  const ended = new QueueMover(deps as never, { queue, ready: 3, end: 3 }, addressing, move).run()
  await setImmediate()
  clock.pass(30_000)
  await ended
  assert.deepEqual(events.splice(0), ['release 2'])

  listeners[0]?.onEnqueued(0, 'stored')
  listeners[1]?.onEnqueued(1, 'full')
  await setImmediate()
  assert.deepEqual([events, move.report.moved], [['accept 0', 'release 1', 'close'], 1])
})
