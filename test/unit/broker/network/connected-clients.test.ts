// SPDX-License-Identifier: Apache-2.0
// The list of connected clients, and how it keeps their rates.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TrafficRate } from '../../../../src/broker/metric/traffic-rate.ts'
import { ConnectedClients, type SessionClient } from '../../../../src/broker/network/connected-clients.ts'
import { HandClock } from '../../hand-clock.ts'

const SECOND = 1000

/** A client that sends steadily. */
class SteadyClient implements SessionClient {
  readonly clientId: string
  readonly #clock: HandClock
  readonly #rate: TrafficRate
  perSecond = 5
  #messages = 0
  noted = 0

  constructor(clientId: string, clock: HandClock) {
    this.clientId = clientId
    this.#clock = clock
    this.#rate = new TrafficRate(clock.nowMs)
  }

  second(): void {
    this.#messages += this.perSecond
  }

  get received() {
    return { messages: this.#messages, bytes: this.#messages * 10 }
  }

  get rate() {
    return this.#rate.ratesAt(this.#clock.nowMs, { messages: 0, bytes: 0 }, this.received)
  }

  noteTraffic(): void {
    this.noted++
    this.#rate.snapshot(this.#clock.nowMs, { messages: 0, bytes: 0 }, this.received)
  }

  describe(): never {
    throw new Error('nobody asks')
  }

  subscriptions() {
    return []
  }

  window(): never {
    throw new Error('nobody asks')
  }

  async expel(): Promise<void> {}

  async deleteSession(): Promise<void> {}
}

test("a client's rate covers the last few seconds, regardless of query time and client count", () => {
  const clock = new HandClock()
  const clients = new ConnectedClients(clock)
  const all = Array.from({ length: 25 }, (_, at) => new SteadyClient(`c${at}`, clock))
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) {
      for (const client of all) client.second()
      clock.pass(SECOND)
    }
  }
  for (const client of all) clients.add(client)
  for (let second = 0; second < 40; second++) {
    pass(1)
    for (const { rate } of all) assert.deepEqual(rate.received, { messages: 5, bytes: 50 })
  }
  for (const client of all) client.perSecond = 0
  pass(20)
  for (const { rate, noted } of all) {
    assert.equal(rate.received.messages, 0)
    assert.equal(noted, 6)
  }
  for (const client of all) clients.remove(client)
  assert.equal(clock.timerCount, 0)
})

test('a newly connected client does not show an inflated rate', () => {
  const clock = new HandClock()
  const client = new SteadyClient('c', clock)
  client.second()
  clock.pass(1)
  assert.equal(client.rate.received.messages, 5)
})
