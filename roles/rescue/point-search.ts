// SPDX-License-Identifier: Apache-2.0
// Finds the last recovery point before an object was deleted. Clients often declare a deleted name again, so that is the last point in
// which the name belongs to another object than now. Only the root group is replayed, once for all points that share its base (D-4101).
import { type ChosenPoint, decodeEntries, decodePairs, loadManifest, PointReader } from '#backup'
import { slicesOf } from '#base/collection/slices'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject } from '#base/text/json'
import type { DefiningRow } from '#contract/client/rescue'
import type { TenantId } from '#contract/record/tenant'
import { RestoredTable } from '#meta'
import type { StateMachine } from '#raft'
import type { RestoreTarget } from '../restore/input.ts'
import { openMetaMachine } from '../restore/load/point-records.ts'
import { GROUP } from '../wiring/group-ids.ts'

export type Point = Pick<ChosenPoint, 'objects' | 'point'>
export type Scratch = Pick<RestoreTarget, 'disk' | 'clock' | 'kv' | 'config'>

/** A point, and the last entry that it has of the root group. */
interface RootCut {
  readonly point: Point
  readonly index: number
}

const MANIFESTS_AT_ONCE = 16

export interface FoundPoint {
  readonly point: Point
  readonly isDeleted: boolean
  /** Later points could not be read, and may have the object too. */
  readonly hasLaterDamage: boolean
}

type WithScratch = (reader: PointReader, use: (scratch: Scratch) => Promise<void>) => Promise<void>

/**
 * `points` has the oldest first. Resolves with the last point that has a deleted object of the name, and otherwise with the last that has
 * the present one. `withScratch` supplies an empty store. Rejects with dataDamaged if only a damaged point can have the object.
 */
export async function findLastPoint(
  points: readonly Point[],
  tenant: TenantId,
  row: DefiningRow,
  withScratch: WithScratch,
): Promise<FoundPoint | undefined> {
  let present: FoundPoint | undefined
  let damage: unknown
  for await (const cuts of cutsByBase(points)) {
    let found: Awaited<ReturnType<typeof search>> = {}
    // A point needs all objects of those before it, so bisection finds how many are intact.
    for (let [intact, count, damaged] = [0, cuts.length, cuts.length + 1]; count > intact; count = (intact + damaged) >>> 1)
      try {
        found = await search(cuts.slice(-count), tenant, row, withScratch)
        intact = count
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
        damage = error
        damaged = count
      }
    const hasLaterDamage = damage !== undefined
    if (found.deleted !== undefined) return { point: found.deleted, isDeleted: true, hasLaterDamage }
    present ??= found.present && { point: found.present, isDeleted: false, hasLaterDamage }
  }
  if (present === undefined && damage !== undefined)
    throw new PlatformError(ERROR_CODES.dataDamaged, `no intact recovery point has this name, and some are damaged: ${messageOf(damage)}`)
  return present
}

/** The last points of one run that have a deleted and the present object. */
async function search(cuts: readonly RootCut[], tenant: TenantId, { table, key, idMember, liveId }: DefiningRow, withScratch: WithScratch) {
  const rows = new RestoredTable(GROUP.metadata, table, tenant)
  const found: { deleted?: Point; present?: Point } = {}
  const { objects, point } = (cuts[0] as RootCut).point
  const reader = await PointReader.open(objects, point, (group) => group === GROUP.metadata)
  await withScratch(reader, async (scratch) => {
    for await (const cut of replay(scratch, reader, cuts.toReversed())) {
      const row = await rows.read(scratch.kv, key)
      if (isJsonObject(row)) found[row[idMember] === liveId ? 'present' : 'deleted'] = cut.point
    }
  })
  return found
}

/** The runs of points that have the same base of the root group, and the points of each, the newest first. */
async function* cutsByBase(points: readonly Point[]): AsyncGenerator<readonly RootCut[], void> {
  let run: RootCut[] = []
  let runBase: string | undefined
  for (const some of slicesOf(points.toReversed(), MANIFESTS_AT_ONCE))
    for (const { point, row } of await Promise.all(some.map(async (point) => ({ point, row: await rootRowOf(point) })))) {
      if (row === undefined) continue
      if (run.length > 0 && row.base?.id !== runBase) {
        yield run
        run = []
      }
      runBase = row.base?.id
      run.push({ point, index: row.index })
    }
  if (run.length > 0) yield run
}

/** Undefined for a point that has been pruned since the listing, or that cannot be restored anyway. */
async function rootRowOf({ objects, point }: Point) {
  try {
    return (await loadManifest(objects.store, point)).rows.get(GROUP.metadata)
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.dataDamaged)) return undefined
    throw error
  }
}

/** Yields each cut, in ascending order, while the store has its state. */
async function* replay(scratch: Scratch, reader: PointReader, cuts: readonly RootCut[]): AsyncGenerator<RootCut, void> {
  let machine: StateMachine | undefined
  let at = 0
  for await (const { kind, bytes } of reader.records(scratch, reader.rows)) {
    if (kind === 'pairs') await scratch.kv.write(decodePairs(bytes), { sync: false })
    if (kind !== 'entries') continue
    machine ??= await openMetaMachine(scratch, GROUP.metadata)
    for (let { entries } = decodeEntries(bytes); entries.length > 0; ) {
      const cut = cuts[at] as RootCut
      const due = entries.filter(({ index }) => index <= cut.index)
      if (due.length > 0) await machine.apply(due)
      entries = entries.slice(due.length)
      if (entries.length === 0) break
      await machine.persist()
      at++
      yield cut
    }
  }
  await machine?.persist()
  yield* cuts.slice(at)
}
