// SPDX-License-Identifier: Apache-2.0
// A delivery without an acknowledgement timeout is reported when RabbitMQ would have requeued it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AckTimeout } from '../../../../src/protocol/amqp/channel/ack-timeout.ts'
import { type Delivery, Unacked } from '../../../../src/protocol/amqp/channel/unacked.ts'
import { HandClock } from '../../hand-clock.ts'

for (const [consumerTimeout, expected] of [
  [Number.POSITIVE_INFINITY, 1],
  [7_200_000, 0],
])
  test(`with a timeout of ${consumerTimeout} ms, holding a message for an hour logs ${expected} warnings`, () => {
    const clock = new HandClock()
    const warnings: string[] = []
    const refusals = { log: (_client: unknown, what: string) => warnings.push(what) }
    const deps = { ports: { clock }, config: () => ({ amqp: { consumerTimeout } }), shared: { observers: { refusals } } }
    const unacked = new Unacked(() => {})
    unacked.add({ tag: 1, queue: { name: 'jobs', arguments: new Map() } } as unknown as Delivery)
    new AckTimeout(deps as never, 1, unacked, () => assert.fail('the channel stays open')).start()

    for (let minute = 1; minute <= 60; minute++) {
      clock.pass(60_000)
      if (minute < 30) assert.equal(warnings.length, 0)
    }
    assert.equal(warnings.filter((text) => text.includes('amqp.consumer_timeout')).length, expected)
  })
