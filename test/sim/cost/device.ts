// SPDX-License-Identifier: Apache-2.0
// A minimal MQTT client on the simulated network. It acknowledges what it receives.
import assert from 'node:assert/strict'
import { generate, type IConnectPacket, type Packet, parser } from 'mqtt-packet'
import type { Endpoint } from '../port/connection.ts'
import type { SimNetwork } from '../port/network.ts'

const PAYLOAD = Buffer.alloc(64)

export class Device {
  received = 0
  /** By packet id, and the CONNACK under 0. */
  readonly #replies = new Map<number, () => void>()
  #endpoint: Endpoint | undefined
  #packetId = 0

  static async connect(network: SimNetwork, port: number, login: Omit<IConnectPacket, 'cmd'>): Promise<Device> {
    const device = new Device()
    const input = parser().on('packet', (packet) => device.#onPacket(packet))
    network.connect(port, {
      refused: () => assert.fail('the node listens'),
      opened: (endpoint) => {
        device.#endpoint = endpoint
        device.#send({ cmd: 'connect', keepalive: 0, ...login })
        return { onData: (chunk) => void input.parse(chunk), onDrain() {}, onEnd: () => endpoint.destroy(), onClose() {} }
      },
    })
    await device.#reply()
    return device
  }

  subscribe(topic: string, qos: 0 | 1): Promise<void> {
    this.#send({ cmd: 'subscribe', messageId: ++this.#packetId, subscriptions: [{ topic, qos }] })
    return this.#reply()
  }

  /** Sends `count` messages in one write. One of QoS 2 is never released. */
  async publish(topic: string, qos: 0 | 1 | 2, { retain = false, count = 1, payload = PAYLOAD } = {}): Promise<void> {
    const message = { cmd: 'publish', topic, payload, qos, retain, dup: false } as const
    this.#send(...Array.from({ length: count }, () => ({ ...message, messageId: ++this.#packetId })))
    if (qos > 0) await this.#reply()
  }

  disconnect(): void {
    this.#send({ cmd: 'disconnect' })
  }

  #send(...packets: readonly Packet[]): void {
    this.#endpoint?.write(Buffer.concat(packets.map((packet) => generate(packet))))
  }

  #reply(): Promise<void> {
    return new Promise((resolve) => this.#replies.set(this.#packetId, resolve))
  }

  #onPacket(packet: Packet): void {
    const { messageId = 0 } = packet
    if (packet.cmd === 'connack') assert.equal(packet.returnCode, 0)
    if (packet.cmd === 'suback') assert.ok(!packet.granted.includes(0x80 as never), 'the subscription is granted')
    if (packet.cmd === 'publish') {
      this.received++
      if (packet.qos > 0) this.#send({ cmd: 'puback', messageId })
    } else this.#replies.get(messageId)?.()
  }
}
