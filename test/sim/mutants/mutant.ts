// SPDX-License-Identifier: Apache-2.0
// A bug that is planted on purpose, to know that it would be found: an exact replacement in the compiled program.

/** What is run against it. 'topology': failures that last for ever. */
export type Hunt =
  | 'cluster'
  | 'topology'
  | 'mqtt'
  | 'meta'
  | 'metaClients'
  | 'engine'
  | 'brokers'
  | 'archive'
  | 'partitions'
  | 'settings'
  | 'stalls'
  | 'returns'
  | 'queues'
  | 'kafka'
  | 'groups'

export interface Replacement {
  /** Below the directory of the compiled program. */
  readonly file: string
  /** Must be there exactly once. */
  readonly from: string
  readonly to: string
}

export interface Mutant extends Replacement {
  readonly name: string
  /** Numbers of the rules (test/rules.md) that the bug breaks. */
  readonly rule: string
  /** Further guards that make the bug harmless, and are taken away with it. */
  readonly also?: Replacement | readonly Replacement[]
  readonly hunt: Hunt
  /** The hunt goes through the stories of clusters with this in their names, and nothing else. */
  readonly scenario?: string
  /** The checkers that may find it first. 'assertion' is one of the product itself. */
  readonly expected: readonly string[]
  /** A seed that is known to find it. The hunt begins there, and goes on when the simulation has changed since. */
  readonly seedFirst: number
  /** Runs in which it must be found. */
  readonly seedsMax: number
}
