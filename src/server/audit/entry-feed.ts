// SPDX-License-Identifier: Apache-2.0
// Gives stored entries dense positions, by which connectors read them and retention deletes them. Writers never contend for a position:
// they queue their entries, and any node may move the queue to the feed by a compare-and-set of the stream's head.

import * as z from 'zod'
import { must } from '#base/assert'
import { keyAfter } from '#base/binary/bytes'
import { ageCutoff } from '#base/clock-correction'
import { type Clock, expiryTime } from '#base/port/clock'
import type { AuditExtent, AuditFeed, AuditPage } from '#contract/client/audit'
import { KV_LIMITS, type KvAction, type KvItem, type KvRevision, type KvShard } from '#contract/client/kv-client'
import { entryKey, FINISHED, hex, ID_LENGTH, INTENT, keyOf, LAST, STREAMS, type Stream, timeOf } from './entry.ts'
import { KV_OPTIONS } from './entry-store.ts'

/** An intent gets a position only once its outcome is overdue, so that a reader usually sees each change once. */
const OUTCOME_WAIT_MS = 60_000
/** Each row takes two parts of a transaction. */
const BATCH_ROWS = KV_LIMITS.transactionPartsMax / 2 - 2
/** Bounds one call while other nodes keep writing. */
const BATCHES_MAX = 500

const HEAD = z.object({ first: z.number(), end: z.number(), bytes: z.number() })
type Head = z.output<typeof HEAD>

interface Row {
  readonly key: Buffer
  /** An id followed by a state. */
  readonly reference: string
  readonly bytes: number
}

export interface RetentionLimits {
  readonly maxAge: number
  readonly maxBytes: number
}

export class EntryFeed implements AuditFeed {
  readonly streamCount = STREAMS.length
  readonly #kv: KvShard
  readonly #clock: Clock
  /** The shard's revision at which a stream's queue was last found empty. */
  readonly #emptyAt = new Map<Stream, KvRevision>()
  /** The time of a stream's first entry, as last read. A position never gets another entry. */
  readonly #oldest = new Map<Stream, { readonly position: number; readonly timeMs: number }>()

  constructor(kv: KvShard, clock: Clock) {
    this.#kv = kv
    this.#clock = clock
  }

  extents(): Promise<readonly AuditExtent[]> {
    return Promise.all(STREAMS.map((stream) => this.#assignPositions(stream)))
  }

  async read(index: number, position: number): Promise<AuditPage> {
    const stream = must(STREAMS[index], 'the stream exists')
    const { head } = await this.#headOf(stream)
    const from = Math.max(position, head.first)
    const rows = await this.#rowsFrom(stream, from)
    const found = await Promise.all(rows.map(({ reference }) => this.#entryOf(stream, reference)))
    const entries = rows.flatMap(({ key, reference }, at) => {
      const json = found[at]
      return json === undefined ? [] : { position: positionOf(key), timeMs: timeOf(reference), json }
    })
    const [first, last] = [rows[0], rows.at(-1)]
    return first && last ? { from: positionOf(first.key), next: positionOf(last.key) + 1, entries } : { from, next: from, entries }
  }

  /** Deletes the oldest entries of each stream while they exceed a limit. */
  async trim({ maxAge, maxBytes }: RetentionLimits): Promise<void> {
    for (const stream of STREAMS) {
      await this.#assignPositions(stream)
      for (let batches = 0; batches < BATCHES_MAX; batches++)
        if (!(await this.#trimBatch(stream, ageCutoff(this.#clock, expiryTime(this.#clock), maxAge), maxBytes * stream.share))) break
    }
  }

  /** Returns whether it deleted anything. */
  async #trimBatch(stream: Stream, cutoffMs: number, bytesMax: number): Promise<boolean> {
    const { head, revision } = await this.#headOf(stream)
    const oldest = this.#oldest.get(stream)
    const isKept = oldest?.position === head.first && oldest.timeMs >= cutoffMs && head.bytes <= bytesMax
    if (head.first === head.end || isKept) return false
    let { first, bytes } = head
    const actions: KvAction[] = []
    for (const row of await this.#rowsFrom(stream, first)) {
      const timeMs = timeOf(row.reference)
      this.#oldest.set(stream, { position: positionOf(row.key), timeMs })
      const isDue = bytes > bytesMax || timeMs < cutoffMs
      if (!isDue || head.bytes - bytes > KV_LIMITS.affectedBytesMax / 2) break
      actions.push({ kind: 'delete', key: row.key }, { kind: 'delete', key: entryKey(stream, row.reference) })
      first++
      bytes -= row.bytes
    }
    return actions.length > 0 && (await this.#commit(stream, revision, { ...head, first, bytes }, actions))
  }

  async #assignPositions(stream: Stream): Promise<Head> {
    let gte = keyOf(stream, 'q', '')
    for (let batches = 1; ; batches++) {
      // The head is read first: if another node takes these rows meanwhile, the commit fails.
      const { head, revision, readAt } = await this.#headOf(stream)
      if (this.#emptyAt.get(stream) === readAt) return head
      const { items, more } = await this.#range(gte, keyOf(stream, 'q', LAST))
      if (batches === 1 && items.length === 0) this.#emptyAt.set(stream, readAt)
      const overdueMs = this.#clock.realtime() - OUTCOME_WAIT_MS
      const rows = items.map(queuedRow).filter(({ reference }) => reference.endsWith(FINISHED) || timeOf(reference) < overdueMs)
      const next = { first: head.first, end: head.end + rows.length, bytes: rows.reduce((sum, row) => sum + row.bytes, head.bytes) }
      const actions = rows.flatMap(({ key, reference, bytes }, at): readonly KvAction[] => [
        { kind: 'delete', key },
        { kind: 'put', key: feedKey(stream, head.end + at), value: Buffer.from(`${reference} ${bytes}`) },
      ])
      const isCommitted = rows.length === 0 || (await this.#commit(stream, revision, next, actions))
      if ((isCommitted && !more) || batches === BATCHES_MAX) return isCommitted ? next : head
      if (isCommitted) gte = keyAfter(must(items.at(-1), 'a page before the last has items').key)
    }
  }

  /** Undefined for an intent whose outcome has arrived since, which has a position of its own. */
  async #entryOf(stream: Stream, reference: string): Promise<Buffer | undefined> {
    const get = async (wanted: string): Promise<Buffer | undefined> =>
      (await this.#kv.get(entryKey(stream, wanted), { ...KV_OPTIONS, consistency: 'stale' })).item?.value
    const isSuperseded = reference.endsWith(INTENT) && (await get(reference.slice(0, ID_LENGTH) + FINISHED)) !== undefined
    return isSuperseded ? undefined : await get(reference)
  }

  /** `revision` is the head's own, and `readAt` that of the shard. */
  async #headOf(stream: Stream): Promise<{ readonly head: Head; readonly revision: KvRevision; readonly readAt: KvRevision }> {
    const { item, revision: readAt } = await this.#kv.get(headKey(stream), KV_OPTIONS)
    if (item === undefined) return { head: { first: 0, end: 0, bytes: 0 }, revision: 0, readAt }
    return { head: HEAD.parse(JSON.parse(item.value.toString())), revision: item.modRevision, readAt }
  }

  async #rowsFrom(stream: Stream, position: number): Promise<readonly Row[]> {
    const { items } = await this.#range(feedKey(stream, position), keyOf(stream, 'f', LAST))
    return items.map(({ key, value }) => {
      const [reference = '', bytes] = value.toString().split(' ')
      return { key, reference, bytes: Number(bytes) }
    })
  }

  #range(gte: Buffer, lt: Buffer): ReturnType<KvShard['range']> {
    return this.#kv.range({ gte, lt, limit: BATCH_ROWS, hasSmallValues: true }, KV_OPTIONS)
  }

  async #commit(stream: Stream, revision: number, head: Head, actions: readonly KvAction[]): Promise<boolean> {
    const key = headKey(stream)
    const success = [...actions, { kind: 'put', key, value: Buffer.from(JSON.stringify(head)) } as const]
    return (await this.#kv.transaction({ compares: [{ kind: 'revision', key, revision }], success, failure: [] }, KV_OPTIONS)).succeeded
  }
}

const POSITION_DIGITS = 14

const headKey = ({ name }: Stream): Buffer => Buffer.from(`audit/${name}/head`)
const feedKey = (stream: Stream, position: number): Buffer => keyOf(stream, 'f', hex(position, POSITION_DIGITS))
const positionOf = (key: Buffer): number => Number.parseInt(key.toString().slice(-POSITION_DIGITS), 16)
const queuedRow = ({ key, value }: KvItem): Row => ({
  key,
  reference: key.toString().slice(-ID_LENGTH - 1),
  bytes: Number(value.toString()),
})
