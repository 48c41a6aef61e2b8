// SPDX-License-Identifier: Apache-2.0
// Stores run-time topic settings in the key-value store, as named [[topic]] tables. Listeners receive the full list after every change
// made on any node.
//
//   key := 'topic-settings/' name        value := JSON {"version": 1, "order": integer, "table": {…}}

import { sleep } from '#base/async/sleep'
import { keyAfter } from '#base/binary/bytes'
import { formatConfigError } from '#base/config/config-error'
import { isSame } from '#base/config/same-value'
import { readTopicTable, type TopicRow } from '#base/config/topic-table'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { parseJson } from '#base/text/json'
import type { KvClient, KvItem, KvRevision, KvSpan, KvWatch } from '#contract/client/kv-client'
import {
  type EntryReplacement,
  inMatchOrder,
  TOPIC_ENTRIES_MAX,
  TOPIC_ENTRY_NAME_LENGTH_MAX,
  type TopicEntry,
  type TopicSettingsClient,
  type TopicTable,
} from '#contract/client/topic-settings-client'

type Listener = (entries: readonly TopicEntry[]) => void

const PREFIX = 'topic-settings/'
/** '0' sorts immediately after '/'. */
const SPAN: KvSpan = Object.freeze({ gte: Buffer.from(PREFIX), lt: Buffer.from('topic-settings0') })
const VERSION = 1
const NAME = new RegExp(`^[\\w.-]{1,${TOPIC_ENTRY_NAME_LENGTH_MAX}}$`)
const PUTS_PER_TRANSACTION = 64
const RETRY_MS = 1_000

export class TopicSettingsService implements TopicSettingsClient {
  readonly #kv: KvClient
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #listeners: Listener[] = []
  #watch: KvWatch | undefined
  #isWatching = false
  /** Serializes notifications, so that listeners never see an older state after a newer one. */
  #notifying: Promise<unknown> = Promise.resolve()
  #stopped = false

  constructor(kv: KvClient, clock: Clock, logger: Logger) {
    this.#kv = kv
    this.#clock = clock
    this.#logger = logger
  }

  stop(): void {
    this.#stopped = true
    this.#watch?.close()
  }

  check(entry: TopicEntry, entries: readonly TopicEntry[]): void {
    const { name } = entry
    const { filter } = readEntry(entry)
    const others = entries.filter((other) => other.name !== name)
    const same = others.find((other) => other.table.filter === filter && !inherits(inMatchOrder(other, entry) < 0 ? other : entry))
    if (same !== undefined)
      throw refused([`topic settings '${name}': filter = ${filter}: expected a filter that '${same.name}' does not have already`])
    if (others.length >= TOPIC_ENTRIES_MAX && others.length === entries.length)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the limit of ${TOPIC_ENTRIES_MAX} topic settings is reached; remove one first`)
  }

  async replace(replacements: readonly EntryReplacement[]): Promise<boolean> {
    const rows = await Promise.all(
      replacements.map(async ({ name, ...change }) => ({ ...change, key: keyOf(name), item: (await this.#kv.get(keyOf(name))).item })),
    )
    if (!rows.every(({ item, previous }) => isSame(item && this.#decode(item), previous))) return false
    const { succeeded } = await this.#kv.transaction({
      compares: rows.map(({ key, item }) => ({ kind: 'revision', key, revision: item?.modRevision ?? 0 })),
      success: rows.map(({ key, entry }) => (entry === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: encode(entry) })),
      failure: [],
    })
    if (succeeded) await this.#notify()
    return succeeded
  }

  /** For migrations: stores valid entries whatever their number. A failure may leave some of them stored. */
  async putAll(entries: readonly TopicEntry[]): Promise<void> {
    for (let at = 0; at < entries.length; at += PUTS_PER_TRANSACTION) {
      const batch = entries.slice(at, at + PUTS_PER_TRANSACTION)
      const success = batch.map((entry) => ({ kind: 'put', key: keyOf(entry.name), value: encode(entry) }) as const)
      await this.#kv.transaction({ compares: [], success, failure: [] })
    }
  }

  async list(): Promise<readonly TopicEntry[]> {
    return (await this.#read()).entries
  }

  async watch(listener: Listener): Promise<void> {
    this.#listeners.push(listener)
    const revision = await this.#notify()
    if (this.#isWatching) return
    this.#isWatching = true
    void this.#watchLoop(revision)
  }

  /** Sends the current list to all listeners and resolves with the revision to watch from. */
  #notify(): Promise<KvRevision> {
    const notifying = this.#notifying.then(async () => {
      const { revision, entries } = await this.#read()
      if (!this.#stopped) for (const listener of this.#listeners) listener(entries)
      return revision
    })
    this.#notifying = notifying.catch(() => undefined)
    return notifying
  }

  async #read(): Promise<{ readonly revision: KvRevision; readonly entries: readonly TopicEntry[] }> {
    const entries: TopicEntry[] = []
    let first: KvRevision | undefined
    for (let gte = SPAN.gte; ; ) {
      const { revision, items, more } = await this.#kv.range({ gte, lt: SPAN.lt })
      first ??= revision
      for (const item of items) {
        const entry = this.#decode(item)
        if (entry !== undefined) entries.push(entry)
      }
      const last = items.at(-1)
      if (!more || last === undefined) break
      gte = keyAfter(last.key)
    }
    return { revision: first, entries: entries.sort(inMatchOrder) }
  }

  #decode({ key, value }: KvItem): TopicEntry | undefined {
    const name = key.toString('utf8', PREFIX.length)
    const stored = parseJson(value) as StoredEntry | undefined
    if (stored?.version === VERSION) return { name, order: stored.order, table: stored.table }
    this.#logger.log('error', 'ignoring topic settings that are invalid or from a newer version', { name })
    return undefined
  }

  async #watchLoop(revision: KvRevision): Promise<void> {
    let seen = revision
    while (!this.#stopped) {
      try {
        this.#watch = this.#kv.watch({ ...SPAN, fromRevision: seen + 1, skipsProgress: true })
        for await (const message of this.#watch) {
          // A change counts as seen only after the read, so that the next watch repeats it if the read fails.
          if (message.kind !== 'progress') seen = Math.max(seen, await this.#notify())
          if (message.kind !== 'compacted') seen = Math.max(seen, message.revision)
        }
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (this.#stopped) return
        this.#logger.log('warn', 'topic settings watch failed, retrying', { error: messageOf(error) })
        await sleep(this.#clock, RETRY_MS)
      }
    }
  }
}

interface StoredEntry {
  readonly version: number
  readonly order: number
  readonly table: TopicTable
}

function inherits({ name, table }: TopicEntry): boolean {
  const reading = readTopicTable(name, table)
  return reading.kind === 'read' && reading.row.inherit === true
}

const encode = ({ order, table }: TopicEntry): Buffer => Buffer.from(JSON.stringify({ version: VERSION, order, table }))

const keyOf = (name: string): Buffer => Buffer.from(PREFIX + name)

function readEntry({ name, order, table }: TopicEntry): TopicRow {
  const problems: string[] = []
  if (!NAME.test(name)) problems.push(`topic settings '${name}': expected a name of 1 to 128 letters, digits, '.', '_' and '-'`)
  if (!Number.isSafeInteger(order)) problems.push(`topic settings '${name}': order = ${order}: expected an integer`)
  const reading = readTopicTable(name, table)
  if (reading.kind === 'refused') problems.push(...reading.problems.map(formatConfigError))
  if (reading.kind === 'refused' || problems.length > 0) throw refused(problems)
  return reading.row
}

const refused = (problems: readonly string[]): PlatformError => new PlatformError(ERROR_CODES.configInvalid, problems.join('\n'))
