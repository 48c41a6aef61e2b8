// SPDX-License-Identifier: Apache-2.0
// The configuration that is set while nodes run, for all of them. Every change makes a new version, which is kept with who made it. Nodes follow the versions, and take the newest over
// as if it stood in their files.
import type { Component } from '#base/component'
import { NO_RUNTIME_VALUES, needsRestart, type RuntimeValues } from '#base/config/runtime-keys'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { Caller } from '#contract/http/route'

/** Null: what the files say. */
export interface ValueChange {
  readonly path: string
  readonly before: string | null
  readonly after: string | null
}

export interface ConfigVersion extends RuntimeValues {
  readonly changedMs: number
  readonly changedBy: string
  readonly address: string
  readonly changes: readonly ValueChange[]
}

/** The configuration of this node. */
export interface ConfigTarget {
  /** With which the process was started. */
  readonly startedWith: RuntimeValues
  /** What would be wrong with it, a line for each, if these were the values. */
  check(values: RuntimeValues): Promise<readonly string[]>
  /** Takes the values over. Resolves with what is wrong with them here; then the configuration is as before. */
  adopt(values: RuntimeValues): Promise<readonly string[]>
}

/** Versions that are kept. */
const VERSIONS_MAX = 100

export class RuntimeConfig implements Component {
  readonly name = 'run-time configuration'
  readonly #clock: Clock
  readonly #versions: ClusterTable<ConfigVersion>
  readonly #target: ConfigTarget
  #adopting: Promise<void> = Promise.resolve()
  #adoptedVersion: number | undefined
  #problems: readonly string[] = []

  constructor(clock: Clock, tables: ClusterTables, target: ConfigTarget) {
    this.#clock = clock
    this.#versions = tables.table('config-versions', readVersion)
    this.#target = target
  }

  async start(): Promise<void> {
    await this.#versions.follow(() => this.#follow())
  }

  async stop(): Promise<void> {}

  warnings(): readonly string[] {
    const problems = this.#problems.map((problem) => `the configuration that was set at run time is not in force here: ${problem}`)
    const waiting = [...this.afterRestart.keys()]
    return waiting.length === 0 ? problems : [...problems, `${waiting.join(', ')}: set at run time, in force after a restart of this node`]
  }

  /** Values that the next start of this node will find changed, by path; undefined for what the files say. */
  get afterRestart(): ReadonlyMap<string, string | undefined> {
    const { values } = this.versions[0] ?? NO_RUNTIME_VALUES
    const changes = changesOf(this.#target.startedWith.values, values).filter(({ path }) => needsRestart(path))
    return new Map(changes.map(({ path, after }) => [path, after ?? undefined]))
  }

  /** The newest first. */
  get versions(): readonly ConfigVersion[] {
    return [...this.#versions.entries.values()].sort((a, b) => b.version - a.version)
  }

  /** Sets values, or with null leaves them to the files. Rejects with configInvalid when this node could not run with them. */
  change(given: ReadonlyMap<string, string | null>, caller: Caller): Promise<ConfigVersion> {
    return this.#commit((values) => {
      const changed = new Map(Object.entries(values))
      for (const [path, value] of given) {
        if (value === null) changed.delete(path)
        else changed.set(path, value)
      }
      return Object.fromEntries(changed)
    }, caller)
  }

  /** Sets all values as they were in a version; in version 0 there were none. That is a new version, too. Rejects with notFound for one that is not kept. */
  async rollBack(version: number, caller: Caller): Promise<ConfigVersion> {
    const wanted = version === 0 ? NO_RUNTIME_VALUES : this.versions.find((kept) => kept.version === version)
    if (wanted === undefined) throw new PlatformError(ERROR_CODES.notFound, `version ${version} of the configuration is not kept`)
    return this.#commit(() => wanted.values, caller)
  }

  async #commit(next: (values: RuntimeValues['values']) => RuntimeValues['values'], { name, address }: Caller): Promise<ConfigVersion> {
    for (;;) {
      const newest = this.versions[0] ?? { ...NO_RUNTIME_VALUES, changedMs: 0, changedBy: '', address: '', changes: [] }
      const values = next(newest.values)
      const changes = changesOf(newest.values, values)
      if (changes.length === 0) return { ...newest, changes }
      const version = newest.version + 1
      const problems = await this.#target.check({ version, values })
      if (problems.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, problems.join('\n'))
      const entry = { version, values, changes, changedMs: this.#clock.realtime(), changedBy: name, address }
      // Somebody else may have made this version meanwhile.
      if (!(await this.#versions.add(nameOf(version), entry))) continue
      await this.#adopting
      await this.#versions.remove(nameOf(version - VERSIONS_MAX))
      return entry
    }
  }

  #follow(): void {
    const newest = this.versions[0] ?? NO_RUNTIME_VALUES
    if (newest.version === this.#adoptedVersion) return
    this.#adoptedVersion = newest.version
    const { version, values } = newest
    this.#adopting = this.#adopting.then(async () => {
      this.#problems = await this.#target.adopt({ version, values })
    })
  }
}

/** Names sort as versions do. */
const nameOf = (version: number): string => String(version).padStart(9, '0')

function changesOf(before: RuntimeValues['values'], after: RuntimeValues['values']): readonly ValueChange[] {
  const paths = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort()
  return paths
    .map((path) => ({ path, before: before[path] ?? null, after: after[path] ?? null }))
    .filter((change) => change.before !== change.after)
}

/** What this program, or a later one, has stored. */
function readVersion(stored: unknown): ConfigVersion | undefined {
  const { version, values } = (stored ?? {}) as Partial<ConfigVersion>
  return Number.isSafeInteger(version) && typeof values === 'object' ? (stored as ConfigVersion) : undefined
}
