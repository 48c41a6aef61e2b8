// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdminNode, type Page } from './admin-node.ts'

interface Slow {
  readonly clientId: string
  readonly topic: string
  readonly delayMs: number
  readonly acknowledged: boolean
}

const node = new AdminNode(['mqtt.slow_subscriptions.threshold=5ms'])

it('lists a client that is slow to acknowledge, both before and after its ack', async () => {
  assert.deepEqual(await node.get('/slow-subscriptions'), { data: [], meta: { total: 0 } })
  let acknowledge: (() => void) | undefined
  const slow = await node.connect('slow 1', {
    customHandleAcks: (_topic, _message, _packet, done) => {
      acknowledge = () => done(0)
    },
  })
  await slow.subscribeAsync('orders/+', { qos: 1 })
  await (await node.connect('quick')).publishAsync('orders/1', 'x', { qos: 1 })
  const slowest = async (acknowledged: boolean): Promise<Slow> => {
    for (;;) {
      const { data } = await node.get<Page<Slow>>('/slow-subscriptions?limit=5')
      assert.ok(data.length <= 1, 'nobody else is slow')
      if (data[0]?.acknowledged === acknowledged) return data[0]
    }
  }
  const waiting = await slowest(false)
  assert.deepEqual([waiting.clientId, waiting.topic], ['slow 1', 'orders/1'])
  while (acknowledge === undefined) await node.get('/me')
  acknowledge()
  const finished = await slowest(true)
  assert.deepEqual([finished.clientId, finished.topic], ['slow 1', 'orders/1'])
  assert.ok(waiting.delayMs >= 5 && finished.delayMs >= waiting.delayMs)
})
