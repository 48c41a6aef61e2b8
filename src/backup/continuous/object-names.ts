// SPDX-License-Identifier: Apache-2.0
// The names of a cluster's backup objects. Numbers are zero-padded, so that a listing is in their order.
//
//   name     := owner '/backups/v1/' (manifest | table | base | entries)
//   manifest := 'points/' number '-' time '-' stamp ('.point' | '.partial' | '.progress')
//   table    := 'tables/' number '-' stamp
//   base     := 'bases/' number '-' time '-' stamp '/' part
//   entries  := 'entries/' thousands '/' rest '-' stamp
//
// Manifests count from 1. A table or base has the number of the manifest that was next when it began. Objects of entries have a count of
// their own. `time` is in epoch milliseconds. `stamp` is random, so two writers never share a name.
import type { Random } from '#base/port/random'
import { listAllObjects } from '#contract/client/pack-listing'
import type { PackStore, StoredObject } from '#contract/client/pack-store'
import { digits } from '../stored-parts.ts'

/** A 'partial' point lacks the newest entries of some logs. 'progress' only records uploads, and cannot be restored. */
export type ManifestKind = 'point' | 'partial' | 'progress'

export interface ManifestName {
  readonly number: number
  /** When everything that the manifest refers to was stored. */
  readonly completedMs: number
  readonly stamp: string
  readonly kind: ManifestKind
}

export type StoredManifest = ManifestName & StoredObject

export type ObjectFolder = 'points' | 'tables' | 'bases' | 'entries'

const VERSION = 'v1'
const MANIFEST = /\/points\/(\d{10})-(\d{13})-([0-9a-f]+)\.(point|partial|progress)$/
const NUMBERED = /\/(?:tables|bases)\/(\d{10})-|\/entries\/(\d{9})\/(\d{3})-/
const FOLDER = /\/backups\/v1\/(points|tables|bases|entries)\//
const BASE = /\/bases\/(\d{10}-(\d{13})-[0-9a-f]+)\//

export const newStamp = (random: Random): string => random.bytes(4).toString('hex')

/** What operators call a point. */
export const pointIdOf = ({ number, stamp }: ManifestName): string => `${number}-${stamp}`

export const baseIdOf = (number: number, timeMs: number, stamp: string): string => `${digits(number, 10)}-${digits(timeMs, 13)}-${stamp}`

export function parseManifestName(name: string): ManifestName | undefined {
  const [, number, time, stamp, kind] = MANIFEST.exec(name) ?? []
  return stamp === undefined ? undefined : { number: Number(number), completedMs: Number(time), stamp, kind: kind as ManifestKind }
}

/** The number of a table, a part of a base, or an object of entries. Undefined for any other name. */
export function numberOf(name: string): number | undefined {
  const [match, number, thousands, rest] = NUMBERED.exec(name) ?? []
  return match === undefined ? undefined : Number(number ?? `${thousands}${rest}`)
}

export const folderOf = (name: string): ObjectFolder | undefined => FOLDER.exec(name)?.[1] as ObjectFolder | undefined

/** The base that an object is a part of. */
export function baseOf(name: string): { readonly id: string; readonly beganMs: number } | undefined {
  const [, id, time] = BASE.exec(name) ?? []
  return id === undefined ? undefined : { id, beganMs: Number(time) }
}

/** One cluster's backups in one archive. */
export class BackupObjects {
  readonly store: PackStore
  readonly owner: string
  readonly #prefix: string

  constructor(store: PackStore, owner: string) {
    this.store = store
    this.owner = owner
    this.#prefix = `${owner}/backups/${VERSION}/`
  }

  manifest({ number, completedMs, stamp, kind }: ManifestName): string {
    return `${this.#prefix}points/${digits(number, 10)}-${digits(completedMs, 13)}-${stamp}.${kind}`
  }

  table(number: number, stamp: string): string {
    return `${this.#prefix}tables/${digits(number, 10)}-${stamp}`
  }

  baseFolder(id: string): string {
    return `${this.#prefix}bases/${id}`
  }

  entries(number: number, stamp: string): string {
    return `${this.#prefix}entries/${digits(Math.floor(number / 1000), 9)}/${digits(number % 1000, 3)}-${stamp}`
  }

  /** By default all folders. */
  list(folder?: ObjectFolder): AsyncIterable<StoredObject> {
    return listAllObjects(this.store, folder === undefined ? this.#prefix : `${this.#prefix}${folder}/`)
  }

  /** Of every kind, the oldest first. */
  async *manifests(): AsyncGenerator<StoredManifest, void> {
    for await (const object of this.list('points')) {
      const parsed = parseManifestName(object.name)
      if (parsed !== undefined) yield { ...parsed, ...object }
    }
  }

  /** The manifests that can be restored, the oldest first. */
  async points(): Promise<readonly StoredManifest[]> {
    const points: StoredManifest[] = []
    for await (const manifest of this.manifests()) if (manifest.kind !== 'progress') points.push(manifest)
    return points
  }
}
