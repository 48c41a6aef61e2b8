// SPDX-License-Identifier: Apache-2.0
// The depth of one tenant's queues and groups, now and over time (D-3060). The process that measures one keeps its history in memory, and
// a query merges all nodes. This class has no timer: each protocol reports its own rounds of measurement. Sessions, connectors and
// sites have no history, and the node that is asked counts them (D-4571).
import { Measurement } from '#base/async/measurement'
import { Highest } from '#base/collection/highest'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { type BacklogName, type BacklogRound, type BacklogSample, BacklogTable, LARGEST_MAX, type Range } from './backlog-table.ts'
import { type Peaks, UNKNOWN } from './peak-ring.ts'

export const RECORDED_KINDS = ['queue', 'kafka-group', 'rocketmq-group', 'shared-subscription'] as const
const COUNTED_KINDS = ['session', 'connector', 'site'] as const
export const BACKLOG_KINDS = [...RECORDED_KINDS, ...COUNTED_KINDS] as const
type RecordedKind = (typeof RECORDED_KINDS)[number]
type CountedKind = (typeof COUNTED_KINDS)[number]
type BacklogKind = (typeof BACKLOG_KINDS)[number]

interface Backlog extends BacklogSample {
  readonly kind: BacklogKind
  readonly measuredMs: number
}

/** Yields every reader of a kind, in short steps. Undefined stands for readers that cannot be counted now. */
type BacklogSource = () => AsyncIterable<readonly (BacklogSample | undefined)[]>

interface Ranking {
  readonly largest: readonly BacklogSample[]
  readonly hasGaps: boolean
}

const COUNTING_WAIT_MS = 2000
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
  history(kind: RecordedKind, name: BacklogName, range: Range): Promise<readonly Peaks[]>
}

interface Merged<T> {
  readonly entries: readonly T[]
  readonly missing: readonly number[]
}

export class Backlogs {
  readonly #clock: Clock
  readonly #budget: SeriesBudget
  readonly #nodes: ClusterQueryClient<Queries>
  readonly #tables = new Map<RecordedKind, BacklogTable>()
  readonly #counted = new Map<CountedKind, Measurement<Ranking>>()
  #isStopped = false

  constructor(clock: Clock, nodes: Pick<ClusterQueries, 'share'>, budget: SeriesBudget) {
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

  addSource(kind: CountedKind, source: BacklogSource): void {
    this.#counted.set(kind, new Measurement<Ranking>(this.#clock, { largest: [], hasGaps: false }, () => this.#rank(source)))
  }

  /** A kind gets its table with its first sample. */
  startRound(kind: RecordedKind): BacklogRound {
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
  async largest(limit: number, only?: BacklogKind): Promise<Merged<Backlog> & { readonly incomplete: readonly CountedKind[] }> {
    const isWanted = (kind: BacklogKind): boolean => (only ?? kind) === kind
    const counting = [...this.#counted].filter(([kind]) => isWanted(kind)).map(([kind, measurement]) => readCounted(kind, measurement))
    const [{ answers, missing }, counted] = await Promise.all([this.#nodes.all('largest', [limit]), Promise.all(counting)])
    const recorded = answers.flatMap(({ value }) => value).filter(({ kind }) => isWanted(kind))
    const byAge = [...recorded, ...counted.flatMap(({ largest }) => largest)].sort((a, b) => a.measuredMs - b.measuredMs)
    const newest = new Map(byAge.map((backlog) => [JSON.stringify([backlog.kind, backlog.vhost, backlog.name]), backlog]))
    const sorted = [...newest].sort(([key, a], [otherKey, b]) => b.messages - a.messages || (key < otherKey ? -1 : 1))
    const incomplete = counted.flatMap(({ kind, isComplete }) => (isComplete ? [] : kind))
    return { entries: sorted.slice(0, limit).map(([, backlog]) => backlog), missing, incomplete }
  }

  /** Oldest first. A node measures a whole queue or group, so the values of several nodes are not added. */
  async history(kind: RecordedKind, name: BacklogName, range: Range): Promise<Merged<Peaks>> {
    const { answers, missing } = await this.#nodes.all('history', [kind, name, range])
    const steps = new Map<number, readonly number[]>()
    for (const [index, values] of answers.flatMap(({ value }) => value)) {
      const peaks = values.map((value, at) => Math.max(value, steps.get(index)?.[at] ?? UNKNOWN))
      steps.set(index, peaks)
    }
    return { entries: [...steps].sort(([a], [b]) => a - b), missing }
  }

  async *#rank(source: BacklogSource): AsyncGenerator<Ranking, void> {
    const largest = new Highest<BacklogSample>(LARGEST_MAX, ({ messages }) => messages)
    let hasGaps = false
    for await (const samples of source()) {
      if (this.#isStopped) return
      for (const sample of samples) if (sample !== undefined) largest.add(sample)
      hasGaps ||= samples.includes(undefined)
      yield { largest: largest.sorted(), hasGaps }
    }
  }

  #close(kind: RecordedKind, table: BacklogTable): void {
    this.#tables.delete(kind)
    this.#budget.close(table)
  }
}

async function readCounted(kind: CountedKind, measurement: Measurement<Ranking>) {
  const measured = await measurement.read(COUNTING_WAIT_MS).catch(ignoreFailure)
  const largest = measured?.value.largest.map((sample): Backlog => ({ ...sample, kind, measuredMs: measured.atMs })) ?? []
  return { kind, largest, isComplete: measured?.isComplete === true && !measured.value.hasGaps }
}
