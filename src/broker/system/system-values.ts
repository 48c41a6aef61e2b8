// SPDX-License-Identifier: Apache-2.0
// Defines the $SYS topics: RobustMQ's under $SYS/brokers/NODE, and Mosquitto's under $SYS/broker for existing dashboards.

import type { Alarms } from '#base/alarms'
import { poll } from '#base/async/poller'
import type { Clock, Timer } from '#base/port/clock'
import { VERSION } from '#base/version'
import { LOAD_MINUTES, LoadAverage } from '../metric/load-average.ts'
import type { LatencyCounts } from '../metric/recent-latency.ts'
import type { SlowSubscription } from '../metric/slow-subscriptions.ts'
import type { SystemValue } from './sys-topics.ts'

/** From arrival to acknowledgement, and from publication to a subscriber. */
export interface Latencies {
  readonly acknowledged: LatencyCounts
  readonly delivered: LatencyCounts
}

/** Counters are cumulative since the process started. */
export interface SystemStats {
  connected(): number
  /** Includes offline sessions. */
  sessions(): number
  subscriptions(): number
  slowSubscriptions(): readonly SlowSubscription[]
  retained(): number
  messagesReceived(): number
  messagesSent(): number
  messagesDropped(): number
  bytesReceived(): number
  bytesSent(): number
  payloadBytesReceived(): number
  payloadBytesSent(): number
  /** Connections that completed the protocol handshake. */
  connections(): number
  /** All connections, including refused ones. */
  sockets(): number
  sessionsExpired(): number
  sharedGroups(): number
  retainedBytes(): number
  heapBytes(): number
  /** Covers the last minute. */
  latencies(): Latencies
}

const SAMPLE_MS = 5_000

export class SystemValues {
  readonly #clock: Clock
  readonly stats: SystemStats
  readonly #node: number
  readonly #alarms: Pick<Alarms, 'raised'>
  readonly #startedMs: number
  readonly #loads: ReadonlyMap<string, LoadAverage>
  /** A superset of `#loads`. */
  readonly #mosquittoLoads: ReadonlyMap<string, LoadAverage>
  #heapBytesMax = 0
  #sampledMs: number
  #connectedMax = 0
  #timer: Timer | undefined

  constructor(clock: Clock, node: number, stats: SystemStats, alarms: Pick<Alarms, 'raised'>) {
    this.#clock = clock
    this.#alarms = alarms
    this.stats = stats
    this.#node = node
    this.#startedMs = clock.monotonic()
    this.#sampledMs = this.#startedMs
    this.#loads = new Map([
      ['messages/received', new LoadAverage(stats.messagesReceived)],
      ['messages/sent', new LoadAverage(stats.messagesSent)],
      ['publish/dropped', new LoadAverage(stats.messagesDropped)],
      ['bytes/received', new LoadAverage(stats.bytesReceived)],
      ['bytes/sent', new LoadAverage(stats.bytesSent)],
      ['connections', new LoadAverage(stats.connections)],
    ])
    this.#mosquittoLoads = new Map([
      ...this.#loads,
      ['publish/received', new LoadAverage(stats.messagesReceived)],
      ['publish/sent', new LoadAverage(stats.messagesSent)],
      ['sockets', new LoadAverage(stats.sockets)],
    ])
  }

  /** Load averages must be sampled even without subscribers. */
  start(): void {
    this.#timer = poll(this.#clock, SAMPLE_MS, this.#sample)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  /** Updates the peak client count. */
  noteConnected(): void {
    this.#connectedMax = Math.max(this.#connectedMax, this.stats.connected())
  }

  list(): readonly SystemValue[] {
    return [...this.#own(), ...this.#asMosquitto()]
  }

  #own(): readonly SystemValue[] {
    const stats = this.stats
    const named: readonly (readonly [string, () => string | number])[] = [
      ['version', () => VERSION],
      ['uptime', () => this.#uptimeSeconds()],
      ['datetime', () => formatTime(this.#clock.realtime())],
      ...this.#counts(),
      ['clients/maximum', () => Math.max(this.#connectedMax, stats.connected())],
      ['messages/dropped', stats.messagesDropped],
      ['subscriptions/count', stats.subscriptions],
      ['subscriptions/slow', () => JSON.stringify(stats.slowSubscriptions())],
      ['retained/count', stats.retained],
      ['alarms', () => JSON.stringify(this.#alarms.raised.map(({ name, severity, message }) => ({ name, severity, message })))],
      ...averagesOf(this.#loads),
    ]
    return named.map(([name, read]) => ({ topic: `$SYS/brokers/${this.#node}/${name}`, read: () => String(read()) }))
  }

  /** Names and formats of mosquitto(8), section "Broker status". */
  #asMosquitto(): readonly SystemValue[] {
    const stats = this.stats
    const named: readonly (readonly [string, () => string | number])[] = [
      ['version', () => `robustmq version ${VERSION}`],
      ['uptime', () => `${this.#uptimeSeconds()} seconds`],
      ['timestamp', () => formatTime(this.#clock.realtime())],
      ...this.#counts(),
      ['clients/maximum', () => Math.max(this.#connectedMax, stats.connected())],
      ['clients/active', stats.connected],
      ['clients/disconnected', () => stats.sessions() - stats.connected()],
      ['clients/inactive', () => stats.sessions() - stats.connected()],
      ['publish/messages/received', stats.messagesReceived],
      ['publish/messages/sent', stats.messagesSent],
      ['publish/messages/dropped', stats.messagesDropped],
      ['subscriptions/count', stats.subscriptions],
      ['shared_subscriptions/count', stats.sharedGroups],
      ['retained messages/count', stats.retained],
      ['clients/expired', stats.sessionsExpired],
      ['publish/bytes/received', stats.payloadBytesReceived],
      ['publish/bytes/sent', stats.payloadBytesSent],
      // Session backlogs live in the logs and are not counted here.
      ['messages/stored', stats.retained],
      ['store/messages/count', stats.retained],
      ['store/messages/bytes', stats.retainedBytes],
      ['heap/current', () => this.#sampleHeap()],
      ['heap/maximum', () => Math.max(this.#heapBytesMax, this.#sampleHeap())],
      ...averagesOf(this.#mosquittoLoads),
    ]
    return named.map(([name, read]) => ({ topic: `$SYS/broker/${name}`, read: () => String(read()) }))
  }

  #counts(): readonly (readonly [string, () => number])[] {
    const stats = this.stats
    return [
      ['clients/connected', stats.connected],
      ['clients/total', stats.sessions],
      ['messages/received', stats.messagesReceived],
      ['messages/sent', stats.messagesSent],
      ['bytes/received', stats.bytesReceived],
      ['bytes/sent', stats.bytesSent],
    ]
  }

  #sampleHeap(): number {
    const bytes = this.stats.heapBytes()
    this.#heapBytesMax = Math.max(this.#heapBytesMax, bytes)
    return bytes
  }

  #uptimeSeconds(): number {
    return Math.floor((this.#clock.monotonic() - this.#startedMs) / 1000)
  }

  readonly #sample = (): void => {
    const nowMs = this.#clock.monotonic()
    for (const load of this.#mosquittoLoads.values()) load.sample(nowMs - this.#sampledMs)
    this.#sampleHeap()
    this.#sampledMs = nowMs
    this.start()
  }
}

const averagesOf = (loads: ReadonlyMap<string, LoadAverage>): readonly (readonly [string, () => string])[] =>
  [...loads].flatMap(([name, load]) =>
    LOAD_MINUTES.map((minutes, at) => [`load/${name}/${minutes}min`, () => load.perMinute(at).toFixed(2)] as const),
  )

const DAY_SECONDS = 86_400

/** Formats Unix ms as RFC 3339 in UTC, to the second. Supports the years 1970 to 9999. */
export function formatTime(timeMs: number): string {
  const seconds = Math.floor(timeMs / 1000)
  const [year, month, day] = civilDate(Math.floor(seconds / DAY_SECONDS))
  const second = seconds % DAY_SECONDS
  const two = (value: number): string => String(value).padStart(2, '0')
  const time = [Math.floor(second / 3600), Math.floor(second / 60) % 60, second % 60].map(two).join(':')
  return `${String(year).padStart(4, '0')}-${two(month)}-${two(day)}T${time}Z`
}

/** Year, month and day of a count of days since 1970-01-01. Counts years from 1 March, so that the leap day is the last day of one; 146 097 days are 400 years. */
function civilDate(days: number): readonly [year: number, month: number, day: number] {
  const shifted = days + 719_468
  const era = Math.floor(shifted / 146_097)
  const dayOfEra = shifted - era * 146_097
  const yearOfEra = Math.floor(
    (dayOfEra - Math.floor(dayOfEra / 1460) + Math.floor(dayOfEra / 36_524) - Math.floor(dayOfEra / 146_096)) / 365,
  )
  const dayOfYear = dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100))
  const shiftedMonth = Math.floor((5 * dayOfYear + 2) / 153)
  const month = shiftedMonth < 10 ? shiftedMonth + 3 : shiftedMonth - 9
  return [yearOfEra + era * 400 + (month <= 2 ? 1 : 0), month, dayOfYear - Math.floor((153 * shiftedMonth + 2) / 5) + 1]
}
