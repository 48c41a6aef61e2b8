// SPDX-License-Identifier: Apache-2.0
// Commits audit entries to the cluster, and finds them again.

import { must } from '#base/assert'
import { keyAfter } from '#base/binary/bytes'
import { OUTCOME } from '#contract/client/audit'
import { KV_LIMITS, type KvAction, type KvShard } from '#contract/client/kv-client'
import {
  type AuditEntry,
  type EntryWrite,
  entryKey,
  FINISHED,
  INTENT,
  idPrefixAt,
  inverted,
  keyOf,
  LAST,
  readEntry,
  STREAMS,
  type Stream,
  streamOf,
} from './entry.ts'

export const KV_OPTIONS = { deadlineMs: 5_000 } as const
const PAGE_ENTRIES = 200
/** A query that has looked at this many entries returns what it has found, with a cursor. */
const SCANNED_MAX = 10_000

export interface EntryQuery {
  /** In milliseconds since 1970: from inclusive, to exclusive. */
  readonly fromMs: number | undefined
  readonly toMs: number | undefined
  /** Continues with the entries that are older than this id. */
  readonly after: string | undefined
  readonly limit: number
  readonly matches: (entry: AuditEntry) => boolean
}

export interface EntryPage {
  /** The newest first. */
  readonly entries: readonly AuditEntry[]
  readonly next: string | undefined
}

export class EntryStore {
  readonly #kv: KvShard

  constructor(kv: KvShard) {
    this.#kv = kv
  }

  /** Commits as many of the first writes as fit one transaction, and returns their number. Repeating a write is harmless. */
  async commit(writes: Iterable<EntryWrite>): Promise<number> {
    const actions = new Map<string, KvAction>()
    let [count, bytes] = [0, 0]
    for (const write of writes) {
      const next = actionsOf(write)
      bytes += next.reduce((sum, action) => sum + action.key.length + (action.kind === 'put' ? action.value.length : 0), 0)
      if (count > 0 && (actions.size + next.length > KV_LIMITS.transactionPartsMax || bytes > KV_LIMITS.transactionBytesMax / 2)) break
      // A transaction may write each key once.
      for (const action of next) actions.set(action.key.toString(), action)
      count++
    }
    await this.#kv.transaction({ compares: [], success: [...actions.values()], failure: [] }, KV_OPTIONS)
    return count
  }

  async find(query: EntryQuery): Promise<EntryPage> {
    const readers = STREAMS.map((stream) => this.#read(stream, query))
    const heads = await Promise.all(readers.map(async (reader) => (await reader.next()).value))
    const entries: AuditEntry[] = []
    let last: string | undefined
    for (let scanned = 0; ; scanned++) {
      const head = heads.reduce((first, other) =>
        other !== undefined && (first === undefined || other.order < first.order) ? other : first,
      )
      if (head === undefined) return { entries, next: undefined }
      // A leftover intent directly follows its finished entry.
      if (head.entry.id !== last) {
        if (entries.length === query.limit || scanned >= SCANNED_MAX) return { entries, next: last }
        if (query.matches(head.entry)) entries.push(head.entry)
        last = head.entry.id
      }
      const at = heads.indexOf(head)
      heads[at] = (await must(readers[at], 'each head has a reader').next()).value
    }
  }

  async *#read(stream: Stream, { fromMs, toMs, after }: EntryQuery): AsyncGenerator<{ order: string; entry: AuditEntry }, undefined> {
    const starts = [after, toMs === undefined ? undefined : idPrefixAt(toMs)].map((id) => (id === undefined ? '' : inverted(id) + LAST))
    let gte = keyOf(stream, 'e', starts.sort().at(-1) ?? '')
    const lt = keyOf(stream, 'e', (fromMs === undefined ? '' : inverted(idPrefixAt(fromMs))) + LAST)
    const prefixBytes = keyOf(stream, 'e', '').length
    while (gte.compare(lt) < 0) {
      const { items, more } = await this.#kv.range({ gte, lt, limit: PAGE_ENTRIES, hasSmallValues: true }, KV_OPTIONS)
      for (const { key, value } of items) {
        const entry = readEntry(value)
        if (entry !== undefined) yield { order: key.toString('latin1', prefixBytes), entry }
        gte = keyAfter(key)
      }
      if (!more) break
    }
    return undefined
  }
}

function actionsOf({ kind, entry }: EntryWrite): readonly Extract<KvAction, { readonly kind: 'put' | 'delete' }>[] {
  const put = (reference: string) => {
    const stream = streamOf(entry)
    const [key, value] = [entryKey(stream, reference), Buffer.from(JSON.stringify(entry))]
    // The feed's row has a key of about the same length.
    const size = Buffer.from(String(2 * key.length + value.length))
    return [
      { kind: 'put', key, value },
      { kind: 'put', key: keyOf(stream, 'q', reference), value: size },
    ] as const
  }
  if (kind === 'intent' || kind === 'event') return put(entry.id + (kind === 'intent' ? INTENT : FINISHED))
  const intentStream = streamOf({ ...entry, outcome: OUTCOME.unknown })
  const withdrawal = [
    { kind: 'delete', key: entryKey(intentStream, entry.id + INTENT) },
    { kind: 'delete', key: keyOf(intentStream, 'q', entry.id + INTENT) },
  ] as const
  return kind === 'cancelled' ? withdrawal : [...withdrawal, ...put(entry.id + FINISHED)]
}
