// SPDX-License-Identifier: Apache-2.0
// Load-balancing policies for shared subscriptions. A policy picks the first member to try; if that one is congested, the rest are
// tried in order.
import { FNV_OFFSET, fnv1a, fnvStep } from '#base/binary/fnv'
import type { Config } from '#base/config/schema'
import type { Random } from '#base/port/random'

export type SharePolicyName = Config['mqtt']['sharedPolicy']

/** Per-group policy state. Members are identified by their index in the list of connected members. */
export interface SharePolicy {
  /** Local members are listed first, and `first` chooses among them while there are any. */
  readonly isLocalFirst?: boolean
  /** The index to try first; `count` is at least 1. */
  first(count: number, topic: string, publisher: number): number
  /** The member at this index accepted the message. */
  taken(at: number): void
  /** The member at this index left, shifting later members down. */
  left(at: number): void
}

export function createSharePolicy(name: SharePolicyName, random: Random): SharePolicy {
  switch (name) {
    case 'round_robin':
      return new RoundRobin()
    case 'local_first':
      return new LocalFirst()
    case 'sticky':
      return new Sticky()
    case 'random':
      return { first: (count) => random.range(0, count - 1), taken: ignore, left: ignore }
    case 'hash_client_id':
      return { first: (count, _topic, publisher) => hashNumber(publisher) % count, taken: ignore, left: ignore }
    case 'hash_topic':
      return { first: (count, topic) => (fnv1a(topic) >>> 0) % count, taken: ignore, left: ignore }
  }
}

const ignore = (): void => undefined

class RoundRobin implements SharePolicy {
  #next = 0

  first(count: number): number {
    if (this.#next >= count) this.#next = 0
    return this.#next
  }

  taken(at: number): void {
    this.#next = at + 1
  }

  left(at: number): void {
    if (at < this.#next) this.#next--
  }
}

class LocalFirst extends RoundRobin {
  readonly isLocalFirst = true
}

/** Keeps choosing the same member while it is connected and has capacity. */
class Sticky implements SharePolicy {
  #held = 0

  first(count: number): number {
    if (this.#held >= count) this.#held = 0
    return this.#held
  }

  taken(at: number): void {
    this.#held = at
  }

  left(at: number): void {
    if (at < this.#held) this.#held--
  }
}

/** FNV-1a over the two halves of an integer. The multiplication spreads consecutive uids. */
function hashNumber(value: number): number {
  const high = Math.floor(value / 0x1_0000_0000)
  const mixed = fnvStep(fnvStep(FNV_OFFSET, value >>> 0), high)
  return (mixed ^ (mixed >>> 15)) >>> 0
}
