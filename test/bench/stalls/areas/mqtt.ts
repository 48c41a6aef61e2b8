// SPDX-License-Identifier: Apache-2.0
// Single MQTT packets at the limits on size, user properties, filters and topic levels.
import { variableIntegerSize, writeVariableInteger } from '../../../../src/protocol/mqtt/codec/variable-integer.ts'
import { RawClient } from '../../../cluster/raw-client.ts'
import { MIB, type Scenario } from '../scenario.ts'

const PACKET_ID = Buffer.of(0, 1)
const NO_PROPERTIES = Buffer.of(0)

function withLength(parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const length = Buffer.alloc(variableIntegerSize(content.length))
  writeVariableInteger(length, content.length, 0)
  return Buffer.concat([length, content])
}

function string(text: string): Buffer {
  const bytes = Buffer.from(`..${text}`)
  bytes.writeUInt16BE(bytes.length - 2)
  return bytes
}

const packet = (first: number, parts: readonly Buffer[]): Buffer => Buffer.concat([Buffer.of(first), withLength(parts)])
const userProperties = (value: string): Buffer =>
  withLength(new Array(65_535).fill(Buffer.concat([Buffer.of(38), string('k'), string(value)])))
const filters = (count: number, suffix: string): Buffer[] => Array.from({ length: count }, (_, at) => string(`${at}${suffix}`))
const publish = (topic: string, properties: Buffer, payloadBytes: number): Buffer =>
  packet(0x33, [string(topic), PACKET_ID, properties, Buffer.alloc(payloadBytes, 'a')])
const subscribe = (names: readonly Buffer[], properties: Buffer = NO_PROPERTIES): Buffer =>
  packet(0x82, [PACKET_ID, properties, ...names.flatMap((name) => [name, Buffer.of(1)])])

const sends = (name: string, reply: 'puback' | 'suback' | 'unsuback' | 'disconnect', bytes: () => Buffer): Scenario => ({
  name,
  async run({ server }) {
    const { client } = await RawClient.connect(server.port, 'stalls', { protocolVersion: 5 })
    await client.sendAndFlush(bytes())
    const answer = await client.next(reply)
    // The takeover makes the end of the session part of the measurement.
    await (await RawClient.connect(server.port, 'stalls')).client.disconnect()
    client.destroy()
    return `${reply} ${answer.cmd === 'puback' || answer.cmd === 'disconnect' ? answer.reasonCode : [...new Set<unknown>(answer.granted)].join(', ')}`
  },
})

export const SCENARIOS: readonly Scenario[] = [
  sends('retained PUBLISH of 15 MiB', 'puback', () => publish('large', NO_PROPERTIES, 15 * MIB)),
  sends('PUBLISH with 65,535 user properties, 15 MiB', 'puback', () => publish('properties', userProperties('ä'.repeat(115)), 1)),
  sends('PUBLISH to 256 levels, 64 KiB', 'puback', () => publish(`${'a'.repeat(254)}/`.repeat(255), NO_PROPERTIES, 1)),
  sends('SUBSCRIBE with 65,535 user properties, 1 MiB', 'suback', () => subscribe(filters(1, ''), userProperties('ä'.repeat(5)))),
  sends('UNSUBSCRIBE of 100,000 filters, 15 MiB', 'unsuback', () =>
    packet(0xa2, [PACKET_ID, NO_PROPERTIES, ...filters(100_000, '/+/fourteen-bytes'.repeat(9))]),
  ),
  sends('SUBSCRIBE to 100,000 filters', 'suback', () => subscribe(filters(100_000, '/+/state'))),
  sends('SUBSCRIBE to 240 filters of 64 KiB', 'suback', () => subscribe(filters(240, `/${'a'.repeat(65_000)}/#`))),
  sends('SUBSCRIBE to 7,800 filters of 256 levels', 'suback', () => subscribe(filters(7_800, '/+'.repeat(255)))),
  sends('SUBSCRIBE to 30,000 filters of 256 levels, refused', 'disconnect', () => subscribe(filters(30_000, '/+'.repeat(255)))),
]
