// SPDX-License-Identifier: Apache-2.0
// Fills an OffsetsLog from all coordinators. Only requests of consumers drive it, and it frees the log when they stop (D-3081).
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { GroupDeps } from '../group/service/group-deps.ts'
import { type ExportQueries, exportGroups, type GroupVersion } from './group-export.ts'
import { OFFSETS_PER_MS, OffsetsLog } from './offsets-log.ts'
import type { GroupRow } from './record-format.ts'

export const ROUND_PAUSE_MS = 1_000
const IDLE_MS = 300_000
const REPLY_MS = 3_000
const GROUPS_PER_QUERY = 256

interface Collection {
  readonly log: OffsetsLog
  readonly versions: Map<string, GroupVersion>
}

interface ChangedGroup {
  readonly id: string
  readonly node: number
  readonly version: GroupVersion
}

export class OffsetsCollector implements Component {
  readonly name = 'kafka offsets topic'
  readonly #deps: GroupDeps
  readonly #nodes: ClusterQueryClient<ExportQueries>
  #collection: Collection | undefined
  #round: Promise<OffsetsLog> | undefined
  #nextRoundMs = 0
  #isOvertaken = false
  #idle: Timer | undefined

  constructor(deps: GroupDeps, nodes: Pick<ClusterQueries, 'share'>) {
    this.#deps = deps
    this.#nodes = nodes.share('kafkaGroupRecords', exportGroups(deps))
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    await this.#round?.catch(ignoreFailure)
    this.#idle?.cancel()
  }

  /**
   * The log as of about a second ago. A consumer whose `position` is beyond the end comes from a younger log of another broker. The next
   * round then builds a new one, provided that this lies above the position.
   */
  async current(position = 0): Promise<OffsetsLog> {
    const { clock } = this.#deps.ports
    const log = this.#collection?.log
    this.#isOvertaken ||= log !== undefined && position > log.end && position <= Math.floor(clock.realtime()) * OFFSETS_PER_MS
    if (log !== undefined && clock.monotonic() < this.#nextRoundMs) return log
    this.#round ??= this.#collect().finally(() => {
      this.#round = undefined
      this.#nextRoundMs = clock.monotonic() + ROUND_PAUSE_MS
      this.#idle?.cancel()
      this.#idle = clock.after(IDLE_MS, () => {
        this.#collection = undefined
      })
    })
    return await this.#round
  }

  /** The groups of a node that fails keep their records, and are read in a later round. */
  async #collect(): Promise<OffsetsLog> {
    const kept = this.#isOvertaken ? undefined : this.#collection
    const collection: Collection = kept ?? { log: new OffsetsLog(this.#deps.ports.clock), versions: new Map() }
    this.#collection = collection
    this.#isOvertaken = false
    const { answers } = await this.#nodes.all('versions', [kept === undefined], { skipsAbsent: true, withinMs: REPLY_MS })
    const latest = new Map<string, ChangedGroup>()
    for (const { node, value } of answers)
      for (const [id, version] of value) if (isNewer(version, latest.get(id)?.version)) latest.set(id, { id, node, version })
    const changed = [...latest.values()].filter(({ id, version }) => isNewer(version, collection.versions.get(id)))
    for (const [node, groups] of groupBy(changed, (group) => group.node)) await this.#read(collection, node, groups).catch(ignoreFailure)
    const unlisted = [...collection.versions.keys()].filter((id) => !latest.has(id))
    if (unlisted.length > 0) await this.#removeDeleted(collection, unlisted).catch(ignoreFailure)
    return collection.log
  }

  /** A group that changes between two of its pages has a newer version by then, so the next round corrects it. */
  async #read({ log, versions }: Collection, node: number, groups: readonly ChangedGroup[]): Promise<void> {
    const rows: GroupRow[] = []
    for (let done = 0; done < groups.length; ) {
      const ids = groups.slice(done, done + GROUPS_PER_QUERY).map(({ id }) => id)
      const page = await this.#nodes.at(node, 'rows', [ids, rows.length], REPLY_MS)
      if (page === undefined) return
      for (const [at, part] of page.groups.entries()) {
        if (part === null) return
        rows.push(...part)
        if (page.isCut && at === page.groups.length - 1) break
        const { id, version } = groups[done++] as ChangedGroup
        await log.replace(id, rows.splice(0))
        versions.set(id, version)
      }
      await sleep(this.#deps.ports.clock, 0)
    }
  }

  /** A group that no coordinator lists may only be moving between two. */
  async #removeDeleted({ log, versions }: Collection, unlisted: readonly string[]): Promise<void> {
    const stored = await this.#deps.coordinator.storedIds()
    for (const id of unlisted) {
      if (stored.has(id)) continue
      await log.replace(id, [])
      versions.delete(id)
    }
  }
}

const isNewer = ([claim, saves]: GroupVersion, known: GroupVersion | undefined): boolean =>
  known === undefined || claim > known[0] || (claim === known[0] && saves > known[1])
