// SPDX-License-Identifier: Apache-2.0
// Finds the logs that can hold messages for a filter. This includes logs created between registering the interest and activating the
// subscription, whose records were all published after the interest took effect.
import { matches } from '#base/topic-filter'
import type { LogDescription, LogId, LogPosition, Position } from '#contract/client/engine-client'
import { internPositions, positionIn } from '#contract/record/positions'
import type { LogSet } from './durable-logs.ts'
import type { ShardStore } from './shard-store.ts'

/** The result of a registration, shared by consecutive filters with equal results. */
interface Registered {
  readonly positions: readonly LogPosition[]
  readonly logs: readonly LogId[]
}

const NOTHING: Registered = Object.freeze({ positions: [], logs: [] })

export class MatchingLogs {
  readonly #store: Pick<ShardStore, 'logs' | 'register' | 'extent'>
  readonly #registered = new Map<string, Registered>()
  /** Log ids only increase, so a higher id means a newer log. */
  readonly #lastId: LogId
  #last = NOTHING
  #lastEnds = NOTHING.positions

  constructor(store: Pick<ShardStore, 'logs' | 'register' | 'extent'>) {
    this.#store = store
    this.#lastId = store.logs().at(-1)?.id ?? -1
  }

  /** Registers an interest. Returns the position of each matching log, sorted by log id. */
  async register(filter: string): Promise<readonly LogPosition[]> {
    const found = (await this.#store.register(filter)).toSorted((a, b) => a.log - b.log)
    const positions = internPositions(this.#last.positions, found)
    if (positions === found) this.#last = { positions, logs: positions.map(({ log }) => log) }
    this.#registered.set(filter, this.#last)
    return positions
  }

  /** The logs that currently match a registered filter, sorted by id. */
  of(filter: string): readonly LogId[] {
    const matching = (this.#registered.get(filter) ?? NOTHING).logs
    const logs = this.#store.logs()
    if ((logs.at(-1)?.id ?? -1) <= this.#lastId) return matching
    const later: LogId[] = []
    for (let at = logs.length - 1; at >= 0; at--) {
      const log = logs[at] as LogDescription
      if (log.id <= this.#lastId) break
      if (isDynamicMatch(log, filter) && !matching.includes(log.id)) later.push(log.id)
    }
    return [...matching, ...later.reverse()]
  }

  /** The current ends of the matching logs, optionally restricted to `among`. A pending start stands in for an unknown end. */
  endsOf(filter: string, among?: LogSet): readonly LogPosition[] {
    const ends: LogPosition[] = []
    const pending = new Map(
      this.#registered
        .get(filter)
        ?.positions.filter(({ isPending }) => isPending)
        .map((start) => [start.log, start]),
    )
    for (const log of this.of(filter))
      if (among?.has(log) !== false) ends.push(pending.get(log) ?? { log, position: this.#store.extent(log).end })
    this.#lastEnds = internPositions(this.#lastEnds, ends)
    return this.#lastEnds
  }
}

/** Whether a log may match the filter and may have been created after the subscription. */
export const isDynamicMatch = ({ topic, replicas }: LogDescription, filter: string): boolean =>
  replicas !== undefined || (topic !== undefined && matches(filter, topic))

/**
 * The start position of a subscription in a log. `since` lists the durable logs that existed at subscribe time, sorted by id. Any
 * other log is read from its first record.
 */
export const startPositionIn = (since: readonly LogPosition[], log: LogId): Position => positionIn(since, log) ?? 0
