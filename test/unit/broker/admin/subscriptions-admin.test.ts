// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdminNode, type Page } from './admin-node.ts'

interface Subscription {
  readonly clientId: string
  readonly node?: number
  readonly filter: string
  readonly shareGroup?: string
  readonly qos: number
}

const node = new AdminNode()
const named = (subscriptions: readonly Subscription[]): readonly string[] =>
  subscriptions.map(({ clientId, node, filter }) => `${node === undefined ? 'away' : 'here'} ${clientId} ${filter}`)

it('lists subscriptions of online and offline clients at any page size', async () => {
  const persistent = { clean: false, properties: { sessionExpiryInterval: 3600 } }
  const [first, second, gone] = [await node.connect('ä=1', persistent), await node.connect('b'), await node.connect('away 1', persistent)]
  await first.subscribeAsync({ 'plant/+/heat': { qos: 1 }, 'a=b': { qos: 0 }, '$share/press/plant/#': { qos: 2 } })
  await second.subscribeAsync('#')
  await gone.subscribeAsync({ 'plant/#': { qos: 1 }, x: { qos: 1 }, y: { qos: 1 } })
  await gone.endAsync()
  const expected = [
    'here b #',
    'here ä=1 $share/press/plant/#',
    'here ä=1 a=b',
    'here ä=1 plant/+/heat',
    'away away 1 plant/#',
    'away away 1 x',
    'away away 1 y',
  ]
  for (const limit of [1, 2, 3, 7, 100]) assert.deepEqual(named(await node.all('/subscriptions', limit)), expected, `limit ${limit}`)
  const whole = await node.get<Page<Subscription>>('/subscriptions?limit=7')
  assert.equal(whole.meta.next, undefined, 'no page follows a full one without more')

  const ofTopic = await node.all<Subscription>(`/subscriptions?topic=${encodeURIComponent('plant/1/heat')}`, 2)
  assert.deepEqual(named(ofTopic), ['here b #', 'here ä=1 $share/press/plant/#', 'here ä=1 plant/+/heat', 'away away 1 plant/#'])
  const ofGroup = await node.all<Subscription>(`/subscriptions?filter=${encodeURIComponent('$share/press/plant/#')}`, 2)
  assert.deepEqual(
    ofGroup.map(({ clientId, shareGroup, qos }) => [clientId, shareGroup, qos]),
    [['ä=1', 'press', 2]],
  )
  assert.deepEqual(named(await node.all('/subscriptions?clientId=away%201', 2)), expected.slice(4))
  assert.deepEqual(named(await node.all(`/subscriptions?clientId=${encodeURIComponent('ä=1')}`, 1)), expected.slice(1, 4))
  assert.deepEqual(await node.all('/subscriptions?clientId=nobody', 2), [])
})

it('rejects invalid paging parameters and topics', async () => {
  for (const query of ['after=x', 'after=c5:abc', 'after=c1:ab', 'topic=a/%23', 'limit=0'])
    assert.equal((await node.request(`/subscriptions?${query}`)).status, 400, query)
})
