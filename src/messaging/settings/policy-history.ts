// SPDX-License-Identifier: Apache-2.0
// Stores the topic settings that were last applied, and those from before each held change.

import type { Hashing } from '#base/port/hashing'
import { arrayOf, isCount, isString, objectOf, optional } from '#base/text/json-shape'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { TopicEntry } from '#contract/client/topic-settings-client'
import type { PolicyInputs } from '#contract/topic/policy-inputs'
import { PagedState } from './paged-state.ts'

export interface SettingsVersion {
  readonly file: PolicyInputs
  readonly entries: readonly TopicEntry[]
}

export interface Hold<Version = SettingsVersion> {
  readonly id: string
  readonly before: Version
  readonly after: Version
  readonly changedMs: number
  /** See `NO_DEADLINE_MS`. */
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

const isVersion = objectOf({ file: isString, entries: isString })
const isHold = objectOf({ id: isString, before: isVersion, after: isVersion, changedMs: isCount, untilMs: isCount })
const isState = objectOf({ applied: isVersion, holds: arrayOf(isHold), count: isCount, formerOneCopy: optional(arrayOf(isString)) })

export class PolicyHistory extends PagedState<HistoryState, HistoryState<PartNames>> {
  constructor(tables: ClusterTables, hashing: Pick<Hashing, 'hash'>) {
    super(tables, hashing, {
      table: 'topic-policy',
      isStored: isState,
      encode: (state, nameOf) => mapVersions(state, ({ file, entries }) => ({ file: nameOf(file), entries: nameOf(entries) })),
      decode: (stored, partNamed) =>
        mapVersions(stored, ({ file, entries }): SettingsVersion => ({ file: partNamed(file), entries: partNamed(entries) })),
    })
  }

  /** Equal for equal contents. */
  idOf({ file, entries }: SettingsVersion): string {
    return `${this.nameOf(file)} ${this.nameOf(entries)}`
  }
}

const mapVersions = <From, To>({ applied, holds, ...rest }: HistoryState<From>, map: (version: From) => To): HistoryState<To> => ({
  applied: map(applied),
  holds: holds.map((hold) => ({ ...hold, before: map(hold.before), after: map(hold.after) })),
  ...rest,
})
