// SPDX-License-Identifier: Apache-2.0
// What the replicas of a log have of its records. One that is not in the table is whole: it has all of them. The others have the newest in memory and read older ones from a whole replica.
// The table is part of the log, so whoever leads it knows for certain whom it may give a vote.
import type { NodeId } from '#base/port/peer-transport'
import type { Position } from '#contract/client/engine-client'

/** 'filling': it keeps what comes, and gets older records from others until it is whole. */
export type Holding = 'whole' | 'newest' | 'filling'
/** In the order of their numbers, which are stored. */
export const HOLDINGS: readonly Holding[] = ['whole', 'newest', 'filling']

export interface PartialReplica {
  readonly node: NodeId
  readonly holding: Exclude<Holding, 'whole'>
  /** The entry that said so. */
  readonly since: number
  /** End of the log at that entry: one that is filling keeps all records from here on. */
  readonly from: Position
}

export interface HoldingChange {
  readonly node: NodeId
  readonly holding: Holding
  /** Of a replica that says that it is whole: since which entry it has been filling. It counts only while that is so. Else 0. */
  readonly since: number
}

export class HoldingTable {
  readonly #self: NodeId | undefined
  readonly #partial = new Map<NodeId, PartialReplica>()
  #own: PartialReplica | undefined

  /** `self`: undefined on a node without others. */
  constructor(self: NodeId | undefined) {
    this.#self = self
  }

  /** Undefined for a replica that is whole. */
  get(node: NodeId): PartialReplica | undefined {
    return this.#partial.get(node)
  }

  /** That of this node. */
  get own(): PartialReplica | undefined {
    return this.#own
  }

  get isEmpty(): boolean {
    return this.#partial.size === 0
  }

  /** By ascending node. */
  all(): readonly PartialReplica[] {
    return [...this.#partial.values()].sort((a, b) => a.node - b.node)
  }

  restore(replicas: readonly PartialReplica[]): void {
    this.#partial.clear()
    for (const replica of replicas) this.#partial.set(replica.node, replica)
    this.#findOwn()
  }

  /** The change is in entry `index`, at which the log ends at `end`. False when it is of no account. */
  change({ node, holding, since }: HoldingChange, index: number, end: Position): boolean {
    const known = this.#partial.get(node)
    if (holding === 'whole') {
      if (known?.holding !== 'filling' || known.since !== since) return false
      this.#partial.delete(node)
    } else {
      if (known?.holding === holding) return false
      this.#partial.set(node, { node, holding, since: index, from: end })
    }
    this.#findOwn()
    return true
  }

  #findOwn(): void {
    this.#own = this.#self === undefined ? undefined : this.#partial.get(this.#self)
  }
}
