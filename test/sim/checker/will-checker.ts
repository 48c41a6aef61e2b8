// SPDX-License-Identifier: Apache-2.0
// Tracks from the clients' view which wills are due, pending or cancelled (Q12, Q13).
//
// The server starts the will delay when it sees the connection end, which is after the client's CONNECT. A client that resumes within the
// delay, counted from that CONNECT, has therefore certainly cancelled the will. If it gets a new session instead, the will is due
// immediately [MQTT-3.1.2-8].
import type { ConnectionEnd, ServerHistory, TestMessage } from '../client/client-observer.ts'

interface TrackedWill {
  readonly client: string
  readonly message: TestMessage
  readonly delayMs: number
  readonly sentMs: number
  /** How many CONNECTs the client had sent, this one included. */
  readonly connects: number
  /** The server incarnation that accepted the connection, if any is known to have. */
  armed: number | undefined
  released: ConnectionEnd | undefined
  cancelledMs: number | undefined
}

/** A server counts in whole milliseconds. */
const CLOCK_MS = 1

export class WillChecker {
  readonly #server: ServerHistory
  readonly #nowMs: () => number
  /** Wills by payload. */
  readonly #wills = new Map<string, TrackedWill>()
  /** Each client's delayed will whose connection was lost. */
  readonly #waiting = new Map<string, TrackedWill>()
  readonly #connects = new Map<string, number>()

  constructor(server: ServerHistory, nowMs: () => number) {
    this.#server = server
    this.#nowMs = nowMs
  }

  connectSent(client: string): void {
    this.#connects.set(client, this.#connectsOf(client) + 1)
  }

  sent(client: string, message: TestMessage, delaySeconds: number): void {
    this.#wills.set(message.payload, {
      client,
      message,
      delayMs: delaySeconds * 1000,
      sentMs: this.#nowMs(),
      connects: this.#connectsOf(client),
      armed: undefined,
      released: undefined,
      cancelledMs: undefined,
    })
  }

  armed(message: TestMessage): void {
    const will = this.#wills.get(message.payload)
    if (will !== undefined) will.armed = this.#server.incarnations
  }

  /** Called when the connection ends. Returns whether the will is due now. */
  released(client: string, message: TestMessage, how: ConnectionEnd): boolean {
    const will = this.#wills.get(message.payload)
    if (will === undefined) return false
    will.released = how
    if (how !== 'lost' || will.armed === undefined) return false
    if (will.delayMs > 0) this.#waiting.set(client, will)
    return will.delayMs === 0
  }

  /** Called when the client resumes its session. */
  resumed(client: string): void {
    const will = this.#takeWaiting(client)
    if (will !== undefined && this.#nowMs() < will.sentMs + will.delayMs - CLOCK_MS) will.cancelledMs = this.#nowMs()
  }

  /** Called when the client gets a new session. Returns the previous session's will if that makes it due. */
  ended(client: string): TestMessage | undefined {
    return this.#takeWaiting(client)?.message
  }

  has({ payload }: TestMessage): boolean {
    return this.#wills.has(payload)
  }

  /** Forgets the cancellations that a backup from this time may lack. */
  rewindTo(atMs: number): void {
    this.#waiting.clear()
    for (const will of this.#wills.values()) if ((will.cancelledMs ?? 0) >= atMs) will.cancelledMs = undefined
  }

  /** The rule that delivering this will violates, if any. */
  violation(message: TestMessage): string | undefined {
    const will = this.#wills.get(message.payload)
    if (will === undefined) return undefined
    // A server may see the end of a connection before its client does, so an early will without a delay is no violation.
    if (will.released === 'farewell' && will.armed === this.#server.incarnations)
      return 'the will of a client that said goodbye [MQTT-3.14.4-3]'
    if (will.cancelledMs !== undefined) return 'the will of a client that was back before its delay had passed [MQTT-3.1.3-9]'
    const alone = this.#connectsOf(will.client) === will.connects
    if (alone && this.#nowMs() < will.sentMs + will.delayMs - CLOCK_MS) return 'a will before its delay has passed [MQTT-3.1.3-9]'
    return undefined
  }

  /** Takes the pending will, unless an unanswered CONNECT has made its state unknown. */
  #takeWaiting(client: string): TrackedWill | undefined {
    const will = this.#waiting.get(client)
    this.#waiting.delete(client)
    return will?.connects === this.#connectsOf(client) - 1 ? will : undefined
  }

  #connectsOf(client: string): number {
    return this.#connects.get(client) ?? 0
  }
}
