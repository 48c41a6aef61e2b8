// SPDX-License-Identifier: Apache-2.0
// The packets sent to the remote broker on one connection, with a store that the test completes.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generate, type Packet, parser } from 'mqtt-packet'
import type { SocketAddress, SocketHandler } from '#base/port/source-client'
import { MQTT_SOURCE } from '../../../../../src/connector/source/mqtt/mqtt-source.ts'
import { MQTT_SETTINGS } from '../../../../../src/connector/source/mqtt/settings.ts'
import type { Ingress, Receiver, SourceEnd } from '../../../../../src/connector/source/source.ts'
import { HandClock } from '../../../hand-clock.ts'

const UNUSED_SERVICES = {
  drain: undefined,
  kafka: { open: () => assert.fail('no Kafka client is needed') },
  reportBacklog: () => {},
  reportTrouble: () => {},
}

interface SetUp {
  /** CPU time that publishing one message takes. */
  readonly publishMs?: number
  readonly settings?: Readonly<Record<string, unknown>>
  /** The packet ids of QoS 2 messages that are already stored. */
  readonly sequences?: readonly number[]
  readonly filtersBefore?: readonly string[]
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** An open connection. `takeSent` gives the packets that the connector has sent since the last check. */
async function connected({ publishMs = 0, settings = {}, sequences = [], filtersBefore = ['plant/#'] }: SetUp = {}) {
  const options = { protocolVersion: settings['version'] === '3.1.1' ? 4 : 5 } as never
  const sent: Packet[] = []
  const reader = parser(options)
  reader.on('packet', (packet: Packet) => sent.push(packet))
  const clock = new HandClock(1_000_000)
  const calls: string[] = []
  let address: SocketAddress | undefined
  let handler: SocketHandler | undefined
  const services = {
    name: 'in',
    cluster: 'c1',
    filtersBefore,
    ...UNUSED_SERVICES,
    clock,
    hashing: { hmac: () => Buffer.alloc(0), isEqual: () => false },
    kafkaClusterId: async () => undefined,
    connectionsOf: async () => [],
    messageBytesMax: 1000,
    socket: (to: SocketAddress, given: SocketHandler) => {
      address = to
      handler = given
      const write = (bytes: Buffer): boolean => {
        reader.parse(bytes)
        return true
      }
      return { write, pause: () => {}, resume: () => {}, destroy: () => {} }
    },
  }
  const ingress: Ingress = {
    take: ({ topic, qos }, sequence, tag) => {
      clock.nowMs += publishMs
      calls.push(`take ${tag} ${topic} qos ${qos} sequence ${sequence}`)
    },
    sequences: async () => new Set(sequences),
    release: async (sequence) => void calls.push(`release ${sequence}`),
    forget: async () => void calls.push('forget'),
    skip: () => calls.push('skip'),
    lose: (reason) => calls.push(`lose ${reason}`),
    throttled: () => undefined,
    quotaRefusal: () => undefined,
    reportHealthy: () => calls.push('worked'),
  }
  const parsed = MQTT_SETTINGS.parse({ url: 'mqtt://other:1884', ...settings })
  const source = MQTT_SOURCE.open(parsed, ['plant/#'], services)
  let receiver: Receiver | undefined
  const end: Promise<SourceEnd> = source.receive((given) => {
    receiver = given
    return ingress
  })
  await turn()
  handler?.opened()
  const takeSent = (): string[] => sent.splice(0).map(wordsOf)
  const fromBroker = async (...packets: readonly object[]): Promise<void> => {
    for (const packet of packets) handler?.received(generate(packet as Packet, options))
    await turn()
  }
  return {
    handler: handler as SocketHandler,
    subscription: receiver as Receiver,
    clock,
    end,
    takeSent,
    fromBroker,
    calls,
    address: address as SocketAddress,
  }
}

function wordsOf(packet: Packet): string {
  if (packet.cmd === 'subscribe') return `subscribe ${JSON.stringify(packet.subscriptions)}`
  if (packet.cmd === 'unsubscribe') return `unsubscribe ${packet.unsubscriptions}`
  if (packet.cmd === 'connect') return `connect ${packet.clientId} clean ${packet.clean}`
  return packet.messageId === undefined ? packet.cmd : `${packet.cmd} ${packet.messageId}`
}

const CONNACK = { cmd: 'connack', reasonCode: 0, sessionPresent: true }
const publish = (messageId: number, qos: number, rest: object = {}): object => ({
  cmd: 'publish',
  topic: 'plant/1',
  payload: Buffer.from('x'),
  qos,
  messageId,
  dup: false,
  retain: false,
  ...rest,
})

it('subscribes in a persistent session, and unsubscribes from previous filters', async () => {
  const { takeSent, fromBroker, calls, address } = await connected({ filtersBefore: ['old/#', 'plant/#'] })
  assert.deepEqual([address.host, address.port, address.tls], ['other', 1884, undefined])
  assert.deepEqual(takeSent(), ['connect robustmq-c1-in clean false'])
  await fromBroker(CONNACK)
  const subscriptions = '[{"topic":"plant/#","qos":2,"nl":false,"rap":true,"rh":1}]'
  assert.deepEqual(takeSent(), ['unsubscribe old/#', `subscribe ${subscriptions}`])
  await fromBroker({ cmd: 'suback', messageId: 1, granted: [2] })
  assert.deepEqual(calls, ['worked'])
})

it('acknowledges stored messages in arrival order', async () => {
  const { subscription, takeSent, fromBroker, calls } = await connected()
  await fromBroker(CONNACK, publish(7, 1), publish(8, 2), publish(9, 1))
  takeSent()
  assert.deepEqual(calls, ['take 0 plant/1 qos 1 sequence -1', 'take 1 plant/1 qos 2 sequence 8', 'take 2 plant/1 qos 1 sequence -1'])
  subscription.settled(2, true)
  subscription.settled(1, true)
  assert.deepEqual(takeSent(), [], 'the first one is not stored yet')
  subscription.settled(0, true)
  assert.deepEqual(takeSent(), ['puback 7', 'pubrec 8', 'puback 9'])
  await fromBroker({ cmd: 'pubrel', messageId: 8 })
  assert.deepEqual([calls.at(-1), takeSent()], ['release 8', ['pubcomp 8']])
})

it('does not store a message of QoS 2 again that another node has stored', async () => {
  const { takeSent, fromBroker, calls } = await connected({ sequences: [8] })
  await fromBroker(CONNACK, publish(8, 2, { dup: true }))
  assert.deepEqual(calls, [])
  assert.equal(takeSent().at(-1), 'pubrec 8')
})

it('treats a reused packet id as a new message', async () => {
  const { fromBroker, calls } = await connected({ sequences: [8] })
  await fromBroker(CONNACK, publish(8, 2), publish(9, 1))
  assert.deepEqual(calls, ['release 8', 'take 0 plant/1 qos 2 sequence 8', 'take 1 plant/1 qos 1 sequence -1'])
})

it('forgets the packet ids of a session that the remote broker has lost, before it subscribes', async () => {
  const { takeSent, fromBroker, calls } = await connected({ sequences: [8] })
  takeSent()
  await fromBroker({ ...CONNACK, sessionPresent: false })
  assert.deepEqual(calls, ['forget'])
  assert.match(takeSent().join(), /^subscribe/)
})

it('skips messages that have already passed through this cluster', async () => {
  const { takeSent, fromBroker, calls } = await connected()
  const been = { properties: { userProperties: { 'robustmq-via': 'c1' } } }
  const passed = { properties: { userProperties: { 'robustmq-hops': '1', 'robustmq-via': 'c1/there:1883' } } }
  await fromBroker(CONNACK, publish(7, 1, been), publish(8, 1, passed))
  assert.deepEqual(calls, ['skip', 'skip'])
  assert.deepEqual(takeSent().slice(-2), ['puback 7', 'puback 8'])
})

for (const chunkBytes of [1, 1000, 1_000_000])
  it(`counts a message above the size limit as lost, and reads on, in chunks of ${chunkBytes} bytes`, async () => {
    const { handler, subscription, takeSent, fromBroker, calls } = await connected()
    await fromBroker(CONNACK)
    takeSent()
    const packets = [publish(1, 1), publish(2, 1, { payload: Buffer.alloc(100_000) }), publish(3, 1)]
    const bytes = Buffer.concat(packets.map((packet) => generate(packet as Packet, { protocolVersion: 5 } as never)))

    for (let at = 0; at < bytes.length; at += chunkBytes) handler.received(bytes.subarray(at, at + chunkBytes))
    for (const tag of [0, 2]) subscription.settled(tag, true)

    assert.deepEqual(calls, [
      'take 0 plant/1 qos 1 sequence -1',
      "lose a message of 100012 bytes on 'plant/1' exceeds mqtt.max_packet_size",
      'take 2 plant/1 qos 1 sequence -1',
    ])
    assert.deepEqual(takeSent(), ['puback 1', 'puback 2', 'puback 3'])
  })

for (const hex of ['30ffffffff01', '3003000561', '3603000161', '30060001610123ff', '2003000001'])
  it(`disconnects from a broker that sends ${hex}`, async () => {
    const { handler, end } = await connected()
    handler.received(Buffer.from(hex, 'hex'))
    assert.match((await end).reason, /malformed packet/)
  })

it('disconnects when a message cannot be stored, so that it is redelivered', async () => {
  const { subscription, end, takeSent, fromBroker } = await connected()
  await fromBroker(CONNACK, publish(7, 1))
  takeSent()
  subscription.settled(0, false)
  assert.equal((await end).kind, 'retry')
  assert.deepEqual(takeSent(), ['disconnect'])
})

for (const [name, packet, kind] of [
  ['a wrong password', { ...CONNACK, reasonCode: 0x86, sessionPresent: false }, 'blocked'],
  ['a server that is busy', { ...CONNACK, reasonCode: 0x89, sessionPresent: false }, 'retry'],
  ['an unknown version', { ...CONNACK, reasonCode: 0x84, sessionPresent: false }, 'blocked'],
  ['another client with its id', { cmd: 'disconnect', reasonCode: 0x8e }, 'retry'],
] as const)
  it(`distinguishes ${name} from other failures`, async () => {
    const { end, fromBroker } = await connected()
    await fromBroker(packet)
    assert.equal((await end).kind, kind)
  })

it('is blocked when the remote broker refuses the filter', async () => {
  const { end, fromBroker } = await connected()
  await fromBroker(CONNACK, { cmd: 'suback', messageId: 1, granted: [0x87] })
  assert.deepEqual(await end, { kind: 'blocked', reason: 'the remote broker refuses the subscription to plant/#' })
})

it('pings within the Server Keep Alive', async () => {
  const { takeSent, fromBroker, clock } = await connected()
  await fromBroker({ ...CONNACK, properties: { serverKeepAlive: 10 } }, { cmd: 'suback', messageId: 1, granted: [2] })
  takeSent()
  clock.pass(9000)
  assert.deepEqual(takeSent(), ['pingreq'])
})

it('yields to the event loop between costly messages, in order', async () => {
  const { fromBroker, calls, clock } = await connected({ publishMs: 20 })
  await fromBroker(CONNACK, publish(1, 2), publish(2, 2), publish(3, 2))
  for (const id of [1, 2, 3]) {
    assert.deepEqual(calls.splice(0), [`take ${id - 1} plant/1 qos 2 sequence ${id}`])
    clock.endTurn()
    await turn()
  }
})
