// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { AdminNode, take } from './admin-node.ts'

interface Packet {
  readonly direction: string
  readonly clientId: string
  readonly packet: string
  readonly topic?: string
  readonly packetId?: number
  readonly filters?: readonly string[]
  readonly payload?: string
  readonly payloadBytes?: number
}

const node = new AdminNode()

const lineOf = ({ direction, clientId, packet, topic = '', filters = [], payload = '' }: Packet): string =>
  [direction, clientId, packet, topic, ...filters, payload].filter((word) => word !== '').join(' ')

it('shows the packets of one client from CONNECT to DISCONNECT, in both directions, and of no other', async () => {
  const trace = await node.follow<Packet>(`/trace?clientId=${encodeURIComponent('press 1')}`)
  const other = await node.connect('other')
  const client = await node.connect('press 1', { username: 'ann', password: 'secret of ann' })
  await client.subscribeAsync('a/#', { qos: 1 })
  const received = new Promise((resolve) => client.once('message', resolve))
  await other.publishAsync('a/1', 'ä'.repeat(80), { qos: 0 })
  await received
  await client.publishAsync('b', 'two', { qos: 1 })
  await client.endAsync()
  const packets = await take(trace, 8)
  assert.deepEqual(packets.map(lineOf), [
    'in press 1 CONNECT',
    'out press 1 CONNACK',
    'in press 1 SUBSCRIBE a/# (QoS 1)',
    'out press 1 SUBACK',
    `out press 1 PUBLISH a/1 ${'ä'.repeat(50)}`,
    'in press 1 PUBLISH b two',
    'out press 1 PUBACK',
    'in press 1 DISCONNECT',
  ])
  assert.equal(packets[4]?.payloadBytes, 160)
  assert.equal(packets[5]?.packetId, packets[6]?.packetId)
  assert.ok(!JSON.stringify(packets).includes('secret'))
})

it('starts mid-connection, and matches messages that use a topic alias', async () => {
  const [reader, writer] = [await node.connect('reader', { properties: { topicAliasMaximum: 5 } }), await node.connect('writer')]
  await reader.subscribeAsync('plant/#', { qos: 1 })
  const received = new Promise((resolve) => reader.once('message', resolve))
  await writer.publishAsync('plant/1', 'first', { qos: 1, properties: { topicAlias: 3 } })
  await received
  const ofTopic = await node.follow<Packet>('/trace?topic=plant/%2B')
  const ofAddress = await node.follow<Packet>('/trace?address=127.0.0.1&clientId=writer')
  await writer.publishAsync('elsewhere', 'x', { qos: 1 })
  await writer.publishAsync('', 'second', { qos: 1, properties: { topicAlias: 3 } })
  assert.deepEqual((await take(ofTopic, 2)).map(lineOf).sort(), ['in writer PUBLISH plant/1 second', 'out reader PUBLISH plant/1 second'])
  assert.deepEqual((await take(ofAddress, 4)).map(lineOf), [
    'in writer PUBLISH elsewhere x',
    'out writer PUBACK',
    'in writer PUBLISH plant/1 second',
    'out writer PUBACK',
  ])
})

it('requires a trace target and a bounded duration', async () => {
  for (const query of ['', '?minutes=5', '?clientId=a&minutes=61', '?topic=a%23'])
    assert.equal((await node.request(`/trace${query}`)).status, 400, query)
})
