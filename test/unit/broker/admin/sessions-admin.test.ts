// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { eventually } from '../../../cluster/eventually.ts'
import { AdminNode } from './admin-node.ts'

interface Session {
  readonly subscriptions: readonly { readonly filter: string }[]
  readonly waiting: { readonly messages: number; readonly isMore: boolean; readonly estimate?: number }
}

const node = new AdminNode()

it('a session shows its subscriptions, whether persistent or not, and its backlog while offline', async () => {
  const persistent = { clean: false, properties: { sessionExpiryInterval: 3600 } }
  const [short, long] = [await node.connect('short', {}), await node.connect('long', persistent)]
  for (const client of [short, long]) await client.subscribeAsync('plant/#', { qos: 1 })
  const filtersOf = async (clientId: string) => (await node.get<Session>(`/sessions/${clientId}`)).subscriptions.map(({ filter }) => filter)
  for (const clientId of ['short', 'long']) assert.deepEqual(await filtersOf(clientId), ['plant/#'], clientId)

  await long.endAsync()
  await short.publishAsync('plant/1', 'x', { qos: 1 })
  assert.deepEqual(await filtersOf('long'), ['plant/#'])
  assert.equal((await node.get<Session>('/sessions/long')).waiting.messages, 1)
})

const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } }
const queuedFor = async (clientId: string, limit: number): Promise<string[]> =>
  (await node.all<{ readonly payload: string }>(`/sessions/${clientId}/messages`, limit)).map(({ payload }) => payload)

async function listedBacklog(clientId: string) {
  const [session] = await node.all<Session>(`/session-backlogs?clientId=${clientId}`, 10)
  return [session?.waiting.messages, session?.waiting.isMore]
}

async function subscribeAndLeave(clientId: string): Promise<void> {
  const client = await node.connect(clientId, PERSISTENT)
  await client.subscribeAsync({ [`${clientId}/#`]: { qos: 1 }, [`${clientId}/1`]: { qos: 1 }, unqueued: { qos: 0 } })
  await client.endAsync()
  await eventually(async () => assert.equal((await node.get<{ connected: boolean }>(`/sessions/${clientId}`)).connected, false))
}

it('the queued messages of a session are exactly those that its client then receives', async () => {
  const publisher = await node.connect('publisher')
  await publisher.publishAsync('meter/1', 'before the subscription', { qos: 1 })
  await subscribeAndLeave('meter')
  await publisher.publishAsync('meter/1', 'expired', { qos: 1, properties: { messageExpiryInterval: 1 } })
  await publisher.publishAsync('meter/1', 'QoS 0')
  await publisher.publishAsync('unqueued', 'QoS 0 subscription', { qos: 1 })
  const payloads = [...'abcdefghijk']
  for (const [at, payload] of payloads.entries()) await publisher.publishAsync(`meter/${at % 5}`, payload, { qos: 1 })

  await eventually(async () => assert.deepEqual(await listedBacklog('meter'), [11, false]), { intervalMs: 250 })
  assert.deepEqual((await queuedFor('meter', 3)).sort(), payloads)
  assert.equal((await node.request('/sessions/meter/messages?after=x')).status, 400)
  assert.equal((await node.request('/sessions/nobody/messages')).status, 404)

  const received: string[] = []
  await node.connect('meter', {
    ...PERSISTENT,
    customHandleAcks: (_topic, payload, _packet, done) => {
      received.push(String(payload))
      done(0)
    },
  })
  await eventually(async () => assert.deepEqual([received.toSorted(), await queuedFor('meter', 3)], [payloads, []]))
})

it('the list gives a lower bound for a long or large backlog, whose messages can all be paged through', async () => {
  const publisher = await node.connect('bulk')
  for (const [clientId, count, size] of [
    ['many', 1001, 4],
    ['large', 12, 600_000],
  ] as const) {
    await subscribeAndLeave(clientId)
    const numbers = Array.from({ length: count }, (_, at) => String(at))
    await Promise.all(numbers.map((number) => publisher.publishAsync(`${clientId}/1`, number.padEnd(size), { qos: 1 })))
    const [counted, isMore] = await listedBacklog(clientId)
    assert.ok(isMore === true && Number(counted) > 0 && Number(counted) < count, `${clientId}: ${counted}`)
    const [listed] = await node.all<Session>(`/session-backlogs?clientId=${clientId}`, 10)
    assert.ok(Number(listed?.waiting.estimate) > Number(counted), JSON.stringify(listed))
    assert.deepEqual(
      (await queuedFor(clientId, 400)).map((payload) => payload.trim()),
      numbers,
    )
  }
})
