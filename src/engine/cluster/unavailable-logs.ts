// SPDX-License-Identifier: Apache-2.0
// Tracks the logs with one copy whose host is down. No election can bring such a log back, so work that spans many logs does not wait
// for it (D-2042).
import type { NodeId } from '#base/port/peer-transport'
import type { LogDescription, LogId } from '#contract/client/engine-client'

export interface UnavailableLogsDeps {
  readonly logs: () => readonly LogDescription[]
  readonly hasLeader: (log: LogId) => boolean
  readonly hasOneCopy: (log: LogId) => boolean
  readonly hostsOf: (log: LogId) => readonly NodeId[]
}

export class UnavailableLogs {
  readonly #deps: UnavailableLogsDeps
  #leaderless: ReadonlySet<LogId> = new Set()
  #unavailable: ReadonlyMap<LogId, LogDescription> = new Map()

  constructor(deps: UnavailableLogsDeps) {
    this.#deps = deps
  }

  /** Call it periodically. A log must be leaderless twice in a row, because one that is new or moving briefly is too. */
  poll(): void {
    const { logs, hasLeader, hasOneCopy } = this.#deps
    const leaderless = logs().filter(({ id }) => !hasLeader(id) && hasOneCopy(id))
    this.#unavailable = new Map(leaderless.filter(({ id }) => this.#leaderless.has(id)).map((log) => [log.id, log]))
    this.#leaderless = new Set(leaderless.map(({ id }) => id))
  }

  /** False as soon as the log has a leader again. */
  has(log: LogId): boolean {
    return this.#unavailable.has(log) && !this.#deps.hasLeader(log)
  }

  /** One sentence for each log. */
  describe(): readonly string[] {
    return [...this.#unavailable.values()]
      .filter(({ id }) => this.has(id))
      .map((log) => `log ${log.id} (${contentOf(log)}) has its only copy on node ${this.#deps.hostsOf(log.id).join(' or ')}`)
  }
}

function contentOf({ topic, partition }: LogDescription): string {
  if (partition !== undefined) return `partition ${partition.index} of ${partition.topic}`
  return topic === undefined ? 'shared by topics with copies = 1' : `topic ${topic}`
}
