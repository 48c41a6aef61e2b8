// SPDX-License-Identifier: Apache-2.0
// Validates, previews and stores an operator's change of the topic settings.

import { slicesOf } from '#base/collection/slices'
import { conflictsInTopic } from '#base/config/check/archive-check'
import { COPIES_EXPECTED, hasTooFewCopies } from '#base/config/check/copies-check'
import { snakeCase } from '#base/config/schema'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { TenantMeta } from '#contract/client/tenant-meta'
import { inMatchOrder, REPLACEMENTS_MAX, type TopicEntry, withEntry } from '#contract/client/topic-settings-client'
import { describeSource, SETTING_KEYS } from '#contract/topic/limit'
import type { PolicyRow } from '#contract/topic/policy-inputs'
import type { TopicPolicy } from '#contract/topic/topic-policy'
import { type EntryUpdate, updatedEntry, valueIn } from './entry-update.ts'
import type { TopicSettings } from './topic-settings.ts'

const HOLDS_MAX = 100

export interface EntryChange {
  readonly name: string
  /** Undefined removes the entry. */
  readonly entry: TopicEntry | undefined
  /** Throws unless the change may replace the stored entry. */
  readonly precondition?: (stored: TopicEntry | undefined) => void
}

interface ApplyOptions {
  /** Gives up the order of topics that change their storage. */
  readonly isForced?: boolean
  /** Completes the effects while their messages still exist. */
  readonly describe?: (effects: readonly Effect[]) => Promise<readonly Effect[]>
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

interface Review {
  readonly effects: () => readonly Effect[]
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

  /** Throws configInvalid unless the entry is valid on its own. */
  check(entry: TopicEntry): void {
    this.#meta.topicSettings.check(entry, [])
  }

  /** The stored entry with some keys changed, or a new one that inherits all other keys. */
  async merged(update: EntryUpdate): Promise<TopicEntry> {
    const settings = this.#requireSettings()
    const resolve = (entries: readonly TopicEntry[], filter: string) => settings.policyOf({ ...settings.version, entries }).resolve(filter)
    const entries = await this.list()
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

  /** Validates changes without storing them. Rejects as `apply` would, or resolves with a function that gives the effects. */
  async review(changes: readonly EntryChange[], isForced = false): Promise<Review['effects']> {
    const { effects } = this.#review(changes, await this.list(), isForced)
    return () => {
      this.#requireSettings()
      return effects()
    }
  }

  /** Stores up to REPLACEMENTS_MAX changes, all or none. Rejects with configInvalid, with quotaExceeded, or like MetaClient. */
  async apply(changes: readonly EntryChange[], { isForced = false, describe }: ApplyOptions = {}): Promise<readonly Effect[]> {
    if (isForced) this.#requireSettings()
    // An earlier change must not be taken for part of this one.
    await this.#settings?.record()
    for (;;) {
      const entries = await this.list()
      const storedOf = (name: string) => entries.find((entry) => entry.name === name)
      for (const { name, precondition } of changes) precondition?.(storedOf(name))
      const review = this.#review(changes, entries, isForced)
      const effects = await (describe?.(review.effects()) ?? review.effects())
      await review.prepare?.()
      if (!(await this.#meta.topicSettings.replace(changes.map(({ name, entry }) => ({ name, previous: storedOf(name), entry }))))) continue
      // The change is made. If its record fails, the engines write it.
      await this.#settings?.record().catch(ignoreFailure)
      return [...effects, ...((await review.complete?.()) ?? [])]
    }
  }

  /**
   * Stores any number of changes, in few transactions. Entries go in match order, so that a short retention never acts without the
   * entries that exempt topics from it.
   */
  async applyAll(changes: readonly EntryChange[]): Promise<void> {
    const ordered = changes.toSorted(({ entry: a }, { entry: b }) => (a && b ? inMatchOrder(a, b) : Number(!b) - Number(!a)))
    for (const slice of slicesOf(ordered, REPLACEMENTS_MAX)) await this.apply(slice)
  }

  #review(changes: readonly EntryChange[], entries: readonly TopicEntry[], isForced: boolean): Review {
    const names = new Set(changes.map(({ name }) => name))
    // The replaced entries leave first, so that others can take their filters.
    const kept = entries.filter(({ name }) => !names.has(name))
    for (const entry of changes.flatMap((change) => change.entry ?? [])) {
      this.#meta.topicSettings.check(entry, entries.some(({ name }) => name === entry.name) ? [...kept, entry] : kept)
      if (valueIn(entry.table, 'unread') !== undefined) this.#meta.compatibility.require('unreadSetting', 'the key unread')
      kept.push(entry)
    }
    const settings = this.#settings
    if (settings === undefined) return { effects: () => [] }
    const before = { ...settings.version, entries }
    const after = { ...before, entries: kept.sort(inMatchOrder) }
    const policy = settings.policyOf(after)
    const rowsIn = ({ inputs }: TopicPolicy) => inputs.rows.filter((row) => names.has(row.name ?? ''))
    for (const row of rowsIn(policy)) {
      const problem = conflictIn(row, policy) ?? this.#validate?.(row, policy)
      if (problem !== undefined) throw refused(String(row.name), problem)
    }
    if (settings.holds.length >= HOLDS_MAX && settings.effectsOf(before, after).some(({ isHeld }) => isHeld))
      throw new PlatformError(ERROR_CODES.quotaExceeded, `${HOLDS_MAX} changes are held already; confirm some with robustmq ctl changes`)
    const previous = settings.policyOf(before)
    const forced = isForced ? [...rowsIn(policy), ...rowsIn(previous)][0]?.filter : undefined
    return {
      effects: () => [...settings.effectsOf(before, after), ...(this.#storage?.preview(previous, policy, isForced) ?? [])],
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
