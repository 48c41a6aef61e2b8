// SPDX-License-Identifier: Apache-2.0
// Implements the cluster tables on the key-value store. Each table is cached in memory and kept current by a watch. Its entries
// (codec/table-codec.ts) follow its head:
//
//   head := 'table/' table '.'            empty; serial and versioned tables rewrite it with every change

import { assert, must } from '#base/assert'
import { Sleeper, sleep } from '#base/async/sleep'
import { keyAfter } from '#base/binary/bytes'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { parseJsonObject } from '#base/text/json'
import type {
  ClusterTable,
  ClusterTables,
  EntryCipher,
  SerialTable,
  TableRevisions,
  VersionedTable,
} from '#contract/client/cluster/cluster-table'
import type { KvAction, KvClient, KvCompare, KvItem, KvRevision, KvSpan, KvWatch, KvWatchMessage } from '#contract/client/kv-client'
import { encodeEntry, prefixOfTable, TABLE_ENTRY_VERSION } from '../../codec/table-codec.ts'

const RETRY_MS = 1_000
/** How long the initial load waits for a leader. */
const INITIAL_LOAD_MS_MAX = 60_000

interface Waiter {
  readonly revision: KvRevision
  readonly resolve: () => void
}

interface StoredEntry<Entry> {
  /** Undefined if this version cannot read it. */
  readonly entry: Entry | undefined
  readonly modRevision: KvRevision
}

export class KvTable<Entry> implements ClusterTable<Entry>, SerialTable<Entry>, VersionedTable<Entry> {
  readonly entries = new Map<string, Entry>()
  /** The revision of the latest write through this object. Every watch of the table reports it. */
  written: KvRevision = 0
  readonly #name: string
  readonly #read: (value: unknown) => Entry | undefined
  readonly #cipher: EntryCipher<Entry> | undefined
  readonly #stopWatchingKeys: (() => void) | undefined
  readonly #kv: KvClient
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #prefix: string
  readonly #head: Buffer
  /** The head and all entries. */
  readonly #span: KvSpan
  /** Each entry's modification revision, used to ignore watch events that a load already covered. */
  readonly #revisions = new Map<string, KvRevision>()
  readonly #unreadable = new Set<string>()
  #headRevision: KvRevision = 0
  readonly #listeners: ((changed: readonly string[]) => void)[] = []
  /** Everything up to this revision is in `entries`. */
  #revision: KvRevision = 0
  #waiters: Waiter[] = []
  #loading: Promise<void> | undefined
  #watch: KvWatch | undefined
  #stopped = false
  #isInterrupted = false
  /** Interruptible delay between attempts at the initial load. */
  #sleeper: Sleeper | undefined

  constructor(
    name: string,
    read: (value: unknown) => Entry | undefined,
    kv: KvClient,
    clock: Clock,
    logger: Logger,
    cipher?: EntryCipher<Entry>,
  ) {
    this.#name = name
    this.#cipher = cipher
    this.#stopWatchingKeys = cipher?.watch(() => this.#decryptAgain(cipher))
    this.#read = read
    this.#kv = kv
    this.#clock = clock
    this.#logger = logger
    this.#prefix = prefixOfTable(name)
    // '.' sorts immediately before '/', and '0' immediately after it.
    this.#head = Buffer.from(`table/${name}.`)
    this.#span = { gte: this.#head, lt: Buffer.from(`table/${name}0`) }
  }

  get isComplete(): boolean {
    return this.#unreadable.size === 0
  }

  get revision(): KvRevision {
    return this.#headRevision
  }

  revisionOf(name: string): KvRevision {
    return this.#revisions.get(name) ?? 0
  }

  commit(changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean> {
    return this.#commit([{ kind: 'revision', key: this.#head, revision: this.#headRevision }], changes)
  }

  commitIf(expected: ReadonlyMap<string, KvRevision>, changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean> {
    const compares = [...expected].map(([name, revision]): KvCompare => ({ kind: 'revision', key: this.#keyOf(name), revision }))
    return this.#commit(compares, changes)
  }

  async #commit(compares: readonly KvCompare[], changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean> {
    const key = this.#head
    const writes = [...changes].map(
      ([name, entry]): KvAction =>
        entry === undefined
          ? { kind: 'delete', key: this.#keyOf(name) }
          : { kind: 'put', key: this.#keyOf(name), value: encodeEntry(entry) },
    )
    const { succeeded, revision, results } = await this.#kv.transaction({
      compares,
      success: [{ kind: 'put', key, value: Buffer.alloc(0) }, ...writes],
      failure: [{ kind: 'get', key }],
    })
    const [found] = results
    await (found?.kind === 'get' ? this.reached(found.item?.modRevision ?? 0) : this.#wrote(revision))
    return succeeded
  }

  async upToDate(deadlineMs: number): Promise<void> {
    await this.reached((await this.#kv.get(this.#head, { deadlineMs })).item?.modRevision ?? 0)
  }

  async put(name: string, entry: Entry): Promise<void> {
    const stored = this.#cipher?.mustEncrypt(entry) ? await this.#cipher.encrypt(name, entry) : entry
    await this.#wrote((await this.#kv.put(this.#keyOf(name), encodeEntry(stored))).revision)
    if (stored === entry && this.#cipher !== undefined) await this.#encryptLate(name, entry)
  }

  async add(name: string, entry: Entry): Promise<boolean> {
    const stored = this.#cipher?.mustEncrypt(entry) ? await this.#cipher.encrypt(name, entry) : entry
    const reply = await this.#kv.compareAndSet(this.#keyOf(name), 0, encodeEntry(stored))
    await (reply.kind === 'done' ? this.#wrote(reply.revision) : this.reached(reply.item?.modRevision ?? 0))
    if (stored === entry && this.#cipher !== undefined && reply.kind === 'done') await this.#encryptLate(name, entry)
    return reply.kind === 'done'
  }

  async read(name: string): Promise<Entry | undefined> {
    return this.#entryOf(name, (await this.#kv.get(this.#keyOf(name))).item)
  }

  async update(name: string, edit: (current: Entry | undefined) => Entry | undefined): Promise<void> {
    const key = this.#keyOf(name)
    for (let { item } = await this.#kv.get(key); ; ) {
      const entry = edit(this.#entryOf(name, item))
      if (entry === undefined && item === undefined) return
      const stored = entry !== undefined && this.#cipher?.mustEncrypt(entry) ? await this.#cipher.encrypt(name, entry) : entry
      const reply = await this.#kv.compareAndSet(key, item?.modRevision ?? 0, stored === undefined ? undefined : encodeEntry(stored))
      if (reply.kind === 'conflict') item = reply.item
      else {
        await this.#wrote(reply.revision)
        return entry !== undefined && stored === entry ? await this.#encryptLate(name, entry) : undefined
      }
    }
  }

  #entryOf(name: string, item: KvItem | undefined): Entry | undefined {
    const entry = item && this.#decode(item.value)
    return entry === undefined ? undefined : (this.#cipher?.decrypt(name, entry) ?? entry)
  }

  /** Encryption may have begun while `written` was on its way in clear text, and the pass over all entries may have missed it. */
  async #encryptLate(name: string, written: Entry): Promise<void> {
    const [entry, revision] = [this.entries.get(name), this.revisionOf(name)]
    if (entry === undefined || !this.#cipher?.mustEncrypt(written) || !this.#cipher.mustEncrypt(entry)) return
    await this.#kv.compareAndSet(this.#keyOf(name), revision, encodeEntry(await this.#cipher.encrypt(name, entry)))
  }

  #decryptAgain(cipher: EntryCipher<Entry>): void {
    const changed: string[] = []
    for (const [name, before] of this.entries) {
      const entry = cipher.decrypt(name, before)
      if (entry === before) continue
      this.entries.set(name, entry)
      changed.push(name)
    }
    this.#notify(changed)
  }

  async remove(name: string): Promise<boolean> {
    const { revision, deleted } = await this.#kv.delete(this.#keyOf(name))
    // A no-op delete returns the revision of an unrelated change, which this table's watch may never report.
    if (deleted > 0) await this.#wrote(revision)
    return deleted > 0
  }

  async refresh(name: string): Promise<void> {
    const gte = this.#keyOf(name)
    const { items } = await this.#kv.range({ gte, lt: keyAfter(gte) })
    await this.reached(items[0]?.modRevision ?? 0)
  }

  async watch(listener: (changed: readonly string[]) => void): Promise<void> {
    this.#loading ??= this.#loadFirst().then(() => void this.#watchLoop())
    await this.#loading
    this.#listeners.push(listener)
    listener([...this.entries.keys()])
  }

  /** Makes an initial load that is waiting for a leader reject. */
  interrupt(): void {
    this.#isInterrupted = true
    this.#sleeper?.wake()
  }

  stop(): void {
    this.#stopped = true
    this.#stopWatchingKeys?.()
    this.interrupt()
    this.#watch?.close()
    this.#release(Number.POSITIVE_INFINITY)
  }

  #keyOf(name: string): Buffer {
    return Buffer.from(this.#prefix + name)
  }

  /** Resolves when `entries` reflects the revision, or immediately if the table is not watched. */
  reached(revision: KvRevision): Promise<void> {
    if (this.#loading === undefined || this.#stopped || revision <= this.#revision) return Promise.resolve()
    return new Promise((resolve) => {
      this.#waiters.push({ revision, resolve })
    })
  }

  #wrote(revision: KvRevision): Promise<void> {
    this.written = Math.max(this.written, revision)
    return this.reached(revision)
  }

  #release(revision: KvRevision): void {
    this.#revision = Math.max(this.#revision, revision)
    const waiters = this.#waiters
    this.#waiters = waiters.filter((waiter) => waiter.revision > revision)
    for (const waiter of waiters) if (waiter.revision <= revision) waiter.resolve()
  }

  async #loadFirst(): Promise<void> {
    const deadlineAtMs = this.#clock.monotonic() + INITIAL_LOAD_MS_MAX
    for (;;) {
      try {
        return await this.#load()
      } catch (error) {
        if (!isPlatformError(error) || this.#clock.monotonic() >= deadlineAtMs) throw error
        this.#sleeper ??= new Sleeper(this.#clock)
        if (!this.#isInterrupted) await this.#sleeper.sleep(RETRY_MS)
        if (this.#isInterrupted) throw error
      }
    }
  }

  /** Reloads the table. `entries` changes in one step with the call of the listeners, so a failed load hides no change from them. */
  async #load(): Promise<void> {
    const loaded = new Map<string, StoredEntry<Entry>>()
    let first: KvRevision | undefined
    let head: KvRevision = 0
    for (let gte = this.#span.gte; ; ) {
      const { revision, items, more } = await this.#kv.range({ gte, lt: this.#span.lt })
      first ??= revision
      for (const item of items) {
        if (this.#isHead(item)) head = item.modRevision
        else loaded.set(this.#nameOf(item), this.#stored(item))
      }
      if (!more) break
      gte = keyAfter(must(items.at(-1), 'a page that is not the last has a pair').key)
    }
    const changed: string[] = []
    for (const [name, stored] of loaded) if (this.#set(name, stored)) changed.push(name)
    for (const name of [...this.entries.keys(), ...this.#unreadable]) if (!loaded.has(name) && this.#delete(name)) changed.push(name)
    // Later pages may be newer. The watch replays those changes, which is harmless.
    this.#headRevision = head
    this.#notify(changed)
    this.#release(first)
  }

  async #watchLoop(): Promise<void> {
    while (!this.#stopped) {
      try {
        this.#watch = this.#kv.watch({ ...this.#span, fromRevision: this.#revision + 1, skipsProgress: true })
        // `for await` would keep a generator alive for each table of each tenant.
        for (let message = await this.#watch.next(); message !== undefined; message = await this.#watch.next()) {
          if (message.kind === 'compacted') await this.#load()
          else this.#apply(message)
        }
      } catch (error) {
        this.#watch?.close()
        if (!isPlatformError(error)) throw error
        if (this.#stopped) return
        this.#logger.log('warn', 'table watch failed, retrying', { table: this.#name, error: messageOf(error) })
        await sleep(this.#clock, RETRY_MS)
      }
    }
  }

  #apply(message: Exclude<KvWatchMessage, { kind: 'compacted' }>): void {
    if (message.kind === 'events') {
      if (message.events.some(({ item }) => this.#isHead(item))) this.#headRevision = message.revision
      const changed = message.events
        .filter(({ item }) => !this.#isHead(item))
        .filter(({ kind, item }) => (kind === 'put' ? this.#set(this.#nameOf(item), this.#stored(item)) : this.#deleteBefore(item)))
        .map(({ item }) => this.#nameOf(item))
      this.#notify(changed)
    }
    this.#release(message.revision)
  }

  #isHead({ key }: KvItem): boolean {
    return key.equals(this.#head)
  }

  #nameOf({ key }: KvItem): string {
    return key.toString('utf8', this.#prefix.length)
  }

  #stored({ value, modRevision }: KvItem): StoredEntry<Entry> {
    return { entry: this.#decode(value), modRevision }
  }

  /** Returns whether the entry changed. */
  #set(name: string, { entry, modRevision }: StoredEntry<Entry>): boolean {
    if (this.revisionOf(name) >= modRevision) return false
    if (entry === undefined) {
      this.#logger.log('error', 'ignoring a table entry that is invalid or from a newer version', { table: this.#name, name })
      const wasKnown = this.#delete(name)
      this.#unreadable.add(name)
      return wasKnown
    }
    this.#unreadable.delete(name)
    this.#revisions.set(name, modRevision)
    this.entries.set(name, this.#cipher?.decrypt(name, entry) ?? entry)
    return true
  }

  #delete(name: string): boolean {
    this.#unreadable.delete(name)
    this.#revisions.delete(name)
    return this.entries.delete(name)
  }

  #deleteBefore(item: KvItem): boolean {
    const name = this.#nameOf(item)
    return this.revisionOf(name) < item.modRevision && this.#delete(name)
  }

  #decode(value: Buffer): Entry | undefined {
    try {
      const { version, entry } = JSON.parse(value.toString()) as { readonly version?: unknown; readonly entry?: unknown }
      return version === TABLE_ENTRY_VERSION ? this.#read(entry) : undefined
    } catch {
      return undefined
    }
  }

  #notify(changed: readonly string[]): void {
    if (changed.length === 0 || this.#stopped) return
    for (const listener of this.#listeners) listener(changed)
  }
}

/** Creates a tenant's tables and stops them together. */
export class KvTables implements ClusterTables {
  readonly #kv: KvClient
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #tables = new Map<string, KvTable<unknown>>()
  #isStopped = false

  constructor(kv: KvClient, clock: Clock, logger: Logger) {
    this.#kv = kv
    this.#clock = clock
    this.#logger = logger
  }

  table<Entry>(name: string, read: (value: unknown) => Entry | undefined, cipher?: EntryCipher<Entry>): ClusterTable<Entry> {
    return this.#make(name, read, cipher)
  }

  serialTable<Entry>(name: string, read: (value: unknown) => Entry | undefined): SerialTable<Entry> {
    return this.#make(name, read)
  }

  versionedTable<Entry>(name: string, read: (value: unknown) => Entry | undefined): VersionedTable<Entry> & ClusterTable<Entry> {
    return this.#make(name, read)
  }

  async readEntry(table: string, name: string): Promise<unknown> {
    const { item } = await this.#kv.get(Buffer.from(prefixOfTable(table) + name))
    return item && parseJsonObject(item.value)?.['entry']
  }

  written(): TableRevisions {
    return Object.fromEntries([...this.#tables].flatMap(([name, { written }]) => (written > 0 ? [[name, written]] : [])))
  }

  async reached(revisions: TableRevisions): Promise<void> {
    await Promise.all(Object.entries(revisions).map(([name, revision]) => this.#tables.get(name)?.reached(revision)))
  }

  #make<Entry>(name: string, read: (value: unknown) => Entry | undefined, cipher?: EntryCipher<Entry>): KvTable<Entry> {
    assert(!this.#tables.has(name), 'each table is opened once')
    const table = new KvTable(name, read, this.#kv, this.#clock, this.#logger, cipher)
    this.#tables.set(name, table as KvTable<unknown>)
    if (this.#isStopped) table.stop()
    return table
  }

  /** Aborts initial loads when the node is stopped during start-up. */
  interrupt(): void {
    for (const table of this.#tables.values()) table.interrupt()
  }

  stop(): void {
    this.#isStopped = true
    for (const table of this.#tables.values()) table.stop()
  }
}
