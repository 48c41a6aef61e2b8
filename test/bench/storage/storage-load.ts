// SPDX-License-Identifier: Apache-2.0
// Closed-loop producers of 1 KiB messages that cost little CPU time: each sends the same encoded bytes again and again.
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:net'
import { generate } from 'mqtt-packet'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { WireClient } from '../../cluster/kafka/wire-client.ts'
import type { TestScope } from '../../cluster/server-process.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'

export const PAYLOAD_BYTES = 1024
export const PARTITIONS = 4

/** The size of CONNACK and PUBACK in MQTT 3.1.1. */
const REPLY_BYTES = 4
const DISTINCT_MESSAGES = 500
const KAFKA = { producers: 8, inFlight: 5 }

const payloads = Array.from({ length: DISTINCT_MESSAGES }, () => randomBytes(PAYLOAD_BYTES))

/** Publishes at QoS 1 until `endMs`, with `window` messages in flight. Resolves with the number of acknowledgements, when all have come. */
export async function publishMqtt(port: number, topic: string, window: number, endMs: number, onAck?: () => void): Promise<number> {
  const packets = Buffer.concat(
    payloads.map((payload, at) => generate({ cmd: 'publish', topic, payload, qos: 1, dup: false, retain: false, messageId: at + 1 })),
  )
  const packetBytes = packets.length / DISTINCT_MESSAGES
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  socket.write(generate({ cmd: 'connect', clientId: '', clean: true, keepalive: 0, protocolVersion: 4 }))
  let sent = 0
  let receivedBytes = 0
  const acknowledged = (): number => Math.floor(receivedBytes / REPLY_BYTES) - 1
  socket.on('data', ({ length }: Buffer) => {
    receivedBytes += length
    onAck?.()
    while (performance.now() < endMs && sent - acknowledged() < window) {
      const first = sent % DISTINCT_MESSAGES
      const count = Math.min(window - (sent - acknowledged()), DISTINCT_MESSAGES - first)
      socket.write(packets.subarray(first * packetBytes, (first + count) * packetBytes))
      sent += count
    }
    if (acknowledged() === sent) socket.end()
  })
  await once(socket, 'close')
  if (acknowledged() < sent) throw new Error(`a publisher to ${topic} was disconnected`)
  return sent
}

/** Produces batches of 500 messages until `endMs`. Resolves with the number of stored messages. */
export async function produceKafka(scope: TestScope, port: number, name: string, endMs: number): Promise<number> {
  const records = sentBatch(payloads.map((value) => ({ value })))
  let stored = 0
  const produce = async (wire: WireClient, index: number): Promise<void> => {
    do {
      const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topics: [{ name, partitions: [{ index, records }] }] }
      if ((await wire.call(PRODUCE, request, 9)).topics[0]?.partitions[0]?.error === 0) stored += DISTINCT_MESSAGES
    } while (performance.now() < endMs)
  }
  const wires = await Promise.all(Array.from({ length: KAFKA.producers }, () => WireClient.connect(scope, port)))
  await Promise.all(wires.flatMap((wire, at) => Array.from({ length: KAFKA.inFlight }, () => produce(wire, at % PARTITIONS))))
  for (const { socket } of wires) socket.destroy()
  return stored
}
