// SPDX-License-Identifier: Apache-2.0
// A client that randomly connects, publishes, subscribes, disconnects and reconnects, until told to settle.
import type { Qos } from '../client/client-observer.ts'
import type { ClientSubscription, MqttClient, Will } from '../client/mqtt-client.ts'
import type { ActionWeights, WorkloadConfiguration } from '../configuration.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { drawFilter, type MessageSource } from './message-source.ts'

/** Mean time until a client that is offline connects again. */
const RECONNECT_MS = 400
/** The number of unacknowledged messages at which a client stops publishing. */
const BACKLOG_MAX = 200
const STALL_MS_MAX = 3_000
const QOS: readonly Qos[] = [0, 1, 2]

export interface ActorOptions {
  /** Permanent subscriptions, which are renewed in every new session. */
  readonly steady: readonly ClientSubscription[]
  readonly publishes: boolean
  /** Whether the client never disconnects voluntarily. */
  readonly staysConnected: boolean
  /** Never asks for a clean start. */
  readonly keepsSession: boolean
}

export class ClientActor {
  readonly client: MqttClient
  readonly #world: World
  readonly #random: SimRandom
  readonly #configuration: WorkloadConfiguration
  readonly #source: MessageSource
  readonly #options: ActorOptions
  readonly #filters = new Set<string>()
  #settling = false

  constructor(
    world: World,
    random: SimRandom,
    configuration: WorkloadConfiguration,
    client: MqttClient,
    source: MessageSource,
    options: ActorOptions,
  ) {
    this.#world = world
    this.#random = random
    this.#configuration = configuration
    this.client = client
    this.#source = source
    this.#options = options
    this.#later(random.fraction() * RECONNECT_MS)
  }

  /** From now on, stays connected and completes its in-flight messages. */
  settle(): void {
    this.#settling = true
  }

  /** Online, with nothing left to send. */
  get settled(): boolean {
    return this.client.state === 'online' && this.client.backlog === 0 && this.client.ready
  }

  #later(delayMs: number): void {
    this.#world.schedule('client', undefined, delayMs, () => this.#act())
  }

  #act(): void {
    const acts = this.client.state === 'online' && !this.#settling
    this.#later(this.#random.delayMs(acts ? this.#configuration.actionMs : RECONNECT_MS))
    if (this.client.state === 'offline') this.#connect(false)
    else if (this.client.state === 'online' && !this.#ensureSubscribed() && !this.#settling) this.#perform(this.#draw())
  }

  #connect(takeover: boolean): void {
    const { cleanStartRatio, willRatio } = this.#configuration
    const cleanStart = !this.#settling && !takeover && !this.#options.keepsSession && this.#random.chance(cleanStartRatio)
    const delaySeconds = this.#random.pick([0, 0, 1, 5])
    const will: Will | undefined = this.#random.chance(willRatio) ? { message: this.#source.will(), delaySeconds } : undefined
    this.client.connect(cleanStart, will)
  }

  /** Adds the permanent subscriptions that the session lacks. Returns whether any was missing. */
  #ensureSubscribed(): boolean {
    if (!this.client.ready) return true
    const missing = this.#options.steady.filter(({ filter }) => !this.client.isSubscribed(filter))
    if (missing.length > 0) this.client.subscribe(missing)
    return missing.length > 0
  }

  #draw(): keyof ActionWeights {
    const { weights } = this.#configuration
    const allowed = (Object.keys(weights) as (keyof ActionWeights)[]).filter((action) => this.#allows(action))
    let point = this.#random.fraction() * allowed.reduce((sum, action) => sum + weights[action], 0)
    for (const action of allowed) {
      point -= weights[action]
      if (point < 0) return action
    }
    return 'publish'
  }

  #allows(action: keyof ActionWeights): boolean {
    if (action === 'publish') return this.#options.publishes
    return !this.#options.staysConnected || action === 'subscribe' || action === 'stall'
  }

  #perform(action: keyof ActionWeights): void {
    switch (action) {
      case 'publish':
        this.#publish()
        break
      case 'subscribe':
        this.#subscribe()
        break
      case 'unsubscribe':
        this.#unsubscribe()
        break
      case 'disconnect':
        this.client.disconnect()
        break
      case 'reset':
      case 'vanish':
        this.client.drop(action)
        break
      case 'takeover':
        this.#connect(true)
        break
      case 'stall':
        this.client.stall(this.#random.fraction() * STALL_MS_MAX)
        break
    }
  }

  #publish(): void {
    if (!this.#options.publishes) return
    const count = this.#random.range(1, this.#configuration.burstMax)
    for (let at = 0; at < count && this.client.backlog < BACKLOG_MAX && !this.#source.exhausted; at++)
      this.client.publish(this.#source.next())
  }

  #subscribe(): void {
    const filter = drawFilter(this.#random, this.#configuration)
    const known = this.#options.steady.find((subscription) => subscription.filter === filter)
    if (known === undefined) this.#filters.add(filter)
    // Repeating a permanent subscription redelivers its retained messages.
    this.client.subscribe([known ?? { filter, qos: this.#random.pick(QOS) }])
  }

  #unsubscribe(): void {
    if (this.#filters.size === 0) return
    const filter = this.#random.pick([...this.#filters])
    this.#filters.delete(filter)
    this.client.unsubscribe([filter])
  }
}
