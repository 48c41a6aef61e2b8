// SPDX-License-Identifier: Apache-2.0
// The nodes that serve Kafka clients and answer now, as this node sees them. Two nodes may see different ones for a moment, so nothing but speed may rest on it.
import type { Caller } from '../service.ts'

export interface BrokerAddress {
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

export interface Brokers {
  readonly self: number
  /** The same on all nodes. */
  readonly clusterId: string
  /** By ascending node, and never empty. This one is among them if it serves Kafka clients and reaches the metadata, or knows of no other. */
  readonly live: readonly number[]
  /** When a live node last left a greeting unanswered or was taken out of `live`, by the monotonic clock. */
  readonly missedAtMs: number
  /** Greets the other nodes now. Resolves when each live one has answered or is taken out of `live`, or after a few seconds. */
  check(): Promise<void>
  /** Where this client reaches each of them. */
  addressesFor(caller: Caller): readonly BrokerAddress[]
  /** The live node that is in charge of `key`. A node that comes or goes moves only the keys that it takes or had. */
  pick(key: string): number
  /** `changed` is called after `live` has changed. */
  follow(changed: () => void): void
}
