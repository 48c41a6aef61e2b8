// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdminNode } from './admin-node.ts'

interface Group {
  readonly name: string
  readonly members: { readonly connected: number; readonly away: number }
  readonly inFlight: number
  readonly waiting: { readonly messages: number; readonly isMore: boolean }
}

const node = new AdminNode()
const figures = ({ name, members, inFlight, waiting }: Group) => [name, members.connected, members.away, inFlight, waiting.messages]

it('lists shared subscriptions with their members and backlog', async () => {
  const persistent = { clean: false, properties: { sessionExpiryInterval: 3600 } }
  const [worker, other, publisher] = [
    await node.connect('worker', persistent),
    await node.connect('other'),
    await node.connect('publisher'),
  ]
  await worker.subscribeAsync({ '$share/press/orders/#': { qos: 1 }, '$share/a/x': { qos: 0 } })
  await other.subscribeAsync({ '$share/press/orders/#': { qos: 1 }, '$share/press/other/#': { qos: 1 } })
  const groups = () => node.all<Group>('/shared-groups', 2)
  assert.deepEqual((await groups()).map(figures), [
    ['$share/a/x', 1, 0, 0, 0],
    ['$share/press/orders/#', 2, 0, 0, 0],
    ['$share/press/other/#', 1, 0, 0, 0],
  ])
  await other.endAsync()
  await worker.endAsync()
  const away = async () => (await groups()).map(figures)
  while ((await away()).length !== 2 || (await away()).some(([, connected]) => connected !== 0));
  for (const topic of ['orders/1', 'orders/2', 'elsewhere', 'orders/3']) await publisher.publishAsync(topic, 'x', { qos: 1 })
  await publisher.publishAsync('orders/4', 'x', { qos: 0 })
  assert.deepEqual(await away(), [
    ['$share/a/x', 0, 1, 0, 0],
    ['$share/press/orders/#', 0, 1, 0, 3],
  ])
})
