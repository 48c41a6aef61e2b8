// SPDX-License-Identifier: Apache-2.0
// Seeded operations on one topic by a plain and two transactional producers, mistakes included.
// Each step is complete on both sides before the next, so that no outcome depends on timing.
import { SimRandom } from '../../../sim/world/random.ts'
import { OFFSET_SPECS } from './fetch-scripts.ts'
import type { Pair } from './pair.ts'
import { CODECS, KEPT } from './produce-scripts.ts'
import { LATER_MS } from './raw-requests.ts'
import { untilState } from './transaction-scripts.ts'

const PARTITIONS_MAX = 5
const TIME_SPAN_MS = 50
const ISOLATIONS = ['read_uncommitted', 'read_committed']

export class RandomSteps {
  readonly #pair: Pair
  readonly #random: SimRandom
  readonly #topic: string
  readonly #plain: string
  /** Each client is named as its transactional id. */
  readonly #transactional: readonly string[]
  readonly #inTransaction = new Set<string>()
  /** Kafka can answer a search for the highest timestamp in these partitions with a deleted offset. */
  readonly #trimmed = new Set<string>()
  #partitions = 2

  constructor(pair: Pair, seed: number) {
    this.#pair = pair
    this.#random = new SimRandom(seed)
    this.#topic = `seed${seed}`
    this.#plain = `${this.#topic}-plain`
    this.#transactional = [`${this.#topic}-a`, `${this.#topic}-b`]
  }

  async run(steps: number): Promise<void> {
    const clients = [this.#plain, ...this.#transactional]
    await this.#pair.createTopic(this.#topic, this.#partitions, KEPT)
    for (const client of clients) await this.#open(client)
    const weighted: readonly (readonly [number, () => Promise<unknown>])[] = [
      [10, () => this.#send(this.#random.pick(clients))],
      [4, () => this.#end(this.#random.pick(this.#transactional))],
      [1, () => this.#reopen(this.#random.pick(clients))],
      [3, () => this.#read(this.#partition(), this.#random.pick(ISOLATIONS))],
      [5, () => this.#listOffsets()],
      [1, () => this.#deleteRecords()],
      [1, () => this.#grow()],
      [1, () => this.#pair.step('listTransactions', { prefix: `${this.#topic}-` })],
    ]
    const choices = weighted.flatMap(([weight, step]) => Array.from({ length: weight }, () => step))
    for (let count = 0; count < steps; count++) await this.#random.pick(choices)()
    for (const client of this.#transactional) await this.#end(client)
    for (let index = 0; index < this.#partitions; index++)
      for (const isolation of ISOLATIONS) await this.#read(`${this.#topic}-${index}`, isolation)
    for (const client of clients) await this.#pair.step('close', { client })
  }

  #partition(): string {
    return `${this.#topic}-${this.#random.range(0, this.#partitions - 1)}`
  }

  async #open(client: string): Promise<void> {
    const own = client === this.#plain ? { 'enable.idempotence': this.#random.chance(0.5) } : { 'transactional.id': client }
    const batching = { 'linger.ms': 10_000, 'batch.size': this.#random.pick([200, 16_384]), 'compression.type': this.#random.pick(CODECS) }
    // A producer without idempotence keeps its order only with one request in flight.
    const properties = { ...own, ...batching, 'max.in.flight.requests.per.connection': client === this.#plain ? 1 : 5 }
    await this.#pair.step('open', { client, kind: 'producer', properties })
    if (client !== this.#plain) await this.#pair.step('initTransactions', { client })
  }

  /** The successor of a transactional producer aborts the open transaction. */
  async #reopen(client: string): Promise<void> {
    await this.#pair.step('close', { client })
    this.#inTransaction.delete(client)
    await this.#open(client)
  }

  async #send(client: string): Promise<void> {
    const random = this.#random
    if (client !== this.#plain && !this.#inTransaction.has(client)) {
      this.#inTransaction.add(client)
      await this.#pair.step('beginTransaction', { client })
    }
    const bytes = () => (random.chance(0.2) ? null : random.pick(['', 'a', 'b', 'é', random.range(1, 3000)]))
    const records = Array.from({ length: random.range(1, 6) }, () => ({
      topic: this.#topic,
      partition: random.range(0, this.#partitions - 1),
      timestamp: LATER_MS + random.range(0, TIME_SPAN_MS),
      key: bytes(),
      value: bytes(),
      headers: Array.from({ length: random.range(0, 2) }, () => [random.pick(['', 'h', 'ü']), bytes()]),
    }))
    await this.#pair.step('send', { client, records })
  }

  async #end(client: string): Promise<void> {
    if (!this.#inTransaction.delete(client)) return
    await this.#pair.step(this.#random.pick(['commitTransaction', 'abortTransaction']), { client })
    await untilState(this.#pair, client, /Complete/)
  }

  #read(partition: string, isolation: string): Promise<unknown> {
    return this.#pair.step('read', { partition, properties: { 'isolation.level': isolation } })
  }

  #listOffsets(): Promise<unknown> {
    const random = this.#random
    const partition = this.#partition()
    const named = OFFSET_SPECS.filter((spec) => spec !== 'maxTimestamp' || !this.#trimmed.has(partition))
    const spec = random.chance(0.5) ? random.pick(named) : LATER_MS + random.range(0, TIME_SPAN_MS + 5)
    return this.#pair.step('listOffsets', { partitions: [partition], spec, isolation: random.pick(ISOLATIONS) })
  }

  /** Kafka's last stable offset would stay behind at a deleted record of an open transaction. */
  async #deleteRecords(): Promise<void> {
    for (const client of this.#transactional) await this.#end(client)
    const partition = this.#partition()
    this.#trimmed.add(partition)
    await this.#pair.step('deleteRecords', { partition, before: this.#random.range(-1, 25) })
  }

  async #grow(): Promise<void> {
    const count = this.#random.range(1, PARTITIONS_MAX)
    await this.#pair.step('createPartitions', { topic: this.#topic, count })
    this.#partitions = Math.max(this.#partitions, count)
    await this.#pair.untilServed(this.#topic, this.#partitions)
  }
}
