// SPDX-License-Identifier: Apache-2.0
// A persistent session gets the messages published while it was offline, including those published during the disconnect.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '../harness/broker.ts'
import type { Packet, Publish } from '../harness/decode.ts'
import { encodeDisconnect, encodeSubscribe } from '../harness/wire.ts'

const broker = Broker.shared(5)
const COUNT = 60
const ROUNDS = 10

const payloadsOf = (packets: readonly Packet[]): readonly string[] =>
  packets.filter((packet): packet is Publish => packet.type === 'publish').map(({ payload }) => payload)

test('no message is lost when a client disconnects while its last SUBSCRIBE is in flight', async () => {
  for (let round = 0; round < ROUNDS; round++) {
    const topic = broker.name()
    const { client: leaving, clientId } = await broker.persistent()
    await leaving.subscribe(topic, 1)
    const publisher = await broker.client()
    const publishing = (async () => {
      for (let at = 0; at < COUNT; at++) await publisher.publish(topic, String(at), { qos: 1 })
    })()
    const before = payloadsOf(await leaving.receiveUntil(String(round)))
    leaving.send(encodeSubscribe(5, leaving.packetId(), [{ filter: broker.name(), options: 1 }]), encodeDisconnect())
    const last = payloadsOf(await leaving.untilClosed())
    await publishing
    const { client: back, connack } = await broker.persistent({ clientId })
    assert.equal(connack.sessionPresent, true)
    const after = payloadsOf(await back.receiveUntil(String(COUNT - 1)))
    const got = new Set([...before, ...last, ...after].map(Number))
    assert.deepEqual(
      [...got].sort((a, b) => a - b),
      Array.from({ length: COUNT }, (_, at) => at),
      `round ${round}`,
    )
  }
})
