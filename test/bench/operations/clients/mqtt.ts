// SPDX-License-Identifier: Apache-2.0
// An MQTT 5 client that acknowledges and counts what it receives, and publishes packets that were encoded beforehand.
import assert from 'node:assert/strict'
import type { Duplex } from 'node:stream'
import { generate, type IPublishPacket, type Packet, type QoS } from 'mqtt-packet'
import { slicesOf } from '#base/collection/slices'
import { type ConnectOptions, RawClient } from '../../../cluster/raw-client.ts'
import { type Run, sample, times, unique } from '../operation.ts'
import { Counter } from './counter.ts'

export interface DeviceOptions extends ConnectOptions {
  readonly node?: number
  /** Replaces the TCP connection. */
  readonly stream?: Duplex
  /** Lets several devices count together. */
  readonly received?: Counter
}

export type Message = Pick<IPublishPacket, 'topic'> & Partial<IPublishPacket>

/** The publishes that are sent in one write, and acknowledged before the next. */
export interface Burst {
  readonly bytes: Buffer
  readonly acknowledgements: number
}

export const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 3600 } } as const
const ANSWER = { puback: 0x40, pubrec: 0x50, pubrel: 0x62, pubcomp: 0x70 } as const

/** Messages have QoS 1 and a sample payload by default. */
export const burstsOf = (messages: readonly Message[], length = 500): Burst[] =>
  [...slicesOf(messages, length)].map((slice) => {
    const packets = slice.map(
      (message, at) => ({ cmd: 'publish', qos: 1, dup: false, retain: false, payload: sample(at), messageId: at + 1, ...message }) as const,
    )
    return {
      bytes: Buffer.concat(packets.map((packet) => generate(packet, { protocolVersion: 5 }))),
      acknowledgements: packets.filter(({ qos }) => qos > 0).length,
    }
  })

/** Messages to `topics` topics below `root`, in rotation. */
export const spread = (root: string, count: number, topics = 100): Message[] => times(count, (at) => ({ topic: `${root}/${at % topics}` }))

export class Device {
  readonly raw: RawClient
  readonly received: Counter
  isResumed = false
  readonly #acknowledged = new Counter()
  #answers: number[] = []

  private constructor(raw: RawClient, received: Counter) {
    this.raw = raw
    this.received = received
    raw.onPacket = (packet) => this.#handle(packet)
  }

  static async connect({ server, scope }: Pick<Run, 'server' | 'scope'>, options: DeviceOptions = {}): Promise<Device> {
    const { node, stream, received = new Counter(), clientId = unique('device-'), ...rest } = options
    const device = new Device(stream ? RawClient.over(stream, 5) : await RawClient.open(server.port('mqtt', node), 5), received)
    scope.after(() => device.raw.destroy())
    const login = server.login && { username: server.login.username, password: Buffer.from(server.login.password) }
    const { reasonCode, sessionPresent } = await device.raw.handshake(clientId, { keepalive: 600, ...login, ...rest })
    assert.equal(reasonCode, 0)
    device.isResumed = sessionPresent
    return device
  }

  /** Connects to the consumers' node, and subscribes. */
  static async subscriber(run: Run, filter: string, qos: QoS = 1, options: DeviceOptions = {}): Promise<Device> {
    const device = await Device.connect(run, { node: 1, ...options })
    await device.subscribe([filter], qos)
    return device
  }

  async subscribe(filters: readonly string[], qos: QoS = 1): Promise<void> {
    this.raw.send({ cmd: 'subscribe', messageId: 1, subscriptions: filters.map((topic) => ({ topic, qos })) })
    assert.deepEqual(new Set((await this.raw.next('suback')).granted as number[]), new Set([qos]))
  }

  async unsubscribe(filter: string): Promise<void> {
    this.raw.send({ cmd: 'unsubscribe', messageId: 1, unsubscriptions: [filter] })
    assert.deepEqual((await this.raw.next('unsuback')).granted, [0])
  }

  async publish(bursts: readonly Burst[]): Promise<void> {
    for (const { bytes, acknowledgements } of bursts) {
      this.raw.sendBytes(bytes)
      await this.#acknowledged.take(acknowledgements)
    }
  }

  /** Sends the pending acknowledgements first. */
  async disconnect(): Promise<void> {
    this.#flush()
    await this.raw.disconnect()
  }

  #handle(packet: Packet): boolean {
    if (packet.cmd === 'publish') {
      if (packet.qos > 0) this.#answer(packet.qos === 1 ? ANSWER.puback : ANSWER.pubrec, packet)
      if (packet.qos < 2) this.received.add()
    } else if (packet.cmd === 'pubrel') {
      this.#answer(ANSWER.pubcomp, packet)
      this.received.add()
    } else if (packet.cmd !== 'puback' && packet.cmd !== 'pubrec' && packet.cmd !== 'pubcomp') return false
    else if ((packet.reasonCode ?? 0) >= 0x80) this.#acknowledged.fail(new Error(`a publish was refused with ${packet.reasonCode}`))
    else if (packet.cmd === 'pubrec') this.#answer(ANSWER.pubrel, packet)
    else this.#acknowledged.add()
    return true
  }

  #answer(head: number, { messageId = 0 }: Packet): void {
    if (this.#answers.length === 0) process.nextTick(() => this.#flush())
    this.#answers.push(head, 2, messageId >> 8, messageId & 0xff)
  }

  #flush(): void {
    if (this.#answers.length > 0) this.raw.sendBytes(Buffer.from(this.#answers))
    this.#answers = []
  }
}

/** Publishes through a connection of its own. */
export async function publish(run: Pick<Run, 'server' | 'scope'>, messages: readonly Message[] | readonly Burst[]): Promise<void> {
  const device = await Device.connect(run)
  await device.publish(messages.every((message) => 'bytes' in message) ? messages : burstsOf(messages as readonly Message[]))
  await device.disconnect()
}

/** Bursts of `count` messages to 100 topics. One encoded burst is repeated. */
export function bulk(root: string, count: number): Burst[] {
  const [length, rest] = [500, count % 500]
  const full = burstsOf(spread(root, length))
  return [...times((count - rest) / length, () => full).flat(), ...burstsOf(spread(root, rest))]
}
