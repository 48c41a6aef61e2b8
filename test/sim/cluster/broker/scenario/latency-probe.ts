// SPDX-License-Identifier: Apache-2.0
// A publisher of sequential QoS 1 messages that measures the longest gap between acknowledgements.
import { ClientConnection } from '../../../client/client-connection.ts'
import type { SimNetwork } from '../../../port/network.ts'
import type { SimRandom } from '../../../world/random.ts'
import { SimFailure, type World } from '../../../world/world.ts'

const BEAT_MS = 50

export class LatencyProbe {
  readonly topic: string
  readonly #world: World
  readonly #connection: ClientConnection
  #beats = 0
  #lastMs = 0
  #longestMs = 0

  constructor(world: World, network: SimNetwork, random: SimRandom, port: number, topic: string) {
    this.topic = topic
    this.#world = world
    const client = `pulse of ${topic}`
    this.#connection = new ClientConnection(
      world,
      network,
      random,
      { client, port, version: 5, keepAliveMs: 0 },
      {
        opened: () =>
          this.#connection.send({ cmd: 'connect', protocolId: 'MQTT', protocolVersion: 5, clientId: client, clean: true, keepalive: 0 }),
        packet: ({ cmd }) => {
          if (cmd === 'puback') this.#answered()
          if (cmd === 'connack' || cmd === 'puback') world.schedule('client', undefined, BEAT_MS, () => this.#beat())
        },
        lost: (reason) => {
          throw new SimFailure(`${client} lost its connection to a node that nothing has happened to: ${reason}`)
        },
      },
    )
  }

  get isBeating(): boolean {
    return this.#lastMs > 0
  }

  /** Starts measuring. */
  begin(): void {
    this.#longestMs = 0
  }

  /** The longest gap between acknowledgements, including the current one. */
  get longestMs(): number {
    return Math.max(this.#longestMs, this.#world.nowMs - this.#lastMs)
  }

  close(): void {
    this.#connection.drop('reset')
  }

  #beat(): void {
    this.#beats++
    this.#connection.send({
      cmd: 'publish',
      topic: this.topic,
      qos: 1,
      dup: false,
      retain: false,
      messageId: (this.#beats % 0xffff) + 1,
      payload: String(this.#beats),
    })
  }

  #answered(): void {
    const { nowMs } = this.#world
    if (this.#lastMs > 0) this.#longestMs = Math.max(this.#longestMs, nowMs - this.#lastMs)
    this.#lastMs = nowMs
  }
}
