// SPDX-License-Identifier: Apache-2.0
// A client whose packets a scenario sends one by one, for timing-dependent cases. The oracle ignores it, so the scenario checks its
// deliveries.
import type { IConnectPacket, Packet } from 'mqtt-packet'
import type { ClientConnection } from '../../../client/client-connection.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const FIRST_ERROR_CODE = 0x80
const DISCONNECT_WITH_WILL = 0x04

export class ScriptedClient {
  readonly #stage: Stage
  readonly #id: string
  readonly #payloads: string[] = []
  /** The unconsumed responses of the latest connection. */
  #answers: Packet['cmd'][] = []
  #connection: ClientConnection | undefined
  #lost: ClientConnection | undefined
  #acknowledged = 0
  #lastPacketId = 0

  constructor(stage: Stage, id: string) {
    this.#stage = stage
    this.#id = id
  }

  /** Resumes the session on a node, without closing the previous connection. */
  async connect(node: BrokerNode, will?: IConnectPacket['will']): Promise<void> {
    this.startConnecting(node, will)
    await this.gets('connack')
  }

  startConnecting(node: BrokerNode, will?: IConnectPacket['will']): void {
    const answers: Packet['cmd'][] = []
    const connection: ClientConnection = this.#stage.connect(this.#id, node.id, {
      opened: () =>
        connection.send({
          cmd: 'connect',
          protocolId: 'MQTT',
          protocolVersion: 5,
          clientId: this.#id,
          clean: false,
          keepalive: 0,
          properties: { sessionExpiryInterval: 3600 },
          ...(will && { will }),
        }),
      packet: (packet) => {
        if (packet.cmd === 'publish') this.#lastPacketId = packet.messageId ?? 0
        if (packet.cmd === 'publish') this.#payloads.push(packet.payload.toString())
        else answers.push(packet.cmd)
        if ((packet.cmd === 'puback' || packet.cmd === 'pubrec') && (packet.reasonCode ?? 0) < FIRST_ERROR_CODE) this.#acknowledged++
      },
      lost: () => {
        if (this.#connection === connection) this.#lost = connection
      },
    })
    this.#connection = connection
    this.#answers = answers
  }

  disconnectWithWill(): void {
    this.#connection?.send({ cmd: 'disconnect', reasonCode: DISCONNECT_WITH_WILL })
  }

  send(packet: Packet): void {
    this.#connection?.send(packet)
  }

  /** Acknowledges the latest message, which has QoS 1. */
  acknowledge(): void {
    this.send({ cmd: 'puback', messageId: this.#lastPacketId })
  }

  /** Defaults to QoS 0, so that each log record is delivered once. */
  async subscribe(topic: string, qos: 0 | 1 = 0): Promise<void> {
    this.#connection?.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic, qos }] })
    await this.gets('suback')
  }

  /** Always uses the same packet id, like a client that takes the lowest free one. */
  publish(topic: string, payload: string, qos: 0 | 1 | 2, dup = false): void {
    this.#connection?.send({ cmd: 'publish', topic, payload, qos, dup, retain: false, messageId: 1 })
  }

  retain(topic: string, payload: string, qos: 0 | 1 | 2): void {
    this.#connection?.send({ cmd: 'publish', topic, payload, qos, dup: false, retain: true, messageId: 1 })
  }

  release(): void {
    this.#connection?.send({ cmd: 'pubrel', messageId: 1 })
  }

  /** Whether the latest connection has ended. */
  get isLost(): boolean {
    return this.#lost === this.#connection
  }

  /** How many of its messages were acknowledged as stored, on any connection. */
  get acknowledged(): number {
    return this.#acknowledged
  }

  async gets(answer: Packet['cmd']): Promise<void> {
    await this.#stage.until(`${this.#id} gets ${answer}`, () => this.#answers.includes(answer))
    this.#answers.splice(this.#answers.indexOf(answer), 1)
  }

  has(payload: string): boolean {
    return this.#payloads.includes(payload)
  }

  checkGot(...payloads: readonly string[]): void {
    if (this.#payloads.join() !== payloads.join()) throw new ScenarioFailure(`${this.#id} got [${this.#payloads}], not [${payloads}]`)
  }
}
