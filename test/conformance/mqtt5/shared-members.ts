// SPDX-License-Identifier: Apache-2.0
// Members and publishers for the tests of shared subscriptions.
import assert from 'node:assert/strict'
import type { Broker } from '../harness/broker.ts'
import type { Client } from '../harness/client.ts'
import type { Packet, Publish } from '../harness/decode.ts'
import type { Properties } from '../harness/wire.ts'

export const PERSISTENT: Properties = [['sessionExpiry', 600]]

export const payloads = (packets: readonly Packet[]): readonly string[] =>
  packets.filter((packet): packet is Publish => packet.type === 'publish').map(({ payload }) => payload)

/** Connects a client and subscribes it to a group. */
export async function member(broker: Broker, name: string, options: number, properties: Properties = []): Promise<Client> {
  const client = await broker.client({ properties })
  assert.deepEqual(await client.subscribe(name, options), [options & 3])
  return client
}

export async function publishAll(publisher: Client, topic: string, count: number, qos = 1): Promise<readonly string[]> {
  const sent = Array.from({ length: count }, (_, at) => `m${at}`)
  for (const payload of sent) await publisher.publish(topic, payload, { qos })
  return sent
}
