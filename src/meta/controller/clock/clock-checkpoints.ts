// SPDX-License-Identifier: Apache-2.0
// Stores the trusted time in the metadata, so that a starting node notices a wrong clock and a restart neither ends nor restarts a hold.
// Stores the corrections of the clock too, and raises the alarm while expiry is on hold.

import type { Alarms } from '#base/alarms'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Correction } from '#base/clock-correction'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure } from '#base/error'
import type { Kv } from '#base/port/kv'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import { RestoredTable } from '../../meta-snapshot.ts'
import type { ClusterClock } from './cluster-clock.ts'
import { readCorrections } from './correction-history.ts'
import { type Checkpoint, type Jump, STEP_MS_MAX } from './trusted-time.ts'

const TABLE = 'clock-checkpoint'
const LAST = 'last'
const ROUND_MS = 1_000
/** A checkpoint that is this far from the trusted time is replaced. */
const AGE_MS_MAX = 60_000
/** A checkpoint's maximum age on flash storage, outside a hold. Resuming from it steps back by less than STEP_MS_MAX. */
const FLASH_AGE_MS_MAX = STEP_MS_MAX - AGE_MS_MAX

export class ClockCheckpoints implements Component {
  readonly name = 'clock-checkpoints'
  readonly #clock: ClusterClock
  readonly #table: ClusterTable<Checkpoint>
  /** Stored in a table of its own. */
  readonly #corrections: ClusterTable<readonly Correction[]>
  readonly #rounds: PeriodicTask
  readonly #sparesFlash: boolean

  /** `isWriter` is true on the metadata leader. */
  constructor(clock: ClusterClock, tables: ClusterTables, isWriter: () => boolean, sparesFlash = false) {
    this.#clock = clock
    this.#sparesFlash = sparesFlash
    this.#table = tables.table(TABLE, readCheckpoint)
    this.#corrections = tables.table('clock-corrections', readCorrections)
    this.#rounds = new PeriodicTask(clock, ROUND_MS, () => this.#save().catch(ignoreFailure), isWriter)
  }

  async start(): Promise<void> {
    await this.#table.watch(() => undefined)
    const adopt = (): void => this.#clock.adopt(this.#corrections.entries.get(LAST) ?? [])
    await this.#corrections.watch(adopt)
    this.#clock.restore(this.#table.entries.get(LAST))
    adopt()
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  reload({ meta }: Config): void {
    this.#clock.holdMs = meta.clockJumpHold
  }

  reportAlarms(alarms: Alarms): void {
    const { jump, isTrial } = this.#clock
    alarms.report('clock_jump', jump === undefined || isTrial ? undefined : describe(jump))
  }

  async #save(): Promise<void> {
    const { isAgreed, checkpoint, jump, corrections } = this.#clock
    if (!isAgreed || checkpoint === undefined) return
    // First, because the checkpoint forgets a correction when its hold ends.
    if (jump === undefined && !isSame(corrections, this.#corrections.entries.get(LAST))) await this.#corrections.put(LAST, corrections)
    const stored = this.#table.entries.get(LAST)
    const ageMsMax = this.#sparesFlash && jump === undefined ? FLASH_AGE_MS_MAX : AGE_MS_MAX
    const isCurrent =
      stored !== undefined &&
      Math.abs(checkpoint.timeMs - stored.timeMs) < ageMsMax &&
      checkpoint.isUnset === stored.isUnset &&
      isSame(checkpoint.pending, stored.pending) &&
      (checkpoint.heldMs === undefined) === (stored.heldMs === undefined)
    if (!isCurrent) await this.#table.put(LAST, checkpoint)
  }
}

/** Makes restored data start with expiry on hold, unless its time is less than a jump ago. */
export async function beginExpiryHold(kv: Kv, root: number, takenAtMs: number): Promise<void> {
  const table = new RestoredTable(root, TABLE)
  const checkpoint = readCheckpoint(await table.read(kv, LAST))
  // During an earlier hold, the data has aged only up to the checkpoint.
  const timeMs = checkpoint?.heldMs === undefined ? takenAtMs : checkpoint.timeMs
  if (timeMs > 0) await kv.write([table.pairWith(LAST, { ...checkpoint, timeMs, heldMs: 0 })], { sync: false })
}

const isSame = (a: readonly Correction[] = [], b: readonly Correction[] = []): boolean =>
  a.length === b.length && a.at(-1)?.toMs === b.at(-1)?.toMs

function describe({ sizeMs, leftMs }: Jump): string {
  if (leftMs === Number.POSITIVE_INFINITY) return 'the clock has jumped backward to before 2020; the previous time runs on until you set it'
  const hours = (Math.abs(sizeMs) / 3_600_000).toFixed(1)
  const jump =
    sizeMs > 0 ? `jumped ${hours} h forward, or all nodes were down that long, or the data was restored` : `jumped ${hours} h backward`
  return `the time has ${jump}; retention and expiry keep to the previous time for another ${Math.ceil(leftMs / 60_000)} min: correct the clock if it is wrong, or see meta.clock_jump_hold`
}

function readCheckpoint(value: unknown): Checkpoint | undefined {
  const { timeMs, heldMs, pending, isUnset } = (value ?? {}) as Partial<Record<keyof Checkpoint, unknown>>
  if (typeof timeMs !== 'number') return undefined
  return { timeMs, pending: readCorrections(pending), ...(typeof heldMs === 'number' && { heldMs }), ...(isUnset === true && { isUnset }) }
}
