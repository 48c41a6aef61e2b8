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
  /** By ascending node; this one is always among them. */
  readonly live: readonly number[]
  /** Where this client reaches each of them. */
  addressesFor(caller: Caller): readonly BrokerAddress[]
  /** The live node that is in charge of `key`. A node that comes or goes moves only the keys that it takes or had. */
  pick(key: string): number
  /** `changed` is called after `live` has changed. */
  follow(changed: () => void): void
}

/** Of a node without others. */
export const loneBroker = (self: number, clusterId: string, port: number): Brokers => ({
  self,
  clusterId,
  live: [self],
  addressesFor: ({ localHost }) => [{ nodeId: self, host: localHost, port }],
  pick: () => self,
  follow: () => {},
})
