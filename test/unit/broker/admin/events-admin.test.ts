// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdminNode, type Stream, take } from './admin-node.ts'

interface Event {
  readonly time: string
  readonly kind: string
  readonly clientId?: string
  readonly details: Readonly<Record<string, unknown>>
}

const node = new AdminNode()

it('streams connection, subscription, takeover and refusal events, even with $SYS/events disabled', async () => {
  const all = await node.follow<Event>('/events')
  const ofOther = await node.follow<Event>('/events?clientId=other&kind=client_disconnected,session_taken_over')
  const first = await node.connect('press 1')
  await first.subscribeAsync('a/#', { qos: 1 })
  await first.unsubscribeAsync('a/#')
  const closed = new Promise<void>((resolve) => void first.once('close', () => resolve()))
  await node.connect('press 1')
  await closed
  await node.connect('other')
  await node.connect('other')
  await assert.rejects((await node.connect('c')).publishAsync('$SYS/x', 'x', { qos: 1 }))
  const notified = (await take(all, 12)).map(({ kind, clientId }) => `${kind} ${clientId}`)
  assert.deepEqual(notified, [
    'client_connected press 1',
    'session_subscribed press 1',
    'session_unsubscribed press 1',
    'session_taken_over press 1',
    'client_disconnected press 1',
    'client_connected press 1',
    'client_connected other',
    'session_taken_over other',
    'client_disconnected other',
    'client_connected other',
    'client_connected c',
    'refused c',
  ])
  const some = await take(ofOther, 2)
  assert.deepEqual(
    some.map(({ kind, clientId, details }) => [kind, clientId, details['reason']]),
    [
      ['session_taken_over', 'other', undefined],
      ['client_disconnected', 'other', 'taken_over'],
    ],
  )
})

it('limits concurrent event streams, and frees a slot when one closes', async () => {
  assert.equal((await node.request('/events?kind=nonsense')).status, 400)
  const streams: Stream<Event>[] = []
  let refusal: Response | undefined
  while (refusal === undefined) {
    const response = await node.request('/events')
    if (response.status !== 200) refusal = response
    else streams.push({ events: undefined as never, leave: () => void response.body?.cancel() })
    assert.ok(streams.length <= 16)
  }
  assert.equal(refusal.status, 429)
  assert.equal((await node.request('/me')).status, 200, 'others are served meanwhile')
  streams[0]?.leave()
  let status = 429
  while (status === 429) status = (await node.request('/events')).status
  assert.equal(status, 200)
})
