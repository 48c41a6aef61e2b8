// SPDX-License-Identifier: Apache-2.0
// One replicated value whose parts can be larger than a row. Parts are stored in pages under the digest of their JSON, so an unchanged part
// is neither written again nor parsed again, and keeps its identity.
//
//   'state' := the value, with a name in place of each part        name := digest '.' pages        name '.' index := a slice of the JSON
import type { Hashing } from '#base/port/hashing'
import { isString, type Shape } from '#base/text/json-shape'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'

const STATE = 'state'
/** A page takes at most 120 KB, so these keep a commit within KV_LIMITS. */
const PAGE_LENGTH = 40_000
const PAGES_WRITTEN_MAX = 3
const PAGES_DELETED_MAX = 6
const READ_DEADLINE_MS = 5_000

export interface PagedFormat<State, Stored> {
  readonly table: string
  readonly isStored: Shape
  encode(state: State, nameOf: (part: object) => string): Stored
  decode(stored: Stored, partNamed: <Part>(name: string) => Part): State
}

export class PagedState<State, Stored extends object> {
  readonly #table: VersionedTable<Stored | string>
  readonly #hashing: Pick<Hashing, 'hash'>
  readonly #format: PagedFormat<State, Stored>
  readonly #names = new WeakMap<object, string>()
  #parts = new Map<string, object | undefined>()
  #state: State | undefined
  #revision = 0

  constructor(tables: ClusterTables, hashing: Pick<Hashing, 'hash'>, format: PagedFormat<State, Stored>) {
    this.#table = tables.versionedTable(format.table, (value) =>
      isString(value) || format.isStored(value) ? (value as Stored) : undefined,
    )
    this.#hashing = hashing
    this.#format = format
  }

  /** Undefined until the first value is stored. */
  get state(): State | undefined {
    return this.#state
  }

  async watch(changed: () => void): Promise<void> {
    await this.#table.watch(() => this.#load() && changed())
    // The first load is no snapshot, and may have read the pages before they were written.
    if (this.#revision !== this.#table.revisionOf(STATE)) await this.upToDate()
  }

  upToDate(): Promise<void> {
    return this.#table.upToDate(READ_DEADLINE_MS)
  }

  /** Equal for equal contents. */
  nameOf(part: object): string {
    const known = this.#names.get(part)
    if (known !== undefined) return known
    const json = JSON.stringify(part)
    const name = `${this.#hashing.hash('sha256', Buffer.from(json)).toString('hex', 0, 16)}.${Math.ceil(json.length / PAGE_LENGTH)}`
    this.#names.set(part, name)
    return name
  }

  /** False if `previous` is no longer the state. Every commit that deletes pages rewrites the state, so none goes missing meanwhile. */
  async replace(previous: State | undefined, next: State): Promise<boolean> {
    if (previous !== this.#state) return false
    const expected = new Map([[STATE, this.#table.revisionOf(STATE)]])
    const { entries } = this.#table
    const parts = new Map<string, object>()
    const stored = this.#format.encode(next, (part) => {
      parts.set(this.nameOf(part), part)
      return this.nameOf(part)
    })
    const missing = [...parts].flatMap(([name, part]) => (pagesOf(name).every((page) => entries.has(page)) ? [] : slicesOf(name, part)))
    while (missing.length > PAGES_WRITTEN_MAX)
      if (!(await this.#table.commitIf(expected, new Map(missing.splice(0, PAGES_WRITTEN_MAX))))) return false
    const needed = new Set([STATE, ...[...parts.keys()].flatMap(pagesOf)])
    const unused = [...entries.keys()].filter((page) => !needed.has(page)).map((page) => [page, undefined] as const)
    const changes = new Map<string, Stored | string | undefined>([...missing, ...unused.slice(0, PAGES_DELETED_MAX), [STATE, stored]])
    if (!(await this.#table.commitIf(expected, changes))) return false
    if (unused.length > PAGES_DELETED_MAX && this.#state !== undefined) await this.replace(this.#state, this.#state)
    return true
  }

  /** False if there is no new state, or its pages have not all arrived. */
  #load(): boolean {
    const stored = this.#table.entries.get(STATE)
    if (typeof stored !== 'object' || this.#revision === this.#table.revisionOf(STATE)) return false
    const parts = new Map<string, object | undefined>()
    const state = this.#format.decode(stored, <Part>(name: string) => {
      parts.set(name, parts.get(name) ?? this.#parts.get(name) ?? this.#parse(name))
      return parts.get(name) as Part
    })
    if ([...parts.values()].includes(undefined)) return false
    this.#parts = parts
    this.#revision = this.#table.revisionOf(STATE)
    this.#state = state
    return true
  }

  #parse(name: string): object | undefined {
    const pages = pagesOf(name).map((page) => this.#table.entries.get(page))
    if (pages.includes(undefined)) return undefined
    const part = JSON.parse(pages.join('')) as object
    this.#names.set(part, name)
    return part
  }
}

const pagesOf = (part: string): readonly string[] => Array.from({ length: Number(part.split('.')[1]) }, (_, at) => `${part}.${at}`)

function slicesOf(name: string, part: object): readonly (readonly [string, string])[] {
  const json = JSON.stringify(part)
  return pagesOf(name).map((page, at) => [page, json.slice(at * PAGE_LENGTH, (at + 1) * PAGE_LENGTH)])
}
