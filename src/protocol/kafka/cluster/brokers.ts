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
  /** Greets these nodes now. Resolves when each has answered or is out of `live`, or after a few seconds. */
  check(nodes: readonly number[]): Promise<void>
  /** Where this client reaches each of them. */
  addressesFor(caller: Caller): readonly BrokerAddress[]
  /** The live node that is in charge of `key`. A node that comes or goes moves only the keys that it takes or had. */
  pick(key: string): number
  /** `changed` is called after `live` has changed. */
  follow(changed: () => void): void
}

/**
 * What `answer` gives, once the nodes to which it sends the client have shown that they are there; if one has not, what it gives after that node was dropped.
 * Java's admin client asks once where to go, and then tries that node until the call times out, a minute later (D-884).
 */
export async function namingLiveNodes<Answer>(
  brokers: Pick<Brokers, 'check' | 'live'>,
  answer: () => Answer | Promise<Answer>,
  nodesOf: (answer: Answer) => readonly number[],
): Promise<Answer> {
  const first = await answer()
  const named = [...new Set(nodesOf(first))]
  await brokers.check(named)
  return named.every((node) => brokers.live.includes(node)) ? first : await answer()
}
