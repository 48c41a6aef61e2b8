// SPDX-License-Identifier: Apache-2.0
// What a restore leaves to the running cluster: a trial copy stays one until an operator ends the trial.
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Kv } from '#base/port/kv'
import { formatRfc3339 } from '#base/text/rfc3339'
import { notOnTrial } from '#contract/client/restoration'
import { RestoredTable } from '../meta-snapshot.ts'
import type { ClusterClock } from './clock/cluster-clock.ts'
import { RESTORATION_ROW, RESTORATION_TABLE, type RestorationRow, type RestorationTable, readRestoration } from './restoration-table.ts'

const ORIGINS_MAX = 16

/** Starts before the clock's checkpoints. */
export class RestoredCluster implements Component {
  readonly name = 'restoration'
  readonly #clock: ClusterClock
  readonly #table: RestorationTable
  #stopWatching: (() => void) | undefined

  constructor(clock: ClusterClock, table: RestorationTable) {
    this.#clock = clock
    this.#table = table
  }

  async start(): Promise<void> {
    this.#stopWatching = this.#table.watch(() => this.#apply())
    this.#apply()
  }

  async stop(): Promise<void> {
    this.#stopWatching?.()
  }

  warnings(): readonly string[] {
    const { row } = this.#table
    if (row?.isTrial !== true) return []
    return [
      `${notOnTrial('it runs no connector or link, changes no archive, and holds expiry')}. Its data is from ${formatRfc3339(row.takenAtMs)}`,
    ]
  }

  reportAlarms(alarms: Alarms): void {
    alarms.report('trial', this.warnings()[0])
  }

  #apply(): void {
    this.#clock.isTrial = this.#table.isTrial
  }
}

export interface RestoredData extends Pick<RestorationRow, 'takenAtMs'> {
  /** The old cluster's name in archives, if it had one. */
  readonly origin: string | undefined
  readonly isTrial: boolean
  /** Counts only if the old cluster has used an archive. */
  readonly pausesArchives: boolean
}

/** Replaces the row of an earlier restore in the restored store. */
export async function recordRestore(kv: Kv, root: number, { takenAtMs, origin, isTrial, pausesArchives }: RestoredData): Promise<void> {
  const table = new RestoredTable(root, RESTORATION_TABLE)
  const before = readRestoration(await table.read(kv, RESTORATION_ROW))
  const row: RestorationRow = {
    takenAtMs,
    origins: [...(before?.origins ?? []), ...(origin === undefined ? [] : [origin])].slice(-ORIGINS_MAX),
    ...(isTrial && { isTrial }),
    ...(pausesArchives && origin !== undefined && { areArchivesPaused: true }),
    holds: { fromMs: takenAtMs },
  }
  await kv.write([table.pairWith(RESTORATION_ROW, row)], { sync: false })
}
