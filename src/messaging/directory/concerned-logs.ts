// SPDX-License-Identifier: Apache-2.0
// The logs in which there can be messages for a filter. Between the registration of an interest and the turn in which its subscription becomes live, others may be created;
// everything in those was published after the interest took effect.
import { matches } from '#base/topic-filter'
import type { LogDescription, LogId, LogPosition, Position } from '#contract/client/engine-client'
import { positionIn, reusing } from '#contract/record/positions'
import type { LogSet } from './durable-logs.ts'
import type { ShardStore } from './shard-store.ts'

/** What a registration has found. Filters that found the same one after the other share it. */
interface Registered {
  readonly positions: readonly LogPosition[]
  readonly logs: readonly LogId[]
}

const NOTHING: Registered = Object.freeze({ positions: [], logs: [] })

export class ConcernedLogs {
  readonly #store: Pick<ShardStore, 'logs' | 'register' | 'extent'>
  readonly #registered = new Map<string, Registered>()
  /** Ids only rise: what has a higher one came later. */
  readonly #lastId: LogId
  #last = NOTHING
  #lastEnds = NOTHING.positions

  constructor(store: Pick<ShardStore, 'logs' | 'register' | 'extent'>) {
    this.#store = store
    this.#lastId = store.logs().at(-1)?.id ?? -1
  }

  /** Registers an interest. Returns where each log that it concerns stands, ascending by log. */
  async register(filter: string): Promise<readonly LogPosition[]> {
    const found = (await this.#store.register(filter)).toSorted((a, b) => a.log - b.log)
    const positions = reusing(this.#last.positions, found)
    if (positions === found) this.#last = { positions, logs: positions.map(({ log }) => log) }
    this.#registered.set(filter, this.#last)
    return positions
  }

  /** Those that a registered filter concerns as of this moment, ascending. */
  of(filter: string): readonly LogId[] {
    const concerned = (this.#registered.get(filter) ?? NOTHING).logs
    const logs = this.#store.logs()
    if ((logs.at(-1)?.id ?? -1) <= this.#lastId) return concerned
    const later: LogId[] = []
    for (let at = logs.length - 1; at >= 0; at--) {
      const log = logs[at] as LogDescription
      if (log.id <= this.#lastId) break
      if (isLate(log, filter) && !concerned.includes(log.id)) later.push(log.id)
    }
    return [...concerned, ...later.reverse()]
  }

  /** Where those of them end at this moment that are `among` these, ascending. */
  endsOf(filter: string, among?: LogSet): readonly LogPosition[] {
    const ends: LogPosition[] = []
    for (const log of this.of(filter)) if (among?.has(log) !== false) ends.push({ log, position: this.#store.extent(log).end })
    this.#lastEnds = reusing(this.#lastEnds, ends)
    return this.#lastEnds
  }
}

/** Whether a log may hold what the filter matches, and may have come after somebody began to follow the others. */
export const isLate = ({ topic, replicas }: LogDescription, filter: string): boolean =>
  replicas !== undefined || (topic !== undefined && matches(filter, topic))

/**
 * Where a subscription begins in a log. `since`: where it began in each log that there was, ascending. In a log that came later it has missed nothing, so it begins at the
 * first record. Logs in memory are not among those that are stored: they begin with every process.
 */
export const beginIn = (since: readonly LogPosition[], log: LogId): Position => positionIn(since, log) ?? 0
