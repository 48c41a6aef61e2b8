// SPDX-License-Identifier: Apache-2.0
// The cluster table of fenced broker incarnations. Each incarnation has its own key, so concurrent writers cannot undo a fence.
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { BrokerIdentity } from '#contract/record/session'

export class FencedIncarnations {
  readonly #table: ClusterTable<BrokerIdentity>
  /** The highest fenced boot epoch of each node. Lower epochs are implicitly fenced. */
  readonly #highest = new Map<number, number>()

  constructor(tables: ClusterTables) {
    this.#table = tables.table('fenced', readIncarnation)
  }

  /** Resolves when the table is loaded. Calls `onChange` whenever another incarnation is fenced. */
  async watch(onChange: () => void): Promise<void> {
    await this.#table.watch((changed) => {
      let more = false
      for (const name of changed) {
        const incarnation = this.#table.entries.get(name)
        if (incarnation === undefined || this.covers(incarnation)) continue
        this.#highest.set(incarnation.node, incarnation.bootEpoch)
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

  /** Resolves when `covers` knows whether the incarnation was fenced before the call. */
  refresh(incarnation: BrokerIdentity): Promise<void> {
    return this.#table.refresh(nameOf(incarnation))
  }

  /** Resolves when the fence is committed. */
  async add(incarnation: BrokerIdentity): Promise<void> {
    await this.#table.add(nameOf(incarnation), { node: incarnation.node, bootEpoch: incarnation.bootEpoch })
    const implied = [...this.#table.entries.values()].filter(
      ({ node, bootEpoch }) => node === incarnation.node && bootEpoch < incarnation.bootEpoch,
    )
    for (const earlier of implied) await this.#table.remove(nameOf(earlier))
  }
}

const nameOf = ({ node, bootEpoch }: BrokerIdentity): string => `${node}.${bootEpoch}`

function readIncarnation(value: unknown): BrokerIdentity | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { node, bootEpoch } = value as Partial<Record<keyof BrokerIdentity, unknown>>
  return Number.isSafeInteger(node) && Number.isSafeInteger(bootEpoch)
    ? { node: node as number, bootEpoch: bootEpoch as number }
    : undefined
}
