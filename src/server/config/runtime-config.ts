// SPDX-License-Identifier: Apache-2.0
// Cluster-wide runtime configuration overrides. Each change creates a version that records its author. Every node watches the versions
// and applies the latest on top of its configuration file.

import type { Component } from '#base/component'
import { maskOverride, NO_RUNTIME_VALUES, needsRestart, type RuntimeValues } from '#base/config/runtime-keys'
import { isSame } from '#base/config/same-value'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ConfigChange } from '#contract/change/config-change'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { SecretEntry, SecretForm, StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { Caller } from '#contract/http/route'

/** A change to one key. Null means no override. */
export interface ValueChange {
  readonly path: string
  readonly before: string | null
  readonly after: string | null
}

export interface ConfigVersion extends RuntimeValues, SecretEntry {
  readonly changedMs: number
  readonly changedBy: string
  readonly address: string
  readonly changes: readonly ValueChange[]
}

/** The local node's configuration, to which the overrides are applied. */
export interface ConfigTarget {
  /** The overrides in effect when the process started. */
  readonly startedWith: RuntimeValues
  /** Validates the overrides without applying them. Returns one message per error. */
  check(values: RuntimeValues): Promise<readonly string[]>
  /** Applies the overrides. If they are invalid on this node, returns the errors and leaves the configuration unchanged. */
  apply(values: RuntimeValues): Promise<readonly string[]>
}

export type ValuesEdit = (values: RuntimeValues['values']) => RuntimeValues['values']

export interface ProposedValues extends Pick<ConfigChange, 'paths'> {
  readonly values: RuntimeValues
}

/** Sets overrides; null removes one. */
export const overriding =
  (given: ReadonlyMap<string, string | null>): ValuesEdit =>
  (values) => {
    const changed = new Map(Object.entries(values))
    for (const [path, value] of given) {
      if (value === null) changed.delete(path)
      else changed.set(path, value)
    }
    return Object.fromEntries(changed)
  }

/** The length of the history. */
const VERSIONS_MAX = 100

/** Without the key, an override with credentials is absent, and the others apply. */
export const CONFIG_SECRETS: SecretForm<ConfigVersion> = {
  table: 'config-versions',
  read: readVersion,
  withoutSecrets: (entry) => ({
    ...entry,
    values: Object.fromEntries(Object.entries(entry.values).filter(([path, value]) => maskOverride(path, value) === value)),
    changes: entry.changes.map(({ path, before, after }) => ({
      path,
      before: before && maskOverride(path, before),
      after: after && maskOverride(path, after),
    })),
  }),
  describe: (_, { values, changes }) => {
    const paths = changes.filter(({ path, after }) => after !== null && !Object.hasOwn(values, path)).map(({ path }) => path)
    return paths.length === 0 ? undefined : `the runtime override of ${paths.join(', ')}`
  },
}

export class RuntimeConfig implements Component {
  readonly name = 'run-time configuration'
  readonly #clock: Clock
  readonly #versions: ClusterTable<ConfigVersion>
  readonly #target: ConfigTarget
  #applying: Promise<void> = Promise.resolve()
  #applied: RuntimeValues | undefined
  #errors: readonly string[] = []

  constructor(clock: Clock, tables: ClusterTables, secrets: StoredSecrets, target: ConfigTarget) {
    this.#clock = clock
    this.#versions = secrets.open(tables, CONFIG_SECRETS)
    this.#target = target
  }

  async start(): Promise<void> {
    await this.#versions.watch(() => this.#applyLatest())
  }

  async stop(): Promise<void> {}

  /** Resolves once the latest version that this node knows is in effect. */
  applied(): Promise<void> {
    return this.#applying
  }

  warnings(): readonly string[] {
    const errors = this.#errors.map((problem) => `the runtime configuration could not be applied on this node: ${problem}`)
    const waiting = [...this.afterRestart.keys()]
    return waiting.length === 0
      ? errors
      : [...errors, `${waiting.join(', ')}: changed at run time, takes effect after a restart of this node`]
  }

  /** Changes that need a restart of this node, by path. Undefined means that the override was removed. */
  get afterRestart(): ReadonlyMap<string, string | undefined> {
    const { values } = this.versions[0] ?? NO_RUNTIME_VALUES
    const changes = changesOf(this.#target.startedWith.values, values).filter(({ path }) => needsRestart(path))
    return new Map(changes.map(({ path, after }) => [path, after ?? undefined]))
  }

  /** The newest first. */
  get versions(): readonly ConfigVersion[] {
    return [...this.#versions.entries.values()].sort((a, b) => b.version - a.version)
  }

  /** The overrides that the cluster has now. */
  async read(): Promise<RuntimeValues> {
    for (;;) {
      const newest = this.versions[0] ?? NO_RUNTIME_VALUES
      await this.#versions.refresh(nameOf(newest.version + 1))
      if ((this.versions[0] ?? NO_RUNTIME_VALUES).version === newest.version) return newest
    }
  }

  /** Restores the overrides of an earlier version; version 0 has none. Throws notFound if it is not in the history. */
  rollingBack(version: number): ValuesEdit {
    const wanted = version === 0 ? NO_RUNTIME_VALUES : this.versions.find((kept) => kept.version === version)
    if (wanted === undefined) throw new PlatformError(ERROR_CODES.notFound, `version ${version} of the configuration is not in the history`)
    return () => wanted.values
  }

  /** What `commit` would store. */
  propose(next: ValuesEdit): ProposedValues {
    const newest = this.versions[0] ?? NO_RUNTIME_VALUES
    const values = next(newest.values)
    return { values: { version: newest.version + 1, values }, paths: changesOf(newest.values, values).map(({ path }) => path) }
  }

  /** Rejects with configInvalid if the overrides are invalid on this node. */
  async validate(values: RuntimeValues): Promise<void> {
    const errors = await this.#target.check(values)
    if (errors.length > 0) throw new PlatformError(ERROR_CODES.configInvalid, errors.join('\n'))
  }

  /** Creates a version, unless nothing changes. Rejects like `validate`. */
  async commit(next: ValuesEdit, { name, address }: Caller): Promise<ConfigVersion> {
    for (;;) {
      const newest = this.versions[0] ?? { ...NO_RUNTIME_VALUES, changedMs: 0, changedBy: '', address: '', changes: [] }
      const values = next(newest.values)
      const changes = changesOf(newest.values, values)
      if (changes.length === 0) return { ...newest, changes }
      const version = newest.version + 1
      await this.validate({ version, values })
      const entry = { version, values, changes, changedMs: this.#clock.realtime(), changedBy: name, address }
      // A concurrent change may have taken this version number.
      if (!(await this.#versions.add(nameOf(version), entry))) continue
      await this.#applying
      await this.#versions.remove(nameOf(version - VERSIONS_MAX))
      return entry
    }
  }

  #applyLatest(): void {
    const newest = this.versions[0] ?? NO_RUNTIME_VALUES
    const { version, values } = newest
    if (isSame(this.#applied, { version, values })) return
    this.#applied = { version, values }
    this.#applying = this.#applying.then(async () => {
      this.#errors = await this.#target.apply({ version, values })
    })
  }
}

/** Zero-padded, so that names sort in version order. */
const nameOf = (version: number): string => String(version).padStart(9, '0')

function changesOf(before: RuntimeValues['values'], after: RuntimeValues['values']): readonly ValueChange[] {
  const paths = [...new Set([...Object.keys(before), ...Object.keys(after)])].sort()
  return paths
    .map((path) => ({ path, before: before[path] ?? null, after: after[path] ?? null }))
    .filter((change) => change.before !== change.after)
}

/** Validates loosely, because a newer release may have written the entry. */
function readVersion(stored: unknown): ConfigVersion | undefined {
  const { version, values } = (stored ?? {}) as Partial<ConfigVersion>
  return Number.isSafeInteger(version) && typeof values === 'object' ? (stored as ConfigVersion) : undefined
}
