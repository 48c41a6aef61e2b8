// SPDX-License-Identifier: Apache-2.0
// Lists, confirms and undoes the held changes of topic settings.
import { isSame } from '#base/config/same-value'
import { topicTableOf } from '#base/config/topic-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '#contract/change/effect'
import type { ChangeHolder, HeldChange, UndoOutcome } from '#contract/change/held-change'
import { type TopicEntry, withEntry } from '#contract/client/topic-settings-client'
import { formatLimit } from '#contract/topic/limit'
import { DEFAULT_KEYS, type PolicyInputs, RETENTION_KEYS } from '#contract/topic/policy-inputs'
import type { Hold } from './policy-history.ts'
import type { TopicEditor } from './topic-editor.ts'
import type { TopicSettings } from './topic-settings.ts'

const NAMES_SHOWN = 5

interface ChangedEntry {
  readonly name: string
  readonly before: TopicEntry | undefined
  readonly after: TopicEntry | undefined
}

export class TopicHolds implements ChangeHolder {
  readonly #settings: TopicSettings
  readonly #editor: TopicEditor
  /** The alarm asks every second. Each new state has new holds, and each request may find other Kafka topics. */
  #described = new WeakMap<Hold, HeldChange>()

  constructor(settings: TopicSettings, editor: TopicEditor) {
    this.#settings = settings
    this.#editor = editor
  }

  /** Leaves out a hold that concerns only Kafka topics which do not exist. */
  heldChanges(): readonly HeldChange[] {
    return this.#settings.holds.flatMap((hold) => {
      const change = this.#described.get(hold) ?? this.#describe(hold)
      this.#described.set(hold, change)
      return change.effects.length > 0 ? change : []
    })
  }

  async catchUp(): Promise<void> {
    await this.#settings.record()
    this.#described = new WeakMap()
  }

  confirmChange(id: string): Promise<boolean> {
    return this.#settings.release(id)
  }

  effectsOfUndo(id: string): readonly Effect[] {
    const { version, holds } = this.#settings
    const changed = holds.filter((hold) => hold.id === id).flatMap(changedEntries)
    for (const change of changed) requireUntouched(change, version.entries)
    const entries = changed.reduce((all, { name, before }) => withEntry(all, name, before), version.entries)
    return this.#settings.effectsOf(version, { ...version, entries })
  }

  /** The hold ends by itself once the settings keep as much as they did. */
  async undoChange(id: string): Promise<UndoOutcome | undefined> {
    const hold = this.#settings.holds.find((known) => known.id === id)
    if (hold === undefined) return undefined
    const changed = changedEntries(hold)
    const current = await this.#editor.list()
    for (const change of changed) requireUntouched(change, current)
    // Removals come first, because they may free the filter of an entry that returns.
    for (const change of changed.toSorted((a, b) => Number(a.before !== undefined) - Number(b.before !== undefined)))
      await this.#editor.apply([
        { name: change.name, entry: change.before, precondition: (stored) => requireUntouched(change, stored ? [stored] : []) },
      ])
    const lines = linesToRestore(hold.before.file, hold.after.file)
    return lines === '' ? { kind: 'restored' } : { kind: 'edit-file', lines }
  }

  #describe(hold: Hold): HeldChange {
    const { id, changedMs } = hold
    const parts = changedEntries(hold).map(
      ({ name, before, after }) => `the topic settings '${name}' were ${!before ? 'created' : after ? 'changed' : 'deleted'}`,
    )
    if (!isSame(hold.before.file, hold.after.file)) parts.unshift('the configuration was changed')
    const summary = parts.slice(0, NAMES_SHOWN).join(', ') + (parts.length > NAMES_SHOWN ? `, and ${parts.length - NAMES_SHOWN} more` : '')
    return { id, summary, changedMs, effects: this.#settings.sideEffectsOf(hold) }
  }
}

function changedEntries(hold: Hold): readonly ChangedEntry[] {
  const byName = (entries: readonly TopicEntry[]) => new Map(entries.map((entry) => [entry.name, entry]))
  const [before, after] = [byName(hold.before.entries), byName(hold.after.entries)]
  return [...new Set([...before.keys(), ...after.keys()])]
    .map((name) => ({ name, before: before.get(name), after: after.get(name) }))
    .filter((change) => !isSame(change.before, change.after))
}

/** An entry that is restored already passes, so that an interrupted undo can be repeated. */
function requireUntouched({ name, before, after }: ChangedEntry, entries: readonly TopicEntry[]): void {
  const current = entries.find((entry) => entry.name === name)
  if (isSame(current, after) || isSame(current, before)) return
  const was = before === undefined ? 'did not exist' : `were ${JSON.stringify(before.table)} with order ${before.order}`
  throw new PlatformError(ERROR_CODES.conflict, `the topic settings '${name}' have been changed again. Before the held change they ${was}`)
}

/** TOML, with comments that say where it goes. Empty if nothing that limits topics differs. */
function linesToRestore(before: PolicyInputs, after: PolicyInputs): string {
  const retention = RETENTION_KEYS.filter((key) => before.defaults[key] !== after.defaults[key]).map(
    (key) => `${DEFAULT_KEYS[key].split('.').at(-1)} = "${formatLimit(before.defaults[key], key === 'maxAge' ? 'ms' : 'bytes')}"`,
  )
  if (before.defaults.unread !== after.defaults.unread) retention.push(`unread = "${before.defaults.unread ?? 'keep'}"`)
  const archives = before.archives
    .filter((archive) => !after.archives.some((other) => isSame(archive, other)))
    .map(({ name, maxAge }) => `# The [[archive]] table '${name}' had max_age = "${maxAge ? formatLimit(maxAge, 'ms') : 'never'}".`)
  const section = retention.length === 0 ? [] : [['[engine.retention]', ...retention].join('\n')]
  return [...section, ...archives, ...tablesToRestore(before.rows, after.rows)].join('\n\n')
}

/** The span from the first table that differs to the last. */
function tablesToRestore(before: PolicyInputs['rows'], after: PolicyInputs['rows']): readonly string[] {
  if (isSame(before, after)) return []
  const shorter = Math.min(before.length, after.length)
  let [head, tail] = [0, 0]
  while (head < shorter && isSame(before[head], after[head])) head++
  while (head + tail < shorter && isSame(before.at(-1 - tail), after.at(-1 - tail))) tail++
  const removals = after.slice(head, after.length - tail).map(({ filter }) => `# Remove the [[topic]] table ${JSON.stringify(filter)}.`)
  const tables = before.slice(head, before.length - tail).map((row) => {
    const lines = Object.entries(topicTableOf(row)).map(([key, value]) => `${key} = ${JSON.stringify(value)}`)
    return ['[[topic]]', ...lines].join('\n')
  })
  const place = head === 0 ? 'before all [[topic]] tables' : `after the [[topic]] table ${JSON.stringify(before[head - 1]?.filter)}`
  return [[...removals, ...(tables.length === 0 ? [] : [`# Insert ${place}:`])].join('\n'), ...tables]
}
