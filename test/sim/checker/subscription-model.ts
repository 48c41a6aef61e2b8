// SPDX-License-Identifier: Apache-2.0
// Which subscriptions each client has, as far as the client can know.
import { matches } from '#base/topic-filter'
import type { Qos } from '../client/client-observer.ts'

/** One uninterrupted subscription. Resubscribing to the same filter continues it. */
export interface SubscriptionLifetime {
  readonly client: string
  readonly filter: string
  /** Set on SUBACK: every later publish must reach the subscription (Q16). */
  effective: boolean
  grantedMs?: number
  /** Bounds of the granted QoS while a change is pending, and after it. */
  qosMin: Qos
  qosMax: Qos
  /** UNSUBSCRIBE was sent, or the session may have ended: delivery is no longer required. */
  ended: boolean
}

export class SubscriptionModel {
  /** Active subscriptions by client and filter. */
  readonly #active = new Map<string, Map<string, SubscriptionLifetime>>()
  /** Every filter that a client has ever subscribed to. Deliveries must match one of them. */
  readonly #everAsked = new Map<string, Set<string>>()

  sent(client: string, filter: string, qos: Qos): void {
    within(this.#everAsked, client, () => new Set<string>()).add(filter)
    const lifetimes = within(this.#active, client, () => new Map<string, SubscriptionLifetime>())
    const lifetime = lifetimes.get(filter)
    if (lifetime === undefined) lifetimes.set(filter, { client, filter, effective: false, qosMin: qos, qosMax: qos, ended: false })
    else {
      lifetime.qosMin = qos < lifetime.qosMin ? qos : lifetime.qosMin
      lifetime.qosMax = qos > lifetime.qosMax ? qos : lifetime.qosMax
    }
  }

  granted(client: string, filter: string, nowMs: number): void {
    const lifetime = this.#active.get(client)?.get(filter)
    if (lifetime === undefined) return
    lifetime.effective = true
    lifetime.grantedMs ??= nowMs
  }

  /** Ends the subscriptions that a backup from this time may lack. */
  rewindTo(atMs: number): void {
    for (const lifetimes of this.#active.values())
      for (const { client, filter, grantedMs = atMs } of lifetimes.values()) if (grantedMs >= atMs) this.unsubscribed(client, filter)
  }

  unsubscribed(client: string, filter: string): void {
    const lifetimes = this.#active.get(client)
    const lifetime = lifetimes?.get(filter)
    if (lifetime === undefined) return
    lifetime.ended = true
    lifetimes?.delete(filter)
  }

  sessionEnded(client: string): void {
    for (const lifetime of this.#active.get(client)?.values() ?? []) lifetime.ended = true
    this.#active.delete(client)
  }

  /** The subscriptions that a message published from now on must reach, while they last. */
  effectiveFor(topic: string, qos: Qos): readonly SubscriptionLifetime[] {
    const found: SubscriptionLifetime[] = []
    for (const lifetimes of this.#active.values()) {
      for (const lifetime of lifetimes.values())
        if (lifetime.effective && Math.min(qos, lifetime.qosMin) > 0 && matches(lifetime.filter, topic)) found.push(lifetime)
    }
    return found
  }

  /** How many of a client's filters, past ones included, match: each may bring a copy [MQTT-3.3.5-1]. */
  copiesMax(client: string, topic: string): number {
    let count = 0
    for (const filter of this.#everAsked.get(client) ?? []) if (matches(filter, topic)) count++
    return count
  }
}

/** Returns the key's value, creating it if missing. */
export function within<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  let value = map.get(key)
  if (value === undefined) {
    value = make()
    map.set(key, value)
  }
  return value
}
