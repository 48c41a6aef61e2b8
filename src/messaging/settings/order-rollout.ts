// SPDX-License-Identifier: Apache-2.0
// Turns ordering keys on in an upgraded installation, once it is finalized. The default for Sparkplug moves topics to other stripes, which
// would change the partitions of a view, so an engine decides once whether it applies (D-2832).
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { filterLevels, overlaps } from '#base/filter-relation'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import type { TenantMeta } from '#contract/client/tenant-meta'
import { formatOrderBy, SPARKPLUG } from '#contract/topic/order-key'
import type { OrderKeys } from '#contract/topic/topic-policy'
import type { ViewRegistry } from '../view/view-registry.ts'

const CHECK_MS = 1_000
const DECISION = 'sparkplug'

interface OrderRolloutDeps {
  readonly ports: Pick<Ports, 'clock' | 'logger'>
  readonly meta: Pick<TenantMeta, 'tables' | 'compatibility'>
  readonly nodes: Pick<ClusterQueries, 'share'>
  readonly views: Pick<ViewRegistry, 'all'>
  readonly isEngine: boolean
  readonly onChange: () => void
}

export class OrderRollout implements Component {
  readonly name = 'ordering keys'
  readonly #deps: OrderRolloutDeps
  readonly #table: ClusterTable<boolean>
  readonly #views: ClusterQueryClient<{ filters: () => Promise<readonly string[]> }>
  #reported: OrderKeys | undefined
  #timer: Timer | undefined
  #isStopped = false

  constructor(deps: OrderRolloutDeps) {
    this.#deps = deps
    this.#table = deps.meta.tables.table('order-defaults', (value) => (typeof value === 'boolean' ? value : undefined))
    this.#views = deps.nodes.share('viewFilters', { filters: async () => deps.views.all().map(({ filter }) => filter) })
  }

  get keys(): OrderKeys {
    const { compatibility } = this.#deps.meta
    const decision = this.#table.entries.get(DECISION)
    if (!compatibility.keeps('sparkplugInSharedStripes') || decision === true) return 'all'
    return compatibility.allows('orderingKeys') || decision === false ? 'explicit' : 'none'
  }

  /** Whether a view has kept the default for Sparkplug from applying. */
  get isDeclined(): boolean {
    return this.#table.entries.get(DECISION) === false
  }

  async start(): Promise<void> {
    if (!this.#deps.meta.compatibility.keeps('sparkplugInSharedStripes')) return
    await this.#table.watch(() => this.#report())
    void this.#check()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #report(): void {
    if (this.keys === this.#reported) return
    this.#reported = this.keys
    this.#deps.onChange()
  }

  async #check(): Promise<void> {
    const { ports, meta, isEngine } = this.#deps
    this.#report()
    if (this.#table.entries.has(DECISION)) return
    if (isEngine && meta.compatibility.allows('orderingKeys')) await this.#decide().catch(ignoreFailure)
    if (!this.#isStopped) this.#timer = ports.clock.after(CHECK_MS, () => void this.#check())
  }

  /** Every node must answer, because a view may be in one broker's file alone. */
  async #decide(): Promise<void> {
    const { answers, missing } = await this.#views.all('filters', [])
    if (missing.length > 0 || this.#isStopped) return
    const view = answers.flatMap(({ value }) => value).find((filter) => overlaps(filterLevels(filter), filterLevels(SPARKPLUG.filter)))
    if (!(await this.#table.add(DECISION, view === undefined)) || view === undefined) return
    const advice = `to keep their order across topics, set ${formatOrderBy(SPARKPLUG.orderBy)} for ${SPARKPLUG.filter}`
    this.#deps.ports.logger
      .scope('storage')
      .log('warn', `Sparkplug topics stay in their stripes, because a view reads them; ${advice}`, { view })
  }
}
