// SPDX-License-Identifier: Apache-2.0
// One device per node, all with the same client id. Each reconnects whenever another takes over its session.
import type { Packet } from 'mqtt-packet'
import type { ClientConnection } from '../../../client/client-connection.ts'
import type { Stage } from './stage.ts'

const CLIENT = 'rival'
const AGAIN_MS_MAX = 300

export class CompetingClients {
  /** The payloads that any of the devices received. */
  readonly got = new Set<string>()
  readonly #stage: Stage
  readonly #filter: string
  readonly #connections = new Map<number, ClientConnection>()
  /** Once set, only this device reconnects. */
  #last: number | undefined
  #isOver = false
  #isSubscribed = false

  constructor(stage: Stage, filter: string, nodes = stage.cluster.nodes()) {
    this.#stage = stage
    this.#filter = filter
    for (const { id } of nodes) this.#later(id)
  }

  get isSubscribed(): boolean {
    return this.#isSubscribed
  }

  get servedCount(): number {
    return [...this.#connections.values()].filter(({ servedBy }) => servedBy !== undefined).length
  }

  keepOnlyOne(): void {
    this.#last = this.#stage.random.pick(this.#stage.cluster.nodes()).id
  }

  close(): void {
    this.#isOver = true
    for (const connection of this.#connections.values()) connection.drop('reset')
  }

  #later(node: number): void {
    const { world, random } = this.#stage
    world.schedule('client', undefined, random.fraction() * AGAIN_MS_MAX, () => {
      if (!this.#isOver && (this.#last ?? node) === node) this.#connect(node)
    })
  }

  #connect(node: number): void {
    const connection: ClientConnection = this.#stage.connect(CLIENT, node, {
      opened: () =>
        connection.send({
          cmd: 'connect',
          protocolId: 'MQTT',
          protocolVersion: 5,
          clientId: CLIENT,
          clean: false,
          keepalive: 0,
          properties: { sessionExpiryInterval: 3600 },
        }),
      packet: (packet) => this.#received(connection, packet),
      lost: () => this.#later(node),
    })
    this.#connections.set(node, connection)
  }

  #received(connection: ClientConnection, packet: Packet): void {
    if (packet.cmd === 'connack' && packet.reasonCode === 0 && !this.#isSubscribed)
      connection.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: this.#filter, qos: 1 }] })
    else if (packet.cmd === 'suback') this.#isSubscribed = true
    else if (packet.cmd === 'publish') {
      this.got.add(packet.payload.toString())
      connection.send({ cmd: 'puback', messageId: packet.messageId ?? 0 })
    }
  }
}
