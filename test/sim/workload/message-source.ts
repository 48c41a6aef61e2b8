// SPDX-License-Identifier: Apache-2.0
// Topics, filters and unique messages of the workload.
import type { Qos, TestMessage } from '../client/client-observer.ts'
import type { WorkloadConfiguration } from '../configuration.ts'
import type { SimRandom } from '../world/random.ts'

const QOS: readonly Qos[] = [0, 1, 2]
/** Expiry intervals that end within the run, and one that does not, whose messages must arrive. */
const LIFETIMES_SECONDS: readonly number[] = [1, 3, 10, 1_000_000]
const DELAYS_SECONDS: readonly number[] = [1, 2, 5, 10]
/** Wills and retained messages have separate topics, so that their subscribers receive nothing else. */
const WILL_PREFIX = 'will/'

export class MessageSource {
  readonly #random: SimRandom
  readonly #configuration: WorkloadConfiguration
  readonly #publisher: string
  readonly #delays: SimRandom
  readonly #lifetimes: SimRandom
  /** Whether the publisher's MQTT version has a Message Expiry Interval. */
  readonly #supportsExpiry: boolean
  #sequence = 0

  constructor(random: SimRandom, configuration: WorkloadConfiguration, publisher: string, supportsExpiry: boolean) {
    this.#random = random
    this.#lifetimes = random.stream('lifetimes')
    this.#supportsExpiry = supportsExpiry
    this.#delays = random.stream('delays')
    this.#configuration = configuration
    this.#publisher = publisher
  }

  /** Whether the client has used up its message budget. */
  get exhausted(): boolean {
    return this.#sequence >= this.#configuration.messagesPerClient
  }

  next(): TestMessage {
    const random = this.#random
    const { topics, retainRatio, delayedRatio } = this.#configuration
    const delayed = this.#delays.chance(delayedRatio)
    const retain = random.chance(retainRatio) && !delayed
    const topic = topicOf(random.range(0, topics - 1), this.#configuration)
    const removes = retain && random.chance(0.15)
    const message = this.#message(this.#publisher, topic, removes ? 1 : random.pick(QOS), retain, removes)
    if (delayed) return { ...message, delaySeconds: this.#delays.pick(DELAYS_SECONDS) }
    const expires = this.#supportsExpiry && !removes && this.#lifetimes.chance(this.#configuration.expiryRatio)
    return expires ? { ...message, expirySeconds: this.#lifetimes.pick(LIFETIMES_SECONDS) } : message
  }

  will(): TestMessage {
    return this.#message(`${this.#publisher}-will`, WILL_PREFIX + this.#publisher, this.#random.pick(QOS), false, false)
  }

  #message(publisher: string, topic: string, qos: Qos, retain: boolean, removes: boolean): TestMessage {
    const sequence = this.#sequence++
    const size = this.#random.range(0, this.#configuration.payloadBytesMax)
    return { publisher, sequence, topic, qos, retain, payload: removes ? '' : `${publisher}:${sequence};`.padEnd(size, '.') }
  }
}

type Naming = Pick<WorkloadConfiguration, 'usesSparkplug'>

/** The first level of the workload's topics. */
export const rootOf = ({ usesSparkplug }: Naming): string => (usesSparkplug === true ? 'spBv1.0' : 't')

/** 't/<room>/<n>': two rooms, so that wildcards of every kind match some and not all. In Sparkplug a room is a group of three edge nodes. */
export const topicOf = (index: number, naming: Naming = {}): string =>
  `${rootOf(naming)}/${index % 2}/${naming.usesSparkplug === true ? `DDATA/edge-${index % 3}/` : ''}${index}`

export const WILL_FILTER = `${WILL_PREFIX}#`

/** Exact and wildcard filters that overlap. */
export function drawFilter(random: SimRandom, configuration: WorkloadConfiguration): string {
  const index = random.range(0, configuration.topics - 1)
  const [topic, root, room] = [topicOf(index, configuration), rootOf(configuration), index % 2]
  const anyNode = configuration.usesSparkplug === true ? '+/+/' : ''
  return random.pick([topic, topic, `${root}/${room}/${anyNode}+`, `${root}/+/${anyNode}${index}`, `+/${room}/#`, `${root}/#`, '#'])
}
