// SPDX-License-Identifier: Apache-2.0
// A checked client that a scenario controls. It is connected to a node or offline, and publishes until told to stop.
import type { Qos, TestMessage } from '../../../client/client-observer.ts'
import type { ClientSubscription, MqttClient, Will } from '../../../client/mqtt-client.ts'
import type { SimRandom } from '../../../world/random.ts'
import type { World } from '../../../world/world.ts'

export interface ClientBehaviour {
  readonly subscriptions?: readonly ClientSubscription[]
  /** The client cycles through these topics and QoS levels. */
  readonly topics?: readonly string[]
  readonly qos?: readonly Qos[]
  readonly everyMs?: number
  /** Sent with each CONNECT. */
  readonly will?: { readonly qos: Qos; readonly delaySeconds: number }
}

const STEP_MS = 50
const BACKLOG_MAX = 20

export class ScenarioClient {
  readonly client: MqttClient
  readonly #world: World
  readonly #random: SimRandom
  readonly #part: ClientBehaviour
  #isPresent = true
  #isSilent = false
  #sequence = 0
  #publishAtMs = 0
  #will: TestMessage | undefined

  constructor(world: World, random: SimRandom, client: MqttClient, part: ClientBehaviour) {
    this.#world = world
    this.#random = random
    this.client = client
    this.#part = part
    this.#again()
  }

  /** Whether the client is connected and fully subscribed. */
  get isReady(): boolean {
    const { client } = this
    const subscriptions = this.#part.subscriptions ?? []
    return client.state === 'online' && client.ready && subscriptions.every(({ filter }) => client.isSubscribed(filter))
  }

  get isSettled(): boolean {
    return this.#isPresent ? this.isReady && this.client.backlog === 0 : this.client.state === 'offline'
  }

  /** The will of the latest CONNECT. */
  get will(): TestMessage | undefined {
    return this.#will
  }

  /** The number of messages published so far. */
  get published(): number {
    return this.#sequence
  }

  /** 'vanish' sends nothing, which leaves the node with a half-open connection. */
  leave(how: 'farewell' | 'reset' | 'vanish'): void {
    this.#isPresent = false
    if (how === 'farewell') this.client.disconnect()
    else this.client.drop(how)
  }

  /** Re-enables automatic reconnects, which are on initially. */
  comeBack(): void {
    this.#isPresent = true
  }

  /** Opens a new connection without closing the previous one. */
  move(): void {
    this.client.connect(false, this.#nextWill())
  }

  silence(): void {
    this.#isSilent = true
  }

  #again(): void {
    this.#world.schedule('client', undefined, STEP_MS * (0.5 + this.#random.fraction()), () => {
      this.#step()
      this.#again()
    })
  }

  #step(): void {
    const { client } = this
    if (!this.#isPresent) return
    if (client.state === 'offline') client.connect(false, this.#nextWill())
    if (client.state !== 'online') return
    const missing = client.ready ? (this.#part.subscriptions ?? []).filter(({ filter }) => !client.isSubscribed(filter)) : []
    if (missing.length > 0) client.subscribe(missing)
    else this.#publish()
  }

  #publish(): void {
    const { topics = [], qos = [1, 2], everyMs = STEP_MS } = this.#part
    const { nowMs } = this.#world
    if (this.#isSilent || topics.length === 0 || nowMs < this.#publishAtMs || this.client.backlog >= BACKLOG_MAX) return
    this.#publishAtMs = nowMs + everyMs
    const round = Math.floor(this.#sequence / topics.length)
    this.client.publish(this.#message(topics[this.#sequence % topics.length] as string, qos[round % qos.length] as Qos))
  }

  #nextWill(): Will | undefined {
    const { will } = this.#part
    if (will === undefined) return undefined
    this.#will = this.#message(`will/${this.client.options.id}`, will.qos)
    return { message: this.#will, delaySeconds: will.delaySeconds }
  }

  #message(topic: string, qos: Qos): TestMessage {
    const publisher = this.client.options.id
    const sequence = this.#sequence++
    return { publisher, sequence, topic, qos, retain: false, payload: `${publisher}:${sequence};` }
  }
}
