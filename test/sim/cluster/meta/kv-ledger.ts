// SPDX-License-Identifier: Apache-2.0
// Checks the key-value clients' operations against the history from watches: each write is applied atomically, at most once and at its
// reported revision (R54), and revisions follow real time.
import type { KvEvent, KvRevision } from '#contract/client/kv-client'
import { SimFailure } from '../../world/world.ts'
import type { KvChanges } from './watch-checker.ts'

/** 'refused' means that the write never takes effect, for example because its compare failed. */
export type WriteOutcome =
  | { readonly kind: 'done'; readonly revision: KvRevision }
  | { readonly kind: 'refused' }
  | { readonly kind: 'unknown' }

export interface KvWrite {
  /** Values that no other write has, by key; empty for a delete. */
  readonly values: ReadonlyMap<string, number>
  readonly called: number
  readonly returned: number
  readonly outcome: WriteOutcome
}

export class WriteBroken extends SimFailure {
  readonly checker = 'exactly once'
}

export class KvLedger {
  readonly #writes: KvWrite[] = []
  readonly #reads: { readonly called: number; readonly revision: KvRevision }[] = []

  wrote(write: KvWrite): void {
    this.#writes.push(write)
  }

  /** A linearizable read has shown the state as of `revision`. */
  read(called: number, revision: KvRevision): void {
    this.#reads.push({ called, revision })
  }

  get writes(): number {
    return this.#writes.length
  }

  /** `changes` is the complete history by revision. Throws on an inconsistency. */
  check(changes: KvChanges): void {
    this.#checkOnce(changes)
    this.#checkOrder()
  }

  #checkOnce(changes: KvChanges): void {
    const revisions = new Map<number, KvRevision>()
    for (const [revision, events] of changes) {
      for (const event of events) {
        if (event.kind === 'delete' || isInternalKey(event)) continue
        const value = writtenValue(event)
        const before = revisions.get(value)
        if (before !== undefined) throw new WriteBroken(`the write of ${value} was done at revision ${before} and again at ${revision}`)
        revisions.set(value, revision)
      }
    }
    for (const { values, outcome } of this.#writes) {
      const at = [...values.values()].map((value) => revisions.get(value))
      const name = [...values].map(([key, value]) => `${key}=${value}`).join(' ')
      for (const value of values.values()) revisions.delete(value)
      if (new Set(at).size > 1) throw new WriteBroken(`the write of ${name} was done in parts: ${at}`)
      const [revision] = at
      if (outcome.kind === 'refused' && revision !== undefined)
        throw new WriteBroken(`the write of ${name} was refused, and done at ${revision}`)
      if (outcome.kind === 'done' && values.size > 0 && revision !== outcome.revision)
        throw new WriteBroken(`the write of ${name} was answered with revision ${outcome.revision}, and done at ${revision}`)
    }
    for (const [value, revision] of revisions) throw new WriteBroken(`nobody has written ${value}, which came at revision ${revision}`)
  }

  /** A call that starts after a write has returned must observe it, and must get a higher revision if it writes. */
  #checkOrder(): void {
    const done = this.#writes.flatMap(({ values, called, returned, outcome }) =>
      outcome.kind === 'done' ? [{ called, returned, revision: outcome.revision, writes: values.size > 0 }] : [],
    )
    const calls = [...done, ...this.#reads.map((read) => ({ ...read, writes: false }))].sort((a, b) => a.called - b.called)
    const returns = done.sort((a, b) => a.returned - b.returned)
    let latest = 0
    let at = 0
    for (const { called, revision, writes } of calls) {
      for (let write = returns[at]; write !== undefined && write.returned < called; write = returns[++at])
        latest = Math.max(latest, write.revision)
      if (writes ? revision <= latest : revision < latest)
        throw new WriteBroken(
          `a call of ${called.toFixed(3)} was answered as of revision ${revision}, after revision ${latest} had been told`,
        )
    }
  }
}

const INTERNAL_KEYS = ['created-at-version', 'upgrade-elapsed-ms']

/** Whether a key is internal, such as the list of dead brokers. Only internal keys have a path prefix. */
const isInternalKey = ({ item }: KvEvent): boolean => item.key.includes('/') || INTERNAL_KEYS.includes(item.key.toString())

const writtenValue = ({ item }: KvEvent): number => Number(item.value.toString())
