// SPDX-License-Identifier: Apache-2.0
// The depth of one tenant's queues and groups, now and over time (D-3060). The process that measures one keeps its history in memory, and
// a query merges all nodes. This class has no timer: each protocol reports its own rounds of measurement.
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { type BacklogName, type BacklogRound, type BacklogSample, BacklogTable, type Range } from './backlog-table.ts'
import { type Peaks, UNKNOWN } from './peak-ring.ts'

export const BACKLOG_KINDS = ['queue', 'kafka-group', 'rocketmq-group', 'shared-subscription'] as const
type BacklogKind = (typeof BACKLOG_KINDS)[number]

interface Backlog extends BacklogSample {
  readonly kind: BacklogKind
  readonly measuredMs: number
}

const SERIES_PER_PROCESS = 2000
const SERIES_PER_TABLE = { min: 10, max: 500 } as const

/** Divides a process's series equally among the tables of all tenants, so that no tenant's depths push out another's history. */
export class SeriesBudget {
  readonly #tables = new Set<BacklogTable>()

  get share(): number {
    return Math.max(SERIES_PER_TABLE.min, Math.min(SERIES_PER_TABLE.max, Math.floor(SERIES_PER_PROCESS / this.#tables.size)))
  }

  open(): BacklogTable {
    const [table, before] = [new BacklogTable(), this.share]
    this.#tables.add(table)
    if (this.share < before) for (const other of this.#tables) other.shrinkTo(this.share)
    return table
  }

  close(table: BacklogTable): void {
    this.#tables.delete(table)
  }
}

type Queries = {
  largest(limit: number): Promise<readonly Backlog[]>
  history(kind: BacklogKind, name: BacklogName, range: Range): Promise<readonly Peaks[]>
}

interface Merged<T> {
  readonly entries: readonly T[]
  readonly missing: readonly number[]
}

export class Backlogs {
  readonly #clock: Pick<Clock, 'realtime'>
  readonly #budget: SeriesBudget
  readonly #nodes: ClusterQueryClient<Queries>
  readonly #tables = new Map<BacklogKind, BacklogTable>()
  #isStopped = false

  constructor(clock: Pick<Clock, 'realtime'>, nodes: Pick<ClusterQueries, 'share'>, budget: SeriesBudget) {
    this.#clock = clock
    this.#budget = budget
    this.#nodes = nodes.share<Queries>('backlogs', {
      largest: async (limit) =>
        [...this.#tables].flatMap(([kind, { latest }]) =>
          latest.largest.slice(0, limit).map((sample) => ({ ...sample, kind, measuredMs: latest.atMs })),
        ),
      history: async (kind, name, range) => this.#tables.get(kind)?.history(name, range, clock.realtime()) ?? [],
    })
  }

  /** A kind gets its table with its first sample. */
  startRound(kind: BacklogKind): BacklogRound {
    const start = () => this.#tables.get(kind)?.startRound(this.#clock.realtime(), this.#budget.share)
    let round = start()
    return {
      add: (sample) => {
        if (round === undefined && !this.#isStopped) {
          this.#tables.set(kind, this.#budget.open())
          round = start()
        }
        round?.add(sample)
      },
      end: () => {
        round?.end()
        const table = this.#tables.get(kind)
        table?.shrinkTo(this.#budget.share)
        if (table?.size === 0) this.#close(kind, table)
      },
    }
  }

  stop(): void {
    this.#isStopped = true
    for (const [kind, table] of this.#tables) this.#close(kind, table)
  }

  /** Largest first. Every broker measures RocketMQ's groups, and two nodes may report a queue after a failover: the newest counts. */
  async largest(limit: number): Promise<Merged<Backlog>> {
    const { answers, missing } = await this.#nodes.all('largest', [limit])
    const byAge = answers.flatMap(({ value }) => value).sort((a, b) => a.measuredMs - b.measuredMs)
    const newest = new Map(byAge.map((backlog) => [JSON.stringify([backlog.kind, backlog.vhost, backlog.name]), backlog]))
    const sorted = [...newest].sort(([key, a], [otherKey, b]) => b.messages - a.messages || (key < otherKey ? -1 : 1))
    return { entries: sorted.slice(0, limit).map(([, backlog]) => backlog), missing }
  }

  /** Oldest first. A node measures a whole queue or group, so the values of several nodes are not added. */
  async history(kind: BacklogKind, name: BacklogName, range: Range): Promise<Merged<Peaks>> {
    const { answers, missing } = await this.#nodes.all('history', [kind, name, range])
    const steps = new Map<number, readonly number[]>()
    for (const [index, values] of answers.flatMap(({ value }) => value)) {
      const peaks = values.map((value, at) => Math.max(value, steps.get(index)?.[at] ?? UNKNOWN))
      steps.set(index, peaks)
    }
    return { entries: [...steps].sort(([a], [b]) => a - b), missing }
  }

  #close(kind: BacklogKind, table: BacklogTable): void {
    this.#tables.delete(kind)
    this.#budget.close(table)
  }
}
