// SPDX-License-Identifier: Apache-2.0
// A well-behaved QoS 1 publisher and subscriber that exchange one message at a time. Other clients' misbehaviour must not affect them.
import assert from 'node:assert/strict'
import { RawClient } from './raw-client.ts'

const TOPIC = 'bystander/talk'

export class Bystander {
  rounds = 0
  longestMs = 0
  readonly #publisher: RawClient
  readonly #subscriber: RawClient
  #stopping = false
  readonly #exchanging: Promise<void>

  private constructor(publisher: RawClient, subscriber: RawClient) {
    this.#publisher = publisher
    this.#subscriber = subscriber
    this.#exchanging = this.#exchangeMessages()
    // `stop` reports the error. Until then it must not be an unhandled rejection.
    this.#exchanging.catch(() => undefined)
  }

  static async start(port: number): Promise<Bystander> {
    const { client: subscriber } = await RawClient.connect(port, 'bystander-in', { keepalive: 60 })
    subscriber.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: TOPIC, qos: 1 }] })
    await subscriber.next('suback')
    const { client: publisher } = await RawClient.connect(port, 'bystander-out', { keepalive: 60 })
    return new Bystander(publisher, subscriber)
  }

  /** Resolves after the given number of further round trips. Rejects if the exchange has failed. */
  async further(rounds: number): Promise<void> {
    const goal = this.rounds + rounds
    while (this.rounds < goal) await Promise.race([this.#round, this.#exchanging])
  }

  /** Rejects when any message was lost, changed or repeated, or a connection ended. Returns a summary. */
  async stop(): Promise<string> {
    this.#stopping = true
    await this.#exchanging
    this.#publisher.destroy()
    this.#subscriber.destroy()
    assert.ok(this.rounds > 0)
    return `bystander: ${this.rounds} rounds, the longest ${this.longestMs.toFixed(0)} ms`
  }

  #round: Promise<void> = Promise.resolve()

  async #exchangeMessages(): Promise<void> {
    while (!this.#stopping) {
      const since = performance.now()
      this.#round = this.#exchange(this.rounds + 1)
      await this.#round
      this.rounds++
      this.longestMs = Math.max(this.longestMs, performance.now() - since)
    }
  }

  async #exchange(round: number): Promise<void> {
    const messageId = (round % 65_535) + 1
    this.#publisher.send({ cmd: 'publish', topic: TOPIC, payload: `round ${round}`, qos: 1, dup: false, retain: false, messageId })
    const packet = await this.#subscriber.next('publish')
    assert.equal(packet.payload.toString(), `round ${round}`)
    this.#subscriber.send({ cmd: 'puback', messageId: packet.messageId as number })
    assert.equal((await this.#publisher.next('puback')).messageId, messageId)
  }
}
