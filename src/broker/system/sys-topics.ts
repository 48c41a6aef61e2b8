// SPDX-License-Identifier: Apache-2.0
// Publishes the $SYS values periodically while they have subscribers. Each new subscription also gets the current values, so they
// behave as retained messages without being stored.
import type { Clock, Timer } from '#base/port/clock'
import { matches } from '#base/topic-filter'
import type { RetainedReader, RetainedValue } from '#contract/client/meta-client'
import { SYSTEM_UID, type SystemPublisher } from '#messaging'

export interface SystemValue {
  readonly topic: string
  read(): string
}

export class SystemTopics {
  readonly #clock: Clock
  readonly #publisher: Pick<SystemPublisher, 'publish'>
  readonly #isWanted: () => boolean
  readonly #list: () => readonly SystemValue[]
  #sorted: readonly SystemValue[] | undefined
  #intervalMs: number
  #timer: Timer | undefined
  #isRunning = false

  /** `isWanted`: whether anyone has subscribed. `intervalMs`: 0 turns it off. */
  constructor(
    clock: Clock,
    publisher: Pick<SystemPublisher, 'publish'>,
    isWanted: () => boolean,
    list: () => readonly SystemValue[],
    intervalMs: number,
  ) {
    this.#clock = clock
    this.#publisher = publisher
    this.#isWanted = isWanted
    this.#list = list
    this.#intervalMs = intervalMs
  }

  start(): void {
    this.#isRunning = true
    this.#arm()
  }

  stop(): void {
    this.#isRunning = false
    this.#timer?.cancel()
  }

  setInterval(intervalMs: number): void {
    if (intervalMs === this.#intervalMs) return
    this.#intervalMs = intervalMs
    this.#arm()
  }

  /** The counterpart of `MetaClient.retainedReader`. Only filters that start with $SYS can match [MQTT-4.7.2-1]. */
  async retainedReader(filter: string): Promise<RetainedReader> {
    return async (after, count, nowMs) => {
      const available = this.#intervalMs === 0 ? [] : this.#values
      const left = available.filter(({ topic }) => (after === undefined || topic > after) && matches(filter, topic))
      return { values: left.slice(0, count).map(({ topic, read }) => retainedOf(topic, read(), nowMs)), isLast: left.length <= count }
    }
  }

  /** Most tenants never read these. */
  get #values(): readonly SystemValue[] {
    this.#sorted ??= this.#list().toSorted((a, b) => (a.topic < b.topic ? -1 : 1))
    return this.#sorted
  }

  #arm(): void {
    this.#timer?.cancel()
    if (this.#isRunning && this.#intervalMs > 0) this.#timer = this.#clock.after(this.#intervalMs, this.#publish)
  }

  readonly #publish = (): void => {
    if (this.#isWanted()) for (const { topic, read } of this.#values) this.#publisher.publish(topic, read())
    this.#arm()
  }
}

const NO_HEADERS = Buffer.alloc(0)
/** These values are in no log, so live delivery cannot duplicate them. */
const NO_POSITION = Object.freeze({ log: -1, position: 0 })

const retainedOf = (topic: string, text: string, nowMs: number): RetainedValue => ({
  ...NO_POSITION,
  topic,
  qos: 0,
  expiryMs: 0,
  storedAtMs: nowMs,
  publisher: SYSTEM_UID,
  headers: NO_HEADERS,
  payload: Buffer.from(text),
})

/**
 * Whether a filter selects the broker's own status topics. Excludes `$SYS/broker/connection/`, where bridges publish their state as
 * ordinary retained messages.
 */
export const isSystemFilter = (filter: string): boolean =>
  (filter === '$SYS' || filter.startsWith('$SYS/')) && !filter.startsWith('$SYS/broker/connection/')
