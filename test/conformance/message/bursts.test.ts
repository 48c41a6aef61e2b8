// SPDX-License-Identifier: Apache-2.0
// Bursts from many publishers cause backpressure rather than refusals, and every kind of log stores the largest packet.
// Full tier only: its size is the point.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import { encodePublish, type PublishFields } from '../harness/wire.ts'

const STORAGE_VARIANTS = ['segment', 'rocksdb', 'memory'].map((storage, at) => ({ storage, model: at === 0 ? 'independent' : 'shared' }))
const tables = STORAGE_VARIANTS.map(
  ({ storage, model }) => `[[topic]]\nfilter = "${storage}/${model}/#"\nstorage = "${storage}"\nmodel = "${model}"\n`,
)
const SIZES = '[mqtt]\nmax_packet_size = "64MiB"\nretained_max_payload = "64MiB"\n\n[engine]\nmemory_bytes = "128MiB"\n\n'
const broker = Broker.dedicated(5, [], SIZES + tables.join('\n'))

const CLIENTS = 12
const MESSAGES = 5
const PAYLOAD = Buffer.alloc(1_000_000, 'x')

async function burst(fields: Omit<PublishFields, 'payload' | 'packetId'>): Promise<void> {
  const clients = await Promise.all(Array.from({ length: CLIENTS }, (_, at) => broker.client({ version: at % 2 === 0 ? 4 : 5 })))
  for (const client of clients) {
    for (let count = 0; count < MESSAGES; count++)
      client.send(encodePublish(client.version, { ...fields, payload: PAYLOAD, packetId: client.packetId() }))
  }
  for (const client of clients) {
    for (let count = 0; count < MESSAGES; count++) assert.ok((await client.take('puback')).reasonCode < 0x80)
    client.destroy()
  }
}

for (const { storage, model } of STORAGE_VARIANTS) {
  const name = (): string => `${storage}/${model}/${broker.name()}`

  test(`a burst of messages to a new topic is fully accepted: ${storage}, ${model}`, () => burst({ topic: name(), qos: 1 }))

  test(`a message of 40 MB is stored: ${storage}, ${model}`, async () => {
    const publisher = await broker.client()
    const payload = Buffer.alloc(40_000_000, 'x')
    assert.equal(await publisher.publish(name(), payload, { qos: 1 }), 0)
  })
}

test('a burst of retained messages is fully accepted', () => burst({ topic: `segment/shared/${broker.name()}`, qos: 1, retain: true }))
