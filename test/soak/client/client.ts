// SPDX-License-Identifier: Apache-2.0
// What the soak's clients share: each keeps one connection, and replaces it after a failure or at a random time.
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { messageOf } from '#base/error'
import type { Listeners } from '../../cluster/protocol-traffic.ts'
import type { SimRandom } from '../../sim/world/random.ts'
import type { Ledger, Message, Route } from '../ledger.ts'

export interface Endpoint extends Listeners {
  readonly mqtt: number
}

/** A tenant of one installation. */
export interface Target {
  readonly brokers: readonly Endpoint[]
  readonly username: string
  readonly password: string
}

export interface Connection extends Target {
  /** The broker that was drawn for this connection. */
  readonly broker: Endpoint
  /** Aborted when the connection must close. */
  readonly signal: AbortSignal
}

export interface Outgoing extends Message, Route {}

/** Resolves with a producer's next messages when they are due, and rejects once `signal` is aborted. */
export type NextBatch = (signal: AbortSignal) => Promise<readonly Outgoing[]>

/** Both run until their connection ends. */
export type Produce = (connection: Connection, nextBatch: NextBatch) => Promise<void>
export type Consume = (connection: Connection, ledger: Ledger, state: ConsumerState) => Promise<void>

/** What a consumer remembers across its connections. */
export interface ConsumerState {
  isSubscribed: boolean
  /** MQTT: the packet ids that await PUBREL. */
  readonly unreleased: Set<number>
  /** AMQP streams: where to resume. */
  nextOffset: number
}

export const newConsumerState = (): ConsumerState => ({ isSubscribed: false, unreleased: new Set(), nextOffset: 0 })

/** Calls `close` when the connection must close, or at once if it already must. */
export function onAbort({ signal }: Connection, close: () => unknown): void {
  if (signal.aborted) close()
  else signal.addEventListener('abort', close, { once: true })
}

export async function untilAborted({ signal }: Connection): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort')
}

const RECONNECT_MS = 1000
/** A connection may outlive the wait for recovery, so that reconnecting does not hide a stalled one. */
const LIFETIME_MS = [30_000, 900_000] as const

export class Client {
  readonly name: string
  lastError = 'none'
  readonly #target: Target
  readonly #random: SimRandom
  readonly #run: (connection: Connection) => Promise<void>
  #connection = new AbortController()
  #isRunning = false
  #stopped: Promise<void> = Promise.resolve()

  constructor(name: string, target: Target, random: SimRandom, run: (connection: Connection) => Promise<void>) {
    this.name = name
    this.#target = target
    this.#random = random.stream(name)
    this.#run = run
  }

  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#stopped = this.#keepConnected()
  }

  /** Drops the connection. A running client opens another. */
  interrupt(): void {
    this.#connection.abort()
  }

  stop(): Promise<void> {
    this.#isRunning = false
    this.#connection.abort()
    return this.#stopped
  }

  async #keepConnected(): Promise<void> {
    while (this.#isRunning) {
      this.#connection = new AbortController()
      const { signal } = this.#connection
      const broker = this.#random.pick(this.#target.brokers)
      const timer = setTimeout(() => this.#connection.abort(), this.#random.range(...LIFETIME_MS))
      try {
        await this.#run({ ...this.#target, broker, signal })
      } catch (error) {
        if (!signal.aborted) this.lastError = `${messageOf(error)} (${new Date().toISOString()})`
      }
      clearTimeout(timer)
      this.#connection.abort()
      if (this.#isRunning) await pause(RECONNECT_MS)
    }
  }
}

/** Settles messages that are not resent by the result of `send`, and passes its failure on. */
export async function sendOnce(messages: readonly Message[], send: () => Promise<unknown>): Promise<void> {
  try {
    await send()
    for (const { settle } of messages) settle('acknowledged')
  } catch (error) {
    for (const { settle } of messages) settle('unknown')
    throw error
  }
}
