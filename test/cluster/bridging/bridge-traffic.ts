// SPDX-License-Identifier: Apache-2.0
// Traffic between bridged brokers: each message is published at one and must reach all. Reports missing and duplicate messages, and
// retained values that differ.
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt'
import { until } from '../eventually.ts'

/** A broker, as clients see it. Its port stays the same over restarts. */
export interface BridgedBroker {
  readonly name: string
  readonly port: number
}

export interface TrafficFigures {
  readonly published: number
  readonly missing: number
  /** Copies beyond the first. */
  readonly repeated: number
  /** Messages that were received but never published. */
  readonly invented: number
}

const TOPICS = 8
/** Unacknowledged messages per publisher. Mosquitto allows 20, and the client does not enforce that. */
const WINDOW = 15
const RETAINED_QUIET_MS = 1_000
const SESSION = { clean: false, reconnectPeriod: 200, protocolVersion: 5, properties: { sessionExpiryInterval: 3_600 } } as const

/** Publishes to one broker, alternating between QoS 1 and 2. Every fifth message is retained. */
class Publisher {
  /** Messages so far, by topic. */
  readonly counts: number[] = Array.from({ length: TOPICS }, () => 0)
  readonly place: BridgedBroker
  readonly #client: MqttClient
  #open = 0

  constructor(place: BridgedBroker, client: MqttClient) {
    this.place = place
    this.#client = client
  }

  /** Resolves when the window allows another message. */
  async publish(): Promise<void> {
    const total = this.counts.reduce((sum, count) => sum + count, 0)
    const topic = total % TOPICS
    const number = this.counts[topic] as number
    this.counts[topic] = number + 1
    this.#open++
    const options = { qos: number % 2 === 0 ? 1 : 2, retain: number % 5 === 0 } as const
    this.#client.publish(`bridged/${this.place.name}/${topic}`, String(number), options, () => this.#open--)
    if (this.#open >= WINDOW) await until(() => this.#open < WINDOW)
  }

  /** Resolves when all messages are acknowledged. */
  async settled(): Promise<void> {
    await until(() => this.#open <= 0)
  }

  async close(): Promise<void> {
    await this.#client.endAsync(true)
  }
}

/** Subscribes to all messages of one broker. */
class Observer {
  readonly place: BridgedBroker
  readonly #client: MqttClient
  /** Copies of each message, by publisher and topic, then by number. */
  readonly #copies = new Map<string, number[]>()

  constructor(place: BridgedBroker, client: MqttClient) {
    this.place = place
    this.#client = client
    client.on('message', (topic, payload) => {
      const copies = this.#copies.get(topic) ?? []
      this.#copies.set(topic, copies)
      const number = Number(payload.toString())
      while (copies.length <= number) copies.push(0)
      copies[number] = (copies[number] as number) + 1
    })
  }

  compare(publishers: readonly Publisher[]): TrafficFigures {
    const sum = { published: 0, missing: 0, repeated: 0, invented: 0 }
    for (const { place, counts } of publishers)
      for (const [topic, count] of counts.entries()) {
        const copies = this.#copies.get(`bridged/${place.name}/${topic}`) ?? []
        sum.published += count
        sum.invented += Math.max(0, copies.length - count)
        for (let number = 0; number < count; number++) {
          const seen = copies[number] ?? 0
          if (seen === 0) sum.missing++
          else sum.repeated += seen - 1
        }
      }
    return sum
  }

  async close(): Promise<void> {
    await this.#client.endAsync(true)
  }
}

export class BridgeTraffic {
  readonly publishers: readonly Publisher[]
  readonly #observers: readonly Observer[]

  private constructor(publishers: readonly Publisher[], observers: readonly Observer[]) {
    this.publishers = publishers
    this.#observers = observers
  }

  static async open(places: readonly BridgedBroker[]): Promise<BridgeTraffic> {
    const publishers = places.map(async (place) => new Publisher(place, await connect(place, 'publisher', SESSION)))
    const observers = places.map(async (place) => {
      const client = await connect(place, 'observer', SESSION)
      const observer = new Observer(place, client)
      await client.subscribeAsync('bridged/#', { qos: 2 })
      return observer
    })
    return new BridgeTraffic(await Promise.all(publishers), await Promise.all(observers))
  }

  /** Publishes the given number of messages to each broker. */
  async publish(count: number): Promise<void> {
    await Promise.all(
      this.publishers.map(async (publisher) => {
        for (let sent = 0; sent < count; sent++) await publisher.publish()
      }),
    )
  }

  /** Delivery counts by broker. */
  figures(): ReadonlyMap<string, TrafficFigures> {
    return new Map(this.#observers.map((observer) => [observer.place.name, observer.compare(this.publishers)]))
  }

  /** Resolves with true once every message has reached every broker, or with false on timeout. */
  async arrived(msMax: number): Promise<boolean> {
    for (const publisher of this.publishers) await publisher.settled()
    const isComplete = (): boolean => [...this.figures().values()].every(({ missing }) => missing <= 0)
    return await until(isComplete, { timeoutMs: msMax, intervalMs: 200 }).catch(() => false)
  }

  /** Topics whose retained values differ between brokers: 'TOPIC: PLACE=VALUE PLACE=VALUE'. */
  async differences(): Promise<readonly string[]> {
    const values = await Promise.all(this.#observers.map(({ place }) => retainedAt(place)))
    const topics = new Set(values.flatMap((retained) => [...retained.keys()]))
    return [...topics].sort().flatMap((topic) => {
      const found = values.map((retained) => retained.get(topic))
      if (new Set(found).size === 1) return []
      return [`${topic}: ${this.#observers.map(({ place }, at) => `${place.name}=${found[at]}`).join(' ')}`]
    })
  }

  async close(): Promise<void> {
    for (const client of [...this.publishers, ...this.#observers]) await client.close()
  }
}

async function retainedAt(place: BridgedBroker): Promise<ReadonlyMap<string, string>> {
  const client = await connect(place, 'reader', { clean: true, protocolVersion: 5 })
  const values = new Map<string, string>()
  client.on('message', (topic, payload, { retain }) => {
    if (retain) values.set(topic, payload.toString())
  })
  await client.subscribeAsync('bridged/#', { qos: 1 })
  // A live message can overtake retained ones, so none can mark their end.
  await until(() => values.size > 0, { what: `a retained message at ${place.name}` })
  for (let count = 0; count < values.size; await pause(RETAINED_QUIET_MS)) count = values.size
  await client.endAsync()
  return values
}

async function connect({ name, port }: BridgedBroker, role: string, options: IClientOptions): Promise<MqttClient> {
  const client = await connectAsync({ host: '127.0.0.1', port, clientId: `${role}-${name}`, ...options })
  // The client reconnects automatically.
  client.on('error', () => undefined)
  return client
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
