// SPDX-License-Identifier: Apache-2.0
// Checks message expiry (Q19): expired messages are not delivered, and the remaining interval is forwarded. The server's countdown starts
// between the first send and the acknowledgement. It wrote each delivery between the receiver's CONNECT and the arrival.
import type { DeliveredMessage, TestMessage } from '../client/client-observer.ts'

interface Lifetime {
  readonly lifetimeMs: number
  readonly sentMs: number
  /** Infinity until the message is acknowledged. */
  acknowledgedMs: number
}

/** A server counts in whole milliseconds, and a lifetime in whole seconds. */
const CLOCK_MS = 1
const UNIT_MS = 1_000

export class Lifetimes {
  /** Lifetimes by payload. */
  readonly #lifetimes = new Map<string, Lifetime>()

  began({ payload, expirySeconds }: TestMessage, nowMs: number): void {
    if (expirySeconds === undefined) return
    this.#lifetimes.set(payload, { lifetimeMs: expirySeconds * UNIT_MS, sentMs: nowMs, acknowledgedMs: Number.POSITIVE_INFINITY })
  }

  acknowledged({ payload }: TestMessage, nowMs: number): void {
    const lifetime = this.#lifetimes.get(payload)
    if (lifetime !== undefined) lifetime.acknowledgedMs = nowMs
  }

  /** Whether the message may have expired, so that delivery is optional. */
  mayBeOver({ payload }: TestMessage, nowMs: number): boolean {
    const lifetime = this.#lifetimes.get(payload)
    return lifetime !== undefined && nowMs >= lifetime.sentMs + lifetime.lifetimeMs - CLOCK_MS
  }

  /** Whether the message has certainly expired for a reader that starts at `nowMs`. */
  isOver({ payload }: TestMessage, nowMs: number): boolean {
    const lifetime = this.#lifetimes.get(payload)
    return lifetime !== undefined && nowMs > lifetime.acknowledgedMs + lifetime.lifetimeMs + CLOCK_MS
  }

  /** The rule that a delivery violates, if any. A message first sent before its expiry may be retransmitted after it. */
  violation(message: TestMessage, delivered: DeliveredMessage, nowMs: number): string | undefined {
    const { lifetimeSeconds, supportsExpiry, duplicate, connectingSinceMs } = delivered
    const lifetime = this.#lifetimes.get(message.payload)
    if (lifetime === undefined) return lifetimeSeconds === undefined ? undefined : 'it has a lifetime that nobody gave it'
    if (!duplicate && this.isOver(message, connectingSinceMs)) return 'it had expired before its receiver connected [MQTT-3.3.2-5]'
    if (!supportsExpiry) return undefined
    if (lifetimeSeconds === undefined) return 'what is left of its lifetime is not told [MQTT-3.3.2-6]'
    const { lifetimeMs, sentMs, acknowledgedMs } = lifetime
    const waitedMsMin = Math.max(0, connectingSinceMs - acknowledgedMs)
    const leftMs = lifetimeSeconds * UNIT_MS
    if (!duplicate && leftMs > lifetimeMs - waitedMsMin + UNIT_MS)
      return `${lifetimeSeconds} s are more than what is left of ${lifetimeMs} ms`
    if (leftMs < lifetimeMs - (nowMs - sentMs) - UNIT_MS) return `${lifetimeSeconds} s are less than what is left of ${lifetimeMs} ms`
    return undefined
  }
}
