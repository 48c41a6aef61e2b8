// SPDX-License-Identifier: Apache-2.0
// Stores the topic settings that were last applied, and those from before each held change, in a table that release 0.2.0 ignores.
// A file can have more rows than fit one value, so the parts of a version are stored in pages, under the digest of their JSON:
//
//   'state' := HistoryState        part := digest '.' pages        part '.' index := a slice of the JSON
import type { Hashing } from '#base/port/hashing'
import { arrayOf, isCount, isString, objectOf, optional } from '#base/text/json-shape'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { TopicEntry } from '#contract/client/topic-settings-client'
import type { PolicyInputs } from '#contract/topic/policy-inputs'

const STATE = 'state'
/** A page takes at most 120 KB, so these keep a commit within KV_LIMITS. */
const PAGE_LENGTH = 40_000
const PAGES_WRITTEN_MAX = 3
const PAGES_DELETED_MAX = 6
const READ_DEADLINE_MS = 5_000

export interface SettingsVersion {
  readonly file: PolicyInputs
  readonly entries: readonly TopicEntry[]
}

export interface Hold<Version = SettingsVersion> {
  readonly id: string
  readonly before: Version
  readonly after: Version
  readonly changedMs: number
  readonly untilMs: number
}

export interface HistoryState<Version = SettingsVersion> {
  readonly applied: Version
  /** The oldest first. */
  readonly holds: readonly Hold<Version>[]
  /** The number of holds so far, from which the next takes its id. */
  readonly count: number
  /** As in TopicResolver. */
  readonly formerOneCopy?: readonly string[]
}

type PartNames = Readonly<Record<keyof SettingsVersion, string>>
type Row = HistoryState<PartNames> | string

const isVersion = objectOf({ file: isString, entries: isString })
const isHold = objectOf({ id: isString, before: isVersion, after: isVersion, changedMs: isCount, untilMs: isCount })
const isState = objectOf({ applied: isVersion, holds: arrayOf(isHold), count: isCount, formerOneCopy: optional(arrayOf(isString)) })

export class PolicyHistory {
  readonly #table: VersionedTable<Row>
  readonly #hashing: Pick<Hashing, 'hash'>
  readonly #names = new WeakMap<object, string>()
  #parts = new Map<string, object>()
  #state: HistoryState | undefined
  #revision = 0

  constructor(tables: ClusterTables, hashing: Pick<Hashing, 'hash'>) {
    this.#table = tables.versionedTable('topic-policy', (value) => (isString(value) || isState(value) ? (value as Row) : undefined))
    this.#hashing = hashing
  }

  /** Undefined until the first version is recorded. */
  get state(): HistoryState | undefined {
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
  idOf({ file, entries }: SettingsVersion): string {
    return `${this.#nameOf(file)} ${this.#nameOf(entries)}`
  }

  /** False if `previous` is no longer the state. Every commit that deletes pages rewrites the state, so none goes missing meanwhile. */
  async replace(previous: HistoryState | undefined, next: HistoryState): Promise<boolean> {
    if (previous !== this.#state) return false
    const expected = new Map([[STATE, this.#table.revisionOf(STATE)]])
    const { entries } = this.#table
    const parts = new Map<string, object>()
    const stored = mapVersions(next, (version) => {
      for (const part of [version.file, version.entries]) parts.set(this.#nameOf(part), part)
      return { file: this.#nameOf(version.file), entries: this.#nameOf(version.entries) }
    })
    const missing = [...parts].flatMap(([name, part]) => (pagesOf(name).every((page) => entries.has(page)) ? [] : slicesOf(name, part)))
    while (missing.length > PAGES_WRITTEN_MAX)
      if (!(await this.#table.commitIf(expected, new Map(missing.splice(0, PAGES_WRITTEN_MAX))))) return false
    const needed = new Set([STATE, ...[...parts.keys()].flatMap(pagesOf)])
    const unused = [...entries.keys()].filter((page) => !needed.has(page)).map((page) => [page, undefined] as const)
    const changes = new Map<string, Row | undefined>([...missing, ...unused.slice(0, PAGES_DELETED_MAX), [STATE, stored]])
    if (!(await this.#table.commitIf(expected, changes))) return false
    if (unused.length > PAGES_DELETED_MAX && this.#state !== undefined) await this.replace(this.#state, this.#state)
    return true
  }

  #nameOf(part: object): string {
    const known = this.#names.get(part)
    if (known !== undefined) return known
    const json = JSON.stringify(part)
    const name = `${this.#hashing.hash('sha256', Buffer.from(json)).toString('hex', 0, 16)}.${Math.ceil(json.length / PAGE_LENGTH)}`
    this.#names.set(part, name)
    return name
  }

  /** False if there is no new state, or its pages have not all arrived. */
  #load(): boolean {
    const { entries } = this.#table
    const stored = entries.get(STATE)
    if (typeof stored !== 'object' || this.#revision === this.#table.revisionOf(STATE)) return false
    const versions = [stored.applied, ...stored.holds.flatMap(({ before, after }) => [before, after])]
    const parts = new Map<string, object>()
    for (const name of new Set(versions.flatMap((version) => [version.file, version.entries]))) {
      const pages = pagesOf(name).map((page) => entries.get(page))
      if (pages.includes(undefined)) return false
      const part = this.#parts.get(name) ?? (JSON.parse(pages.join('')) as object)
      parts.set(name, part)
      this.#names.set(part, name)
    }
    this.#parts = parts
    this.#revision = this.#table.revisionOf(STATE)
    this.#state = mapVersions(stored, (names) => ({ file: parts.get(names.file), entries: parts.get(names.entries) }) as SettingsVersion)
    return true
  }
}

const mapVersions = <From, To>({ applied, holds, ...rest }: HistoryState<From>, map: (version: From) => To): HistoryState<To> => ({
  applied: map(applied),
  holds: holds.map((hold) => ({ ...hold, before: map(hold.before), after: map(hold.after) })),
  ...rest,
})

const pagesOf = (part: string): readonly string[] => Array.from({ length: Number(part.split('.')[1]) }, (_, at) => `${part}.${at}`)

function slicesOf(name: string, part: object): readonly (readonly [string, string])[] {
  const json = JSON.stringify(part)
  return pagesOf(name).map((page, at) => [page, json.slice(at * PAGE_LENGTH, (at + 1) * PAGE_LENGTH)])
}
