// SPDX-License-Identifier: Apache-2.0
// Recognizes a bridge's own messages when an MQTT 3 broker returns them, which it does for clients without the bridge bit. Such a
// message has no property to mark, so each one that is sent cancels one with the same topic and payload (D-1971).
import type { IPublishPacket } from 'mqtt-packet'
import type { Clock } from '#base/port/clock'
import type { Hashing } from '#base/port/hashing'

/** A message that the remote broker silently denies has no echo, and must not cancel another client's message much later. */
const ECHO_MS_MAX = 30_000
const ECHOES_MAX = 65_536

export class Echoes {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #hashing: Pick<Hashing, 'hash'>
  /** The deadlines of the expected echoes, oldest first, by digest. */
  readonly #expected = new Map<string, number[]>()
  /** The digests of dropped echoes by packet id, because one comes again if its acknowledgement is lost. */
  readonly #dropped = new Map<number, string>()
  #count = 0
  #nextSweepMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>, hashing: Pick<Hashing, 'hash'>) {
    this.#clock = clock
    this.#hashing = hashing
  }

  /** Beyond the limit nothing is recorded, so the echo is delivered. */
  expect(topic: string, payload: Buffer): void {
    const nowMs = this.#clock.monotonic()
    if (nowMs >= this.#nextSweepMs) {
      this.#nextSweepMs = nowMs + ECHO_MS_MAX
      for (const digest of this.#expected.keys()) this.#dropExpired(digest, nowMs)
    }
    if (this.#count >= ECHOES_MAX) return
    const digest = this.#digestOf(topic, payload)
    const deadlines = this.#expected.get(digest) ?? []
    deadlines.push(nowMs + ECHO_MS_MAX)
    this.#expected.set(digest, deadlines)
    this.#count++
  }

  /** Whether the message is an expected echo, which is then no longer expected. */
  take({ topic, payload, qos, dup, messageId = 0 }: IPublishPacket): boolean {
    if (!dup) this.#dropped.delete(messageId)
    if (this.#count === 0 && !this.#dropped.has(messageId)) return false
    const digest = this.#digestOf(topic, payload as Buffer)
    if (this.#dropped.get(messageId) === digest) return true
    this.#dropExpired(digest, this.#clock.monotonic())
    if (!this.#dropFirst(digest)) return false
    if (qos > 0) this.#dropped.set(messageId, digest)
    return true
  }

  #dropExpired(digest: string, nowMs: number): void {
    while ((this.#expected.get(digest)?.[0] ?? nowMs) < nowMs) this.#dropFirst(digest)
  }

  #dropFirst(digest: string): boolean {
    const deadlines = this.#expected.get(digest)
    if (deadlines === undefined) return false
    deadlines.shift()
    this.#count--
    if (deadlines.length === 0) this.#expected.delete(digest)
    return true
  }

  #digestOf(topic: string, payload: Buffer): string {
    return this.#hashing.hash('sha256', Buffer.concat([Buffer.from(`${topic}\0`), payload])).toString('latin1')
  }
}
