// SPDX-License-Identifier: Apache-2.0
// What the strict client concludes about its session and its will, against a server that the test scripts.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generate, type IConnectPacket, parser } from 'mqtt-packet'
import type { Channel } from '#base/port/network'
import { DeliveryOracle } from '../../sim/checker/delivery-oracle.ts'
import type { TestMessage } from '../../sim/client/client-observer.ts'
import { MqttClient, type Will } from '../../sim/client/mqtt-client.ts'
import { SimNetwork } from '../../sim/port/network.ts'
import { Incarnation } from '../../sim/world/incarnation.ts'
import { World } from '../../sim/world/world.ts'

const PORT = 1883
const EXPIRY_MS = 10_000
/** Longer than any round trip. */
const STEP_MS = 100
const NETWORK = { delayMs: 1, splitRatio: 0, stallRatio: 0, stallMsMax: 1, windowBytes: 65_536, halfOpenRatio: 0 }

async function setUp(version: 4 | 5 = 5) {
  const world = new World({ seed: 1 })
  const network = new SimNetwork(world, world.random.stream('network'), NETWORK)
  const incarnation = new Incarnation(1, 1)
  const connects: { readonly packet: IConnectPacket; readonly channel: Channel }[] = []
  const listener = network.forIncarnation(incarnation).listener({ transport: 'tcp', host: '127.0.0.1', port: PORT })
  await listener.start((channel) => {
    const reader = parser({ protocolVersion: version })
    reader.on('packet', (packet) => packet.cmd === 'connect' && connects.push({ packet, channel }))
    return { onData: (chunk) => void reader.parse(chunk), onDrain() {}, onEnd() {}, onClose() {} }
  })
  const server = { incarnations: 1, deaths: 0, mayLag: false }
  const oracle = new DeliveryOracle(server, () => world.nowMs)
  const session = { id: 'c', version, port: () => PORT, sessionExpirySeconds: EXPIRY_MS / 1000, keepAliveSeconds: 0 }
  const flow = { window: 10, reuseIds: false, receiveMaximum: 10, acknowledgeDelayMs: 0, topicAliasMaximum: 0, assignsAliases: false }
  const client = new MqttClient(world, network, world.random.stream('client'), { ...session, ...flow }, oracle, server)
  const step = (act: () => void, by?: Incarnation): Promise<void> => {
    world.schedule('client', by, 0, act)
    return world.runFor(STEP_MS)
  }
  const latest = () => connects.at(-1) ?? assert.fail('the client has connected')
  return {
    world,
    client,
    oracle,
    step,
    /** Sends CONNECT, and resolves with its Clean Start flag. */
    async connect(cleanStart: boolean, will?: Will): Promise<boolean | undefined> {
      await step(() => client.connect(cleanStart, will))
      return latest().packet.clean
    },
    accept(sessionPresent: boolean): Promise<void> {
      const connack = generate({ cmd: 'connack', sessionPresent, returnCode: 0, reasonCode: 0 }, { protocolVersion: version })
      return step(() => latest().channel.write(connack), incarnation)
    },
    drop: () => step(() => client.drop('reset')),
  }
}

it('a CONNACK that is read late does not make the session live longer', async () => {
  const findsNoSessionAt = async (atMs: number): Promise<void> => {
    const { world, connect, accept, drop } = await setUp()
    await connect(true)
    await world.runFor(EXPIRY_MS / 2)
    await accept(false)
    await drop()
    await world.runFor(atMs - world.nowMs)
    await connect(false)
    await accept(false)
  }
  await findsNoSessionAt(1.1 * EXPIRY_MS)
  await assert.rejects(findsNoSessionAt(0.9 * EXPIRY_MS), /the session is lost/)
})

for (const [what, cleanStart, offlineMs, startsClean] of [
  ['a clean start', true, 0, true],
  ['a CONNECT that may have found the session expired', false, EXPIRY_MS, true],
  ['a CONNECT within the Session Expiry Interval', false, 0, false],
] as const)
  it(`if ${what} gets no answer, the next connection ${startsClean ? 'starts clean' : 'resumes'}`, async () => {
    const { world, connect, accept, drop } = await setUp()
    await connect(true)
    await accept(false)
    await drop()
    await world.runFor(offlineMs)
    assert.equal(await connect(cleanStart), cleanStart)
    await drop()
    assert.equal(await connect(false), startsClean)
  })

it('an MQTT 3.1.1 server may publish the will in spite of DISCONNECT only if a PUBLISH before it was unanswered', async () => {
  const deliverWill = async (publishes: boolean): Promise<void> => {
    const { client, oracle, step, connect, accept, drop } = await setUp(4)
    const will: TestMessage = { publisher: 'c', sequence: 0, topic: 't', qos: 1, retain: false, payload: 'will' }
    oracle.subscribeSent('listener', 't', 1)
    await connect(true, { message: will, delaySeconds: 0 })
    await accept(false)
    if (publishes) await step(() => client.publish({ ...will, sequence: 1, payload: 'refused' }))
    await step(() => client.disconnect())
    await drop()
    oracle.delivered('listener', { ...will, duplicate: false, lifetimeSeconds: undefined, supportsExpiry: false, connectingSinceMs: 0 })
  }
  await deliverWill(true)
  await assert.rejects(deliverWill(false), /said goodbye/)
})
