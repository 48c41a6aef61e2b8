// SPDX-License-Identifier: Apache-2.0
// One listing of a cluster's backups, which tells what a manifest lacks. Millions of objects take little memory: it keeps the ranges of
// consecutive entries, and the totals of each base.
import { flawByListing, type ObjectFlaw } from '#contract/client/object-flaw'
import type { StoredObject } from '#contract/client/pack-store'
import { type Base, type EntryRun, firstEntriesOf, type LoadedManifest, partsOfBase } from '../manifest.ts'
import {
  type BackupObjects,
  baseOf,
  folderOf,
  numberOf,
  type ObjectFolder,
  parseManifestName,
  type StoredManifest,
} from '../object-names.ts'

export interface Damage {
  readonly object: string
  readonly flaw: ObjectFlaw
}

/** What is verified as a whole: a base, or any other object. */
export interface StoredUnit {
  readonly folder: ObjectFolder
  /** The folder of a base, or the object's name. */
  readonly name: string
  readonly parts: StoredObject[]
}

const stampOf = (name: string): string => name.slice(name.lastIndexOf('-') + 1)

export class BackupListing {
  /** The oldest first. */
  readonly manifests: StoredManifest[] = []
  objectCount = 0
  readonly #objects: BackupObjects
  readonly #flaws: Map<string, ObjectFlaw>
  readonly #tables = new Map<string, StoredObject>()
  readonly #bases = new Map<string, { parts: number; bytes: number }>()
  /** By stamp, ascending. */
  readonly #entries = new Map<string, [first: number, last: number][]>()
  /** The objects that the listing lacks, but a read has found. */
  readonly #readable = new Set<string>()

  /** `flaws` has what reads have found so far, and gets the findings of this listing. */
  constructor(objects: BackupObjects, flaws: Map<string, ObjectFlaw>) {
    this.#objects = objects
    this.#flaws = flaws
  }

  /** Lists the store. Must be consumed before any other method is called. */
  async *units(): AsyncGenerator<StoredUnit, void> {
    let unit: StoredUnit | undefined
    for await (const object of this.#objects.list()) {
      const folder = folderOf(object.name)
      if (folder === undefined) continue
      this.#add(folder, object)
      const name = folder === 'bases' ? object.name.slice(0, object.name.lastIndexOf('/')) : object.name
      if (unit !== undefined && unit.name !== name) yield unit
      if (unit?.name !== name) unit = { folder, name, parts: [] }
      unit.parts.push(object)
    }
    if (unit !== undefined) yield unit
  }

  /** The flaws of a manifest's table and bases, and those of its first and last flawed object of entries. Throws if the store fails. */
  async *damageOf({ manifest, rows }: LoadedManifest): AsyncGenerator<Damage, void> {
    yield* await this.#probe(manifest.table, this.#tables.get(manifest.table.name))
    const flawedBases = new Set(Array.from(this.#flaws.keys(), (name) => baseOf(name)?.id))
    for (const { base } of rows.values()) if (base !== undefined) yield* await this.#damageOfBase(base, flawedBases.has(base.id))
    const from = firstEntriesOf(rows.values())
    const runs = manifest.runs.map(([stamp, first, last]): EntryRun => [stamp, Math.max(first, from), last])
    const [first] = await this.#firstDamageIn(runs, 1)
    if (first === undefined) return
    yield first
    yield* (await this.#firstDamageIn(runs.toReversed(), -1)).filter(({ object }) => object !== first.object)
  }

  #add(folder: ObjectFolder, object: StoredObject): void {
    const { name, bytes, isCold } = object
    this.objectCount++
    const parsed = folder === 'points' ? parseManifestName(name) : undefined
    if (parsed !== undefined) this.manifests.push({ ...parsed, ...object })
    else if (folder === 'tables') this.#tables.set(name, object)
    else if (isCold || bytes === 0) return
    else if (folder === 'bases') {
      const id = baseOf(name)?.id ?? ''
      const total = this.#bases.get(id) ?? { parts: 0, bytes: 0 }
      this.#bases.set(id, { parts: total.parts + 1, bytes: total.bytes + bytes })
    } else if (folder === 'entries') {
      const [stamp, number] = [stampOf(name), numberOf(name) ?? -1]
      const ranges = this.#entries.get(stamp) ?? []
      const last = ranges.at(-1)
      if (last?.[1] === number - 1) last[1] = number
      else ranges.push([number, number])
      this.#entries.set(stamp, ranges)
    }
  }

  async #damageOfBase(base: Base, hasFlaw: boolean): Promise<readonly Damage[]> {
    const listed = this.#bases.get(base.id)
    const hasAllParts = listed?.parts === base.parts
    if (hasAllParts && listed.bytes === base.bytes && !hasFlaw) return []
    const names = partsOfBase(this.#objects, base)
    for (const name of names) {
      const damage = await this.#probe({ name, bytes: 1 }, hasAllParts ? { name, bytes: 1 } : undefined)
      if (damage.length > 0) return damage
    }
    const [object] = names
    if (!hasAllParts || listed.bytes === base.bytes || object === undefined) return []
    this.#flaws.set(object, 'corrupt')
    return [{ object, flaw: 'corrupt' }]
  }

  /** Searches each run upwards or downwards, and skips the ranges that are listed and have no known flaw. */
  async #firstDamageIn(runs: readonly EntryRun[], step: 1 | -1): Promise<readonly Damage[]> {
    for (const [stamp, first, last] of runs) {
      const isOfRun = (name: string): boolean => folderOf(name) === 'entries' && stampOf(name) === stamp
      const flawed = [...this.#flaws.keys()].filter(isOfRun).map((name) => numberOf(name) ?? -1)
      for (let number = step > 0 ? first : last; first <= number && number <= last; number += step) {
        const range = flawed.includes(number) ? undefined : this.#entries.get(stamp)?.find(([from, to]) => from <= number && number <= to)
        if (range !== undefined) {
          const stops = flawed.filter((other) => step * other > step * number).map((other) => other - step)
          number = step > 0 ? Math.min(range[1], ...stops) : Math.max(range[0], ...stops)
          continue
        }
        const damage = await this.#probe({ name: this.#objects.entries(number, stamp), bytes: 1 })
        if (damage.length > 0) return damage
      }
    }
    return []
  }

  async #probe(object: StoredObject, listed?: StoredObject): Promise<readonly Damage[]> {
    const { name } = object
    const flaw = this.#flaws.get(name) ?? (this.#readable.has(name) ? undefined : await flawByListing(this.#objects.store, object, listed))
    if (flaw === undefined) this.#readable.add(name)
    else this.#flaws.set(name, flaw)
    return flaw === undefined ? [] : [{ object: name, flaw }]
  }
}
