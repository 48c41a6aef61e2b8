// SPDX-License-Identifier: Apache-2.0
// This node's view of the live Kafka brokers. Views may briefly differ between nodes, so correctness must not depend on them.
import type { Caller } from '../service.ts'

export interface BrokerAddress {
  readonly nodeId: number
  readonly host: string
  readonly port: number
  readonly rack?: string | null
}

export interface Brokers {
  readonly self: number
  /** The same on all nodes. */
  readonly clusterId: string
  /** Sorted node ids, never empty. Includes this node if it serves Kafka and reaches the meta service, or knows no other broker. */
  readonly live: readonly number[]
  /** The live brokers that are workers, by the node that started them. */
  readonly workers: ReadonlyMap<number, readonly number[]>
  /** Monotonic time at which a live broker last missed a heartbeat or was dropped. */
  readonly missedAtMs: number
  /** Probes the nodes. Resolves once each has replied or been dropped, or after a few seconds. */
  check(nodes: readonly number[]): Promise<void>
  /** The live brokers that have a listener of this node. Responses send its clients to no others. */
  withListener(name: string): ListedBrokers
  /** The addresses of the client's listener on the live brokers that have it. */
  addressesFor(caller: Caller): readonly BrokerAddress[]
  /** A live broker's zone, if it has one. */
  rackOf(node: number): string | undefined
  /** The live broker that owns `key`. A membership change moves only the keys of the affected node. */
  pick(key: string): number
  /** `changed` is called after `live` has changed. */
  watch(changed: () => void): void
}

/** The brokers that one client is told about. */
export type ListedBrokers = Pick<Brokers, 'self' | 'live' | 'rackOf' | 'pick'>

/**
 * Computes a response and probes the brokers it names, recomputing it if one is dead. The Java admin client looks a broker up once and
 * then retries it for a minute (D-884).
 */
export async function withLiveBrokers<Answer>(
  brokers: Pick<Brokers, 'check' | 'live'>,
  answer: () => Answer | Promise<Answer>,
  nodesOf: (answer: Answer) => readonly number[],
): Promise<Answer> {
  const first = await answer()
  const named = [...new Set(nodesOf(first))]
  await brokers.check(named)
  return named.every((node) => brokers.live.includes(node)) ? first : await answer()
}
