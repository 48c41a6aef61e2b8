// SPDX-License-Identifier: Apache-2.0
// Validates, previews and stores an operator's change of the topic settings.

import { conflictsInTopic } from '#base/config/check/archive-check'
import { COPIES_EXPECTED, hasTooFewCopies } from '#base/config/check/copies-check'
import { snakeCase } from '#base/config/schema'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { TenantMeta } from '#contract/client/tenant-meta'
import { type TopicEntry, withEntry } from '#contract/client/topic-settings-client'
import { describeSource, SETTING_KEYS } from '#contract/topic/limit'
import type { PolicyRow } from '#contract/topic/policy-inputs'
import type { TopicPolicy } from '#contract/topic/topic-policy'
import { type EntryUpdate, updatedEntry, valueIn } from './entry-update.ts'
import type { TopicSettings } from './topic-settings.ts'

const HOLDS_MAX = 100

/** Gives the new entry of a name from the current entries. Undefined removes it. */
export type Edit = (entries: readonly TopicEntry[]) => TopicEntry | undefined

export interface EditOutcome {
  readonly entry: TopicEntry | undefined
  readonly effects: readonly Effect[]
}

/** Says why a row cannot be part of `policy`. */
export type RowValidator = (row: PolicyRow, policy: TopicPolicy) => string | undefined

/** The part of a change that moves topics to other logs. */
export interface StorageChanges {
  preview(before: TopicPolicy, after: TopicPolicy, isForced: boolean): readonly Effect[]
  /** Precedes the change. */
  prepare(before: TopicPolicy, after: TopicPolicy): Promise<void>
  /** Waits for the handover, and resolves with further effects. `forced` is the entry's filter if the operator gives up order. */
  complete(before: TopicPolicy, after: TopicPolicy, forced: string | undefined): Promise<readonly Effect[]>
}

interface Review extends EditOutcome {
  readonly prepare?: () => Promise<void> | undefined
  readonly complete?: () => Promise<readonly Effect[]> | undefined
}

export class TopicEditor {
  readonly #storage: StorageChanges | undefined
  readonly #meta: Pick<TenantMeta, 'topicSettings' | 'compatibility'>
  readonly #settings: TopicSettings | undefined
  readonly #validate: RowValidator | undefined

  /** A meta-only node has no `settings`. It stores a change as it is, and the engines hold its side effects when they see it. */
  constructor(
    meta: Pick<TenantMeta, 'topicSettings' | 'compatibility'>,
    settings?: TopicSettings,
    validate?: RowValidator,
    storage?: StorageChanges,
  ) {
    this.#storage = storage
    this.#meta = meta
    this.#settings = settings
    this.#validate = validate
  }

  list(): Promise<readonly TopicEntry[]> {
    return this.#meta.topicSettings.list()
  }

  /** The edit that merges keys into an entry, or creates one that inherits all other keys. */
  merging(update: EntryUpdate): Edit {
    const settings = this.#requireSettings()
    const resolve = (entries: readonly TopicEntry[], filter: string) => settings.policyOf({ ...settings.version, entries }).resolve(filter)
    return (entries) => {
      const entry = updatedEntry(update, { entries, resolve })
      const before = entries.find(({ name }) => name === update.name)?.table
      for (const [written, value] of Object.entries(update.settings)) {
        if (value !== null || valueIn(before ?? {}, written) !== undefined) continue
        const key = SETTING_KEYS.find((known) => valueIn({ [written]: true }, known))
        if (key === undefined) throw refused(update.name, `${written}: there is no such key`)
        const source = resolve(withEntry(entries, update.name, entry), String(valueIn(entry.table, 'filter'))).sourceOf(key)
        if (source.kind === 'row')
          throw refused(update.name, `${snakeCase(key)} comes from ${describeSource(source)}; remove it there, or set inherit = false`)
      }
      return entry
    }
  }

  async preview(name: string, edit: Edit, isForced = false): Promise<EditOutcome> {
    this.#requireSettings()
    return this.#review(name, edit, await this.list(), isForced)
  }

  /** `describe` completes the effects while their messages still exist. Rejects with configInvalid, with quotaExceeded, or like MetaClient. */
  async apply(name: string, edit: Edit, describe = async (effects: readonly Effect[]) => effects, isForced = false): Promise<EditOutcome> {
    if (isForced) this.#requireSettings()
    // An earlier change must not be taken for part of this one.
    await this.#settings?.record()
    for (;;) {
      const entries = await this.list()
      const outcome = this.#review(name, edit, entries, isForced)
      const effects = await describe(outcome.effects)
      const previous = entries.find((entry) => entry.name === name)
      await outcome.prepare?.()
      if (!(await this.#meta.topicSettings.replace(name, previous, outcome.entry))) continue
      // The change is made. If its record fails, the engines write it.
      await this.#settings?.record().catch(ignoreFailure)
      return { entry: outcome.entry, effects: [...effects, ...((await outcome.complete?.()) ?? [])] }
    }
  }

  #review(name: string, edit: Edit, entries: readonly TopicEntry[], isForced: boolean): Review {
    const entry = edit(entries)
    if (entry !== undefined) this.#meta.topicSettings.check(entry, entries)
    if (valueIn(entry?.table ?? {}, 'unread') !== undefined) this.#meta.compatibility.require('unreadSetting', 'the key unread')
    const settings = this.#settings
    if (settings === undefined) return { entry, effects: [] }
    const before = { ...settings.version, entries }
    const after = { ...before, entries: withEntry(entries, name, entry) }
    const policy = settings.policyOf(after)
    const row = policy.inputs.rows.find((one) => one.name === name)
    const problem = row && (conflictIn(row, policy) ?? this.#validate?.(row, policy))
    if (problem !== undefined) throw refused(name, problem)
    const effects = settings.effectsOf(before, after)
    if (settings.holds.length >= HOLDS_MAX && effects.some(({ isHeld }) => isHeld))
      throw new PlatformError(ERROR_CODES.quotaExceeded, `${HOLDS_MAX} changes are held already; confirm some with robustmq ctl changes`)
    const previous = settings.policyOf(before)
    const forced = isForced ? (row ?? previous.inputs.rows.find((one) => one.name === name))?.filter : undefined
    return {
      entry,
      effects: [...effects, ...(this.#storage?.preview(previous, policy, isForced) ?? [])],
      prepare: () => this.#storage?.prepare(previous, policy),
      complete: () => this.#storage?.complete(previous, policy, forced),
    }
  }

  #requireSettings(): TopicSettings {
    if (this.#settings !== undefined) return this.#settings
    throw new PlatformError(ERROR_CODES.notReady, 'this request needs a node with the role engine or broker, and none is reachable')
  }
}

/** A conflict of one of the row's own keys with the defaults, or with a key that it inherits. */
function conflictIn(row: PolicyRow, policy: TopicPolicy): string | undefined {
  if (hasTooFewCopies(row, policy.inputs.defaults.replicas)) return `copies = 1: expected ${COPIES_EXPECTED}`
  const { rows, merged } = policy.resolve(row.filter)
  const conflicts = rows.includes(row) ? conflictsInTopic({ ...merged, ...row }) : []
  const conflict = conflicts.find(({ path }) => valueIn({ ...row }, path) !== undefined)
  return conflict && `${conflict.path}: with the inherited settings, expected ${conflict.expected}`
}

const refused = (name: string, problem: string): PlatformError =>
  new PlatformError(ERROR_CODES.configInvalid, `topic settings '${name}': ${problem}`)
