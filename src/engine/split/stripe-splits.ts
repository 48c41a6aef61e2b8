// SPDX-License-Identifier: Apache-2.0
// Connects the parts of stripe splits to one engine.
import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import type { Ports } from '#base/port/ports'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { EngineClient, LogDescription, LogId, Position, StripeOrigin } from '#contract/client/engine-client'
import type { DynamicLogs } from '../catalogue/dynamic-logs.ts'
import type { LogQueries } from '../catalogue/log-queries.ts'
import type { LogTable } from '../catalogue/log-table.ts'
import { SplitRows } from '../catalogue/split-rows.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { Handover } from './handover.ts'
import { NodeLineage } from './node-lineage.ts'
import { ReroutedAppends } from './rerouted-appends.ts'
import { StripeSplitter } from './stripe-splitter.ts'

const RETRY_MS = 1_000

type SplitPorts = Pick<Ports, 'clock' | 'logger' | 'probe' | 'crash'>

export interface SplitOptions {
  readonly tables: Pick<ClusterTables, 'table'>
  /** The Raft group id of log 0. */
  readonly firstGroup: number
}

export interface StripeSplitsDeps {
  readonly table: LogTable
  readonly logs: DynamicLogs
  readonly cluster: Pick<EngineCluster, 'requireCaughtUp' | 'findSilent'> | undefined
  readonly queries: LogQueries
  /** See `Extent.liveEnd`. */
  readonly liveEnd: (log: LogId) => Position | undefined
  /** The append stage that follows rerouting. */
  readonly append: EngineClient['append']
}

export class StripeSplits {
  readonly lineage: NodeLineage
  readonly appends: ReroutedAppends
  /** Undefined for an engine without the root group's tables. */
  readonly splitter: StripeSplitter | undefined
  readonly #ports: SplitPorts
  readonly #table: LogTable
  readonly #rows: SplitRows | undefined

  constructor(ports: SplitPorts, options: SplitOptions | undefined, deps: StripeSplitsDeps) {
    const { table, logs, cluster, queries, liveEnd, append } = deps
    const { routes } = table
    const describe = (log: LogId): LogDescription | undefined => table.describe(log) ?? logs.describePending?.(log)
    const lineage = new NodeLineage(ports.clock, {
      routes,
      describe,
      obtain: (storage, name) => logs.obtainStripe(storage, name),
      liveEnd: (log) => liveEnd(log) ?? table.extent(log).end,
    })
    const appends = new ReroutedAppends(ports, { routes, describe, successorOf: (log, topic) => lineage.successorOf(log, topic), append })
    this.#ports = ports
    this.#table = table
    this.lineage = lineage
    this.appends = appends
    if (options === undefined) return
    const rows = new SplitRows(options.tables)
    const catchUp = async (): Promise<void> => await cluster?.requireCaughtUp([])
    const findSilent = async (parents: readonly LogId[]) => (await cluster?.findSilent(parents)) ?? []
    this.#rows = rows
    this.splitter = new StripeSplitter(ports, { ...options, table, logs, rows, handover: new Handover(queries), catchUp, findSilent })
    routes.connect(rows, {
      beforeChange: () => lineage.announceRouteChange(),
      onRouted: (parent, child) => appends.onRouted(parent, child),
      afterChange: () => {
        // A log that has just been added is not served until the caller returns.
        queueMicrotask(() => appends.releaseAll())
        lineage.announceCount()
      },
    })
  }

  /** Call before the catalogued logs are added. */
  async load(): Promise<void> {
    await this.#rows?.watch(() => this.#table.routes.refresh())
  }

  /**
   * Call after the catalogued logs are added, and before any subscription. The feeds of split logs then start at their splits, so that a
   * parent without a leader does not hold back the live delivery of its children.
   */
  start(): void {
    if (this.splitter !== undefined) this.splitter.isRunning = true
    for (const [child, origin] of this.#table.routes.origins) {
      if (!Number.isFinite(origin.position)) continue
      this.#table.remote(origin.parent)?.advance({ end: origin.position, isSkipped: true, hasRetained: false })
      this.#lowerIfLost(child, origin).catch(this.#ports.crash)
    }
  }

  /** A recovery can leave a parent shorter than it was at its split, and the child's readers would wait for the rest. */
  async #lowerIfLost(child: LogId, { parent, position, offsetBase }: StripeOrigin): Promise<void> {
    const stripe = this.#table.get(parent)
    const index = this.#table.describe(child)?.index
    if (stripe === undefined || index === undefined) return
    await stripe.whenLeading()
    const { end } = stripe.machine
    if (end >= position) return
    this.#ports.logger.log('warn', 'a log has lost records from before its split', { log: parent, end, position })
    while (this.splitter?.isRunning === true) {
      try {
        return await this.#rows?.replaceHandover(parent, index, { position: end, offsetBase })
      } catch (error) {
        if (!isPlatformError(error)) throw error
        await sleep(this.#ports.clock, RETRY_MS)
      }
    }
  }

  stop(): void {
    if (this.splitter !== undefined) this.splitter.isRunning = false
    this.appends.stop()
    this.lineage.stop()
  }
}
