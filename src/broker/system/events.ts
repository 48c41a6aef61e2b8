// SPDX-License-Identifier: Apache-2.0
// Publishes client, session and alarm events to $SYS/events/KIND as JSON. Each kind is off by default and rate-limited, so that a
// reconnect storm does not become a message storm. Watchers receive all events regardless, and refusals too.
import type { Clock } from '#base/port/clock'
import type { LogFields } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import type { SystemPublisher } from '#messaging'
import { ClientHistory } from '../metric/client-history.ts'
import type { RefusalListener, RefusedClient } from '../metric/refusal-log.ts'

/** Maps each key of [mqtt.events] to the last level of its topic. */
const TOPIC = Object.freeze({
  clientConnected: 'client_connected',
  clientDisconnected: 'client_disconnected',
  sessionSubscribed: 'session_subscribed',
  sessionUnsubscribed: 'session_unsubscribed',
  messageDropped: 'message_dropped',
  sessionExpired: 'session_expired',
  sessionTakenOver: 'session_taken_over',
  alarmRaised: 'alarm_raised',
  alarmCleared: 'alarm_cleared',
})

export type EventKind = keyof typeof TOPIC

export type EventSettings = { readonly [K in EventKind]: boolean } & {
  /** Events per second and kind. */
  readonly rateMax: number
}

/** Every event also carries the node and the time. */
export interface EventFields {
  readonly [name: string]: string | number | boolean | undefined
}

export const EVENT_NAMES = Object.freeze([...Object.values(TOPIC), 'refused'] as const)
export type EventName = (typeof EVENT_NAMES)[number]

export interface BrokerEvent {
  readonly name: EventName
  readonly node: number
  readonly timeMs: number
  /** Empty if the event has no client, or the client has no id yet. */
  readonly clientId: string
  readonly fields: EventFields
}

export type EventWatcher = (event: BrokerEvent) => void

/** The one-second rate-limit window of an event kind. */
interface Window {
  second: number
  published: number
  /** Events suppressed since the last published one. */
  suppressed: number
}

export class BrokerEvents implements RefusalListener {
  readonly #clock: Clock
  readonly #publisher: Pick<SystemPublisher, 'publish'>
  readonly #node: number
  readonly #suppressed: Counter
  #settings: EventSettings
  readonly #windows = new Map<EventKind, Window>()
  readonly #watchers = new Set<EventWatcher>()
  /** Recorded even without watchers. */
  readonly history = new ClientHistory()
  /** Gets every connect and disconnect, whatever the settings and the rate. */
  onConnection: ((event: { readonly clientId: string } & EventFields) => void) | undefined

  constructor(clock: Clock, publisher: Pick<SystemPublisher, 'publish'>, node: number, suppressed: Counter, settings: EventSettings) {
    this.#clock = clock
    this.#publisher = publisher
    this.#node = node
    this.#suppressed = suppressed
    this.#settings = settings
  }

  set settings(settings: EventSettings) {
    this.#settings = settings
  }

  /** Check this before building expensive fields. */
  isOn(kind: EventKind): boolean {
    return this.#settings[kind] || this.#watchers.size > 0
  }

  get watcherCount(): number {
    return this.#watchers.size
  }

  watch(watcher: EventWatcher): void {
    this.#watchers.add(watcher)
  }

  unwatch(watcher: EventWatcher): void {
    this.#watchers.delete(watcher)
  }

  refused(client: RefusedClient, what: string, fields: LogFields): void {
    const { clientId = '', address } = client
    this.history.refused(this.#clock.realtime(), client, what, fields)
    if (this.#watchers.size > 0) this.#notifyWatchers('refused', clientId, { reason: what, address, ...fields })
  }

  #notifyWatchers(name: EventName, clientId: string, fields: EventFields): void {
    const event = { name, node: this.#node, timeMs: this.#clock.realtime(), clientId, fields }
    for (const watcher of this.#watchers) watcher(event)
  }

  /** Updates the client history, notifies watchers, and publishes the event if its kind is enabled. */
  emit(kind: EventKind, clientId: string, fields: EventFields): void {
    if (kind === 'clientDisconnected' || kind === 'sessionExpired')
      this.history.ended(this.#clock.realtime(), clientId, kind === 'sessionExpired', fields['reason'])
    if (this.#watchers.size > 0) this.#notifyWatchers(TOPIC[kind], clientId, fields)
    if (this.onConnection !== undefined && (kind === 'clientConnected' || kind === 'clientDisconnected')) {
      const event = kind === 'clientConnected' ? 'connected' : 'disconnected'
      this.onConnection({ event, node: this.#node, timeMs: Math.floor(this.#clock.realtime()), clientId, ...fields })
    }
    if (!this.#settings[kind]) return
    const nowMs = this.#clock.realtime()
    const window = this.#windowOf(kind)
    const second = Math.floor(this.#clock.monotonic() / 1000)
    if (window.second !== second) {
      window.second = second
      window.published = 0
    }
    if (window.published >= this.#settings.rateMax) {
      window.suppressed++
      this.#suppressed.add(1)
      return
    }
    window.published++
    const suppressed = window.suppressed === 0 ? undefined : window.suppressed
    window.suppressed = 0
    // JSON.stringify omits undefined fields.
    this.#publisher.publish(
      `$SYS/events/${TOPIC[kind]}`,
      JSON.stringify({ node: this.#node, timeMs: Math.floor(nowMs), clientId, ...fields, suppressed }),
    )
  }

  #windowOf(kind: EventKind): Window {
    const known = this.#windows.get(kind)
    if (known !== undefined) return known
    const window = { second: -1, published: 0, suppressed: 0 }
    this.#windows.set(kind, window)
    return window
  }
}
