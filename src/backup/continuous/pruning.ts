// SPDX-License-Identifier: Apache-2.0
// Deletes the objects that no kept point needs.
//
// A deposed writer may have stored a manifest that the cluster never accepted. Its predecessor was accepted, however, and every later
// manifest needs only what that one needs, and newer objects. Such a predecessor is therefore the anchor of a deletion (D-3702).
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCold } from '#contract/client/object-flaw'
import type { StoredObject } from '#contract/client/pack-store'
import { type LoadedManifest, loadManifest, readManifest } from './manifest.ts'
import { type BackupObjects, baseOf, numberOf, type ObjectFolder, parseManifestName, type StoredManifest } from './object-names.ts'

export interface PruneRules {
  readonly isExpired: (completedMs: number) => boolean
  /** The number of the newest complete point, which is never deleted. */
  readonly newest: number | undefined
  /** Rejects unless this node may delete. */
  readonly remove: (names: readonly string[]) => Promise<void>
}

export interface Pruned {
  /** The number of the first manifest that is left. */
  readonly first: number
  readonly intakeFrom: number
  readonly oldestMs: number
}

const REMOVED_AT_ONCE = 256

/** Deletes the expired manifests but the last point among them, which a restore to the start of `keep` takes. Undefined if none is due. */
export async function pruneManifests(
  objects: BackupObjects,
  rules: PruneRules,
): Promise<(Pruned & { readonly anchor: LoadedManifest }) | undefined> {
  const expired: StoredManifest[] = []
  for await (const manifest of objects.manifests()) {
    if (!rules.isExpired(manifest.completedMs) || manifest.number > (rules.newest ?? manifest.number)) break
    expired.push(manifest)
  }
  const last = expired.findLast(({ kind }) => kind !== 'progress')
  const previous = last && (await readManifest(objects.store, last).catch(unlessReadable))?.previous
  const name = previous && parseManifestName(previous.name)
  const anchor = previous && (await loadManifest(objects.store, previous).catch(unlessReadable))
  if (last === undefined || name === undefined || anchor === undefined) return undefined
  const older = expired.filter((manifest) => manifest.number <= name.number && manifest.name !== previous?.name)
  await removeAll(rules, older)
  const oldestMs = name.kind === 'progress' ? last.completedMs : name.completedMs
  return { anchor, first: name.number, intakeFrom: anchor.manifest.needsFrom.intake, oldestMs }
}

/** Call once the manifests before `anchor` are deleted. */
export async function pruneObjects(objects: BackupObjects, rules: PruneRules, { manifest, rows }: LoadedManifest): Promise<void> {
  const bases = new Set(Array.from(rows.values(), ({ base }) => base?.id))
  const { needsFrom, table } = manifest
  await removeAll(rules, before(objects, 'entries', needsFrom.entries))
  await removeAll(rules, before(objects, 'tables', numberOf(table.name) ?? 0))
  await removeAll(rules, before(objects, 'bases', needsFrom.bases), (name) => !bases.has(baseOf(name)?.id))
}

/** Deletes the bases that lack their final part and began before `beganBeforeMs`. A writer that was killed leaves such a base behind. */
export async function pruneUnfinished(
  objects: BackupObjects,
  rules: PruneRules,
  beganBeforeMs: number,
  head: LoadedManifest,
): Promise<void> {
  const kept = new Set(Array.from(head.rows.values(), ({ base }) => base?.id))
  const parts: StoredObject[] = []
  for await (const part of objects.list('bases')) {
    const base = baseOf(part.name)
    if (base === undefined || base.beganMs >= beganBeforeMs) continue
    if (part.name.endsWith('.end')) kept.add(base.id)
    else parts.push(part)
  }
  await removeAll(rules, parts, (name) => !kept.has(baseOf(name)?.id))
}

async function* before(objects: BackupObjects, folder: ObjectFolder, number: number): AsyncGenerator<StoredObject, void> {
  for await (const object of objects.list(folder)) {
    const own = numberOf(object.name)
    if (own !== undefined && own >= number) return
    if (own !== undefined) yield object
  }
}

async function removeAll(
  { remove }: PruneRules,
  objects: AsyncIterable<StoredObject> | Iterable<StoredObject>,
  isRemoved = (_name: string): boolean => true,
): Promise<void> {
  const names: string[] = []
  for await (const { name } of objects) if (isRemoved(name) && names.push(name) === REMOVED_AT_ONCE) await remove(names.splice(0))
  if (names.length > 0) await remove(names)
}

/** A later round finds another anchor. */
function unlessReadable(error: unknown): undefined {
  if (isPlatformError(error, ERROR_CODES.dataDamaged) || isCold(error)) return undefined
  throw error
}
