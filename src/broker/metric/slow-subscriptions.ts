// SPDX-License-Identifier: Apache-2.0
// Tracks publish-to-delivery latency: a histogram of samples, and the slowest client and topic pairs.
import type { Clock } from '#base/port/clock'
import type { Histogram, Metrics } from '#base/port/metrics'
import { RecentLatency } from './recent-latency.ts'

export interface SlowSubscriptionSettings {
  /** The minimum latency to list, in ms. */
  readonly threshold: number
  /** The maximum number of entries; 0 disables the list. */
  readonly countMax: number
  /** How long an entry is kept, in ms. */
  readonly expiry: number
}

export interface SlowSubscription {
  readonly clientId: string
  readonly topic: string
  /** The last delay above the threshold. */
  readonly delayMs: number
  /** When the latency was measured, in Unix ms. */
  readonly timeMs: number
}

const BUCKETS_SECONDS = Object.freeze([0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60])

export class SlowSubscriptions {
  readonly #clock: Clock
  readonly #byQos: readonly Histogram[]
  readonly recent: RecentLatency
  readonly #slowest = new Map<string, SlowSubscription>()
  #settings: SlowSubscriptionSettings

  constructor(clock: Clock, metrics: Metrics, settings: SlowSubscriptionSettings) {
    this.#clock = clock
    this.#settings = settings
    this.recent = new RecentLatency(clock)
    this.#byQos = [0, 1, 2].map((qos) =>
      metrics.histogram(
        'robustmq_delivery_seconds',
        'Time from the publication of a message to its acknowledgement by a subscriber (QoS 0: to the write to its socket), of samples.',
        BUCKETS_SECONDS,
        { qos: String(qos) },
      ),
    )
  }

  set settings(settings: SlowSubscriptionSettings) {
    this.#settings = settings
  }

  /** The latency at which a subscriber counts as slow; Infinity while the list is disabled. */
  get thresholdMs(): number {
    return this.#settings.countMax === 0 ? Number.POSITIVE_INFINITY : this.#settings.threshold
  }

  /** Records a sample. `publishedMs` is Unix time. */
  observe(clientId: string, topic: string, qos: number, publishedMs: number): void {
    const timeMs = this.#clock.realtime()
    const delayMs = Math.max(0, timeMs - publishedMs)
    this.#byQos[qos]?.observe(delayMs / 1000)
    this.recent.observe(delayMs)
    if (delayMs < this.#settings.threshold || this.#settings.countMax === 0) return
    // No client id has a NUL in it.
    this.#slowest.set(`${clientId}\0${topic}`, { clientId, topic, delayMs, timeMs })
    if (this.#slowest.size <= this.#settings.countMax) return
    this.#expire(timeMs)
    this.#trim()
  }

  /** The slowest first. */
  list(): readonly SlowSubscription[] {
    this.#expire(this.#clock.realtime())
    this.#trim()
    return [...this.#slowest.values()].sort((a, b) => b.delayMs - a.delayMs)
  }

  #expire(nowMs: number): void {
    for (const [key, { timeMs }] of this.#slowest) if (nowMs - timeMs >= this.#settings.expiry) this.#slowest.delete(key)
  }

  #trim(): void {
    while (this.#slowest.size > this.#settings.countMax) {
      let fastest: string | undefined
      let delayMs = Number.POSITIVE_INFINITY
      for (const [key, entry] of this.#slowest) {
        if (entry.delayMs >= delayMs) continue
        fastest = key
        delayMs = entry.delayMs
      }
      if (fastest !== undefined) this.#slowest.delete(fastest)
    }
  }
}
