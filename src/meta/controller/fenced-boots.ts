// SPDX-License-Identifier: Apache-2.0
// The cluster table of fenced broker incarnations. Each incarnation has its own key, so concurrent writers cannot undo a fence.
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { BrokerIdentity } from '#contract/record/session'

export class FencedBoots {
  readonly #table: ClusterTable<BrokerIdentity>
  /** The highest fenced boot epoch of each node. Lower epochs are implicitly fenced. */
  readonly #highest = new Map<number, number>()

  constructor(tables: ClusterTables) {
    this.#table = tables.table('fenced', readLife)
  }

  /** Resolves when the table is loaded. Calls `onChange` whenever another incarnation is fenced. */
  async follow(onChange: () => void): Promise<void> {
    await this.#table.follow((changed) => {
      let more = false
      for (const name of changed) {
        const life = this.#table.entries.get(name)
        if (life === undefined || this.covers(life)) continue
        this.#highest.set(life.node, life.bootEpoch)
        more = true
      }
      if (more) onChange()
    })
  }

  covers({ node, bootEpoch }: BrokerIdentity): boolean {
    return bootEpoch <= this.lastOf(node)
  }

  /** The node's highest fenced boot epoch; 0 for none. */
  lastOf(node: number): number {
    return this.#highest.get(node) ?? 0
  }

  /** Resolves when the fence is committed. */
  async add(life: BrokerIdentity): Promise<void> {
    await this.#table.add(nameOf(life), { node: life.node, bootEpoch: life.bootEpoch })
    const implied = [...this.#table.entries.values()].filter(({ node, bootEpoch }) => node === life.node && bootEpoch < life.bootEpoch)
    for (const earlier of implied) await this.#table.remove(nameOf(earlier))
  }
}

const nameOf = ({ node, bootEpoch }: BrokerIdentity): string => `${node}.${bootEpoch}`

function readLife(value: unknown): BrokerIdentity | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { node, bootEpoch } = value as Partial<Record<keyof BrokerIdentity, unknown>>
  return Number.isSafeInteger(node) && Number.isSafeInteger(bootEpoch)
    ? { node: node as number, bootEpoch: bootEpoch as number }
    : undefined
}
