// SPDX-License-Identifier: Apache-2.0
// Serves the change history of the key-value table to watchers. Applied changes are cached, and wake only the watchers whose span they
// touch (D-2393). A lagging watcher reads pages from the store. Nothing is queued per watcher, and a slow one blocks nobody.
import { must } from '#base/assert'
import { unpinned } from '#base/binary/unpinned'
import type { KvOperation, KvPair } from '#base/port/kv'
import type { KvEvent, KvRevision, KvSpan } from '#contract/client/kv-client'
import type { AppliedSignal } from '../../applied-signal.ts'
import { type GroupKeys, isEventsKey, revisionOfEvents } from '../../codec/key.ts'
import { decodeEvents, decodeKvHead, firstRevisionOf } from '../../codec/kv-codec.ts'
import type { StateReads } from '../replica-reads.ts'
import { SpanIndex } from './span-index.ts'

/** Cache and page limits. One revision has at most about 2 MiB of events. */
const RECENT_MAX = 64
const RECENT_BYTES_MAX = 1 << 22
const PAGE_REVISIONS = 16

/** The events of one revision, with previous values. */
export interface KvChange {
  readonly revision: KvRevision
  readonly events: readonly KvEvent[]
  readonly bytes: number
}

/** `changes` are consecutive from the requested revision, and empty if it is not applied yet. */
export type KvHistoryPage =
  | { readonly kind: 'changes'; readonly changes: readonly KvChange[] }
  | { readonly kind: 'compacted'; readonly firstRevision: KvRevision }

/** A watcher that has examined all applied revisions. */
export interface IdleWatcher {
  readonly span: KvSpan
  readonly seen: KvRevision
  /** A revision after `seen` that wakes the watcher even if its span is unchanged. */
  readonly progressAt: KvRevision | undefined
  /** The span has not changed from `seen` up to and including `unchangedTo`. */
  wake(unchangedTo: KvRevision): void
}

export class KvHistory {
  readonly #kv: StateReads
  readonly #keys: GroupKeys
  readonly #stopListening: readonly (() => void)[]
  readonly #idle = new SpanIndex<IdleWatcher>()
  /** The idle watchers by `progressAt`. */
  readonly #due = new Map<KvRevision, Set<IdleWatcher>>()
  /** Consecutive, the oldest first. */
  #recent: KvChange[] = []
  #recentBytes = 0
  /** Every later revision will be observed. Undefined at first and after a snapshot. */
  #head: KvRevision | undefined

  constructor(kv: StateReads, keys: GroupKeys, signal: AppliedSignal) {
    this.#kv = kv
    this.#keys = keys
    let { replacements } = signal
    const afterSnapshot = (): void => {
      if (signal.isReplacing || signal.replacements === replacements) return
      replacements = signal.replacements
      this.#restart()
    }
    this.#stopListening = [signal.observeWrites((writes) => this.#onWrites(writes)), signal.listen(afterSnapshot)]
  }

  stop(): void {
    for (const stopListening of this.#stopListening) stopListening()
  }

  /** The last revision applied on this node. */
  async revision(): Promise<KvRevision> {
    return decodeKvHead(await this.#kv.get(this.#keys.kvHead)).revision
  }

  /** Resolves with the first changes from `revision` on. */
  async read(revision: KvRevision): Promise<KvHistoryPage> {
    for (;;) {
      if (this.#head !== undefined && revision > this.#head) return { kind: 'changes', changes: [] }
      const first = this.#recent[0]
      if (first !== undefined && first.revision <= revision)
        return { kind: 'changes', changes: this.#recent.slice(revision - first.revision) }
      const head = decodeKvHead(await this.#kv.get(this.#keys.kvHead))
      this.#head ??= head.revision
      if (revision > head.revision) continue
      if (revision < firstRevisionOf(head)) return { kind: 'compacted', firstRevision: firstRevisionOf(head) }
      const changes = await this.#load(revision)
      if (changes.length > 0) return { kind: 'changes', changes }
      // The revision was compacted between the two reads, which the next iteration reports.
    }
  }

  /** Wakes the watcher once, as soon as its span may have changed. */
  park(watcher: IdleWatcher): void {
    const { seen, progressAt } = watcher
    if (this.#head === undefined || seen < this.#head) watcher.wake(seen)
    else {
      this.#idle.add(watcher)
      if (progressAt !== undefined) this.#due.set(progressAt, (this.#due.get(progressAt) ?? new Set()).add(watcher))
    }
  }

  /** Wakes the watcher now, if it is parked. */
  unpark(watcher: IdleWatcher, unchangedTo = watcher.seen): void {
    if (!this.#idle.delete(watcher)) return
    const { seen, progressAt = 0 } = watcher
    const due = this.#due.get(progressAt)
    if (due?.delete(watcher) === true && due.size === 0) this.#due.delete(progressAt)
    watcher.wake(Math.max(seen, unchangedTo))
  }

  #onWrites(writes: readonly KvOperation[]): void {
    const changes: KvChange[] = []
    for (const { key, value } of writes) if (value !== undefined && isEventsKey(key)) changes.push(changeOf({ key, value }))
    for (const change of changes.sort((a, b) => a.revision - b.revision)) {
      // The batch has also compacted some of its own revisions.
      if (this.#head !== undefined && change.revision > this.#head + 1) this.#restart()
      this.#head = change.revision
      this.#cache(change)
      this.#wakeConcerned(change)
    }
  }

  #wakeConcerned({ revision, events }: KvChange): void {
    for (const { item } of events) for (const watcher of this.#idle.containing(item.key)) this.unpark(watcher, revision - 1)
    for (const watcher of this.#due.get(revision) ?? []) this.unpark(watcher, revision - 1)
  }

  /** After revisions that were not observed, every watcher continues from the store. */
  #restart(): void {
    for (const watcher of this.#idle.all()) this.unpark(watcher, this.#head)
    this.#head = undefined
    this.#recent = []
    this.#recentBytes = 0
  }

  #cache(change: KvChange): void {
    this.#recent.push(change)
    this.#recentBytes += change.bytes
    while (this.#recent.length > RECENT_MAX || (this.#recent.length > 1 && this.#recentBytes > RECENT_BYTES_MAX))
      this.#recentBytes -= must(this.#recent.shift(), 'the cache has more than one change').bytes
  }

  /** A page of changes from `revision` on, up to the first gap. */
  async #load(revision: KvRevision): Promise<readonly KvChange[]> {
    const range = { gte: this.#keys.kvEvents(revision), lt: this.#keys.kvEvents(revision + PAGE_REVISIONS), limit: PAGE_REVISIONS }
    return (await this.#kv.scan(range)).filter(({ key }, at) => revisionOfEvents(key) === revision + at).map(changeOf)
  }
}

function changeOf({ key, value }: KvPair): KvChange {
  const revision = revisionOfEvents(key)
  return { revision, events: decodeEvents(revision, unpinned(value)), bytes: value.length }
}
