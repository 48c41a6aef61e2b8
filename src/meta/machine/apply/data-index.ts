// SPDX-License-Identifier: Apache-2.0
// The index of a data group: sessions by due time, owner and uid, shared subscriptions, counts, and recent notices for brokers.
// Each tenant has its own rows and summary, so that no reader steps over another tenant's.
//
// Each replica derives its own index from the writes that it applies, and stores it in the same atomic batch. The index is neither
// hashed nor part of a snapshot, so replicas of releases without it stay comparable. If its summary does not carry the group's applied
// index, it is rebuilt from a scan (D-1020).

import { must } from '#base/assert'
import { scanPages } from '#base/collection/kv-pages'
import { Ring } from '#base/collection/ring'
import type { Kv, KvOperation } from '#base/port/kv'
import type { NoticeKind } from '#contract/client/duty-client'
import type { SharedMemberCounts } from '#contract/client/meta-client'
import { type BrokerIdentity, type Session, SHARE_TENANT, type Subscription, sizeOfWill } from '#contract/record/session'
import { nextDueMs } from '#contract/record/session-deadlines'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { decodeCount } from '../../codec/count-codec.ts'
import { decodeDelayedHead } from '../../codec/delayed-codec.ts'
import {
  decodeMemberCounts,
  encodeMemberCounts,
  encodeSessionRef,
  IndexKeys,
  type IndexSummary,
  indexOfNotice,
  NO_MEMBERS,
  NOTICE_KINDS,
  type TableSummary,
  tenantOfNotice,
} from '../../codec/index-codec.ts'
import { type GroupKeys, indexedTableOf, isSharedSubscription, sessionKeyOf, tenantOfDelayed, tenantOfRow } from '../../codec/key.ts'
import { decodeHead } from '../../codec/retained-codec.ts'
import { decodeSession, decodeSubscription, isParked, sessionOf } from '../../codec/session-codec.ts'
import { localNameOf, tenantOfName } from '../../codec/tenant-codec.ts'
import { IndexSummaries } from './index-summaries.ts'

/**
 * Notices kept of each kind, for `default` and again for all other tenants together. A broker that falls further behind checks its
 * sessions one by one.
 */
export const NOTICES_MAX = 4_096
const PRESENT = Buffer.of(1)

/** The keys of stored notices as latin1 text, oldest first: those of `default`, and those of the other tenants. */
type NoticeRings = readonly [Ring<string>, Ring<string>]
const noticeRings = (): NoticeRings => [new Ring(), new Ring()]

export class DataIndex {
  readonly #kv: Kv
  readonly #source: GroupKeys
  readonly #keys: IndexKeys
  readonly #notices: Readonly<Record<NoticeKind, NoticeRings>> = { takeover: noticeRings(), share: noticeRings(), end: noticeRings() }
  /** By the key of their row as latin1 text. */
  readonly #memberCounts = new Map<string, SharedMemberCounts>()
  readonly #summaries: IndexSummaries
  #noticesInEntry = 0
  readonly #writes: KvOperation[] = []

  constructor(kv: Kv, keys: GroupKeys) {
    this.#kv = kv
    this.#source = keys
    this.#keys = new IndexKeys(keys)
    this.#summaries = new IndexSummaries(this.#keys)
  }

  /** Loads or rebuilds the index of the state at `applied`. */
  async open(applied: number): Promise<void> {
    this.#memberCounts.clear()
    if (!(await this.#summaries.load(this.#kv, applied))) await this.#rebuild()
    for (const table of this.#keys.twins('counts'))
      for await (const page of scanPages(this.#kv, table))
        for (const { key, value } of page) this.#memberCounts.set(key.toString('latin1'), decodeMemberCounts(value))
    for (const kind of NOTICE_KINDS) for (const twin of [0, 1] as const) await this.#loadNotices(kind, twin)
  }

  async #loadNotices(kind: NoticeKind, twin: 0 | 1): Promise<void> {
    const keys: Buffer[] = []
    for await (const page of scanPages(this.#kv, this.#keys.twins(kind)[twin])) keys.push(...page.map(({ key }) => key))
    const kept = this.#notices[kind][twin]
    kept.clear()
    for (const key of keys.sort((a, b) => indexOfNotice(a) - indexOfNotice(b))) kept.push(key.toString('latin1'))
  }

  beginEntry(index: number): void {
    this.#summaries.beginEntry(index)
    this.#noticesInEntry = 0
  }

  /** `before` is known only for keys that the command has read: sessions, subscriptions, retained heads, and delayed messages that it deletes. */
  change(key: Buffer, before: Buffer | undefined, after: Buffer | undefined, isEvicted = false): void {
    switch (indexedTableOf(key)) {
      case 'session':
        this.#changeSession(key, before, after, isEvicted)
        return
      case 'subscription':
        if (growth(before, after) !== 0) this.#summaries.edit(tenantOfRow(key)).subscriptions += growth(before, after)
        // The key and the value both hold the filter.
        this.#countBytes(tenantOfRow(key), growth(before, after) * 2 * key.length)
        if (isSharedSubscription(key)) this.#changeMember(key, before, after)
        return
      case 'retainedHead':
        this.#countRetained(tenantOfRow(key), before, after)
        return
      case 'delayedHead': {
        const tenant = tenantOfDelayed(key)
        const summary = this.#summaries.edit(tenant)
        if (tenant !== DEFAULT_TENANT) summary.rowBytes += delayedBytesOf(after) - delayedBytesOf(before)
        count(summary, summary.delayed, growth(before, after))
        return
      }
      case 'delayedCounter':
        this.#summaries.edit(tenantOfDelayed(key)).delayedTotal = decodeCount(after)
        return
      case undefined:
        return
    }
  }

  /** The writes that belong in the batch of the entries applied since the last call. */
  takeWrites(): readonly KvOperation[] {
    this.#summaries.addWritesTo(this.#writes)
    return this.#writes.splice(0)
  }

  /** The summary is deleted first and written last, so an interrupted rebuild starts over. */
  async #rebuild(): Promise<void> {
    const write = (batch: readonly KvOperation[]): Promise<void> => this.#kv.write(batch, { sync: false })
    for await (const page of scanPages(this.#kv, this.#keys.derived)) await write(page.map(({ key }) => ({ key, value: undefined })))
    const source = this.#source
    const tables = ['subscription', 'delayedHead', 'delayedCounter', 'tenantDelayedHead', 'tenantDelayedCounter'] as const
    const retained = { gte: source.rowsOf('retainedHead', DEFAULT_TENANT).lt, lt: source.table('retainedHead').lt }
    for (const range of [source.sessions(), ...tables.map((name) => source.table(name)), retained])
      for await (const page of scanPages(this.#kv, range)) {
        for (const { key, value } of page) this.change(key, undefined, value)
        if (this.#writes.length > 0) await write(this.#writes.splice(0))
      }
    await write(this.takeWrites())
  }

  #countBytes(tenant: TenantId, change: number): void {
    if (tenant !== DEFAULT_TENANT && change !== 0) this.#summaries.edit(tenant).rowBytes += change
  }

  #countRetained(tenant: TenantId, before: Buffer | undefined, after: Buffer | undefined): void {
    if (tenant === DEFAULT_TENANT) return
    const [old, head] = [before, after].map((bytes) => bytes && decodeHead(bytes))
    const summary = this.#summaries.edit(tenant)
    summary.retainedCount += Number(head?.removed === false) - Number(old?.removed === false)
    summary.retainedBytes += (head?.sizeBytes ?? 0) - (old?.sizeBytes ?? 0)
  }

  #changeMember(row: Buffer, before: Buffer | undefined, after: Buffer | undefined): void {
    this.#writes.push({ key: this.#keys.member(row), value: after === undefined || isParked(after) ? undefined : PRESENT })
    const [removed, added] = [before, after].map((bytes) => bytes && decodeSubscription(bytes))
    if (removed?.qos === added?.qos) return
    if (removed !== undefined) this.#countMember(tenantOfRow(row), removed, -1)
    if (added !== undefined) this.#countMember(tenantOfRow(row), added, 1)
  }

  #countMember(tenant: TenantId, { filter, qos }: Subscription, delta: 1 | -1): void {
    const key = this.#keys.memberCounts(tenant, filter)
    const name = key.toString('latin1')
    const { total, acknowledging } = this.#memberCounts.get(name) ?? NO_MEMBERS
    const counts = { total: total + delta, acknowledging: acknowledging + (qos > 0 ? delta : 0) }
    if (counts.total === 0) this.#memberCounts.delete(name)
    else this.#memberCounts.set(name, counts)
    this.#writes.push({ key, value: counts.total === 0 ? undefined : encodeMemberCounts(counts) })
  }

  /** The rows of the index name a session as its tenant sees it. */
  #changeSession(row: Buffer, beforeBytes: Buffer | undefined, afterBytes: Buffer | undefined, isEvicted: boolean): void {
    const { tenant: name, clientId } = sessionKeyOf(row)
    const tenant = tenantOfName(name)
    const key = { tenant: localNameOf(name), clientId }
    const stored = beforeBytes && decodeSession(beforeBytes)
    const before = stored && sessionOf(key, stored)
    const after = afterBytes && sessionOf(key, decodeSession(afterBytes))
    this.#countBytes(tenant, willBytesOf(after) - willBytesOf(before))
    if (before?.uid !== after?.uid) {
      if (before !== undefined) this.#writes.push({ key: this.#keys.uid(before.uid), value: undefined })
      if (after !== undefined) this.#writes.push({ key: this.#keys.uid(after.uid), value: PRESENT })
    }
    if (key.tenant === SHARE_TENANT) {
      if (before !== undefined && after !== undefined) this.#notify(tenant, 'share', after)
      return
    }
    if (before !== undefined && after !== undefined && hasSameRows(before, after)) return
    if (before !== undefined) this.#indexSession(tenant, before, -1)
    if (after !== undefined) this.#indexSession(tenant, after, 1)
    if (before === undefined || isEvicted) return
    if (stored?.subscribed === true && before.uid !== after?.uid) this.#notify(tenant, 'end', before)
    if (before.owner === undefined || after === undefined) return
    if (after.epoch !== before.epoch) this.#notify(tenant, 'takeover', after, before.owner.node)
    else if (after.owner === undefined) this.#summaries.edit(DEFAULT_TENANT).lastDisconnectMs = after.disconnectedAtMs
  }

  /** Adds or removes a client session's rows. */
  #indexSession(tenant: TenantId, session: Session, delta: 1 | -1): void {
    const { owner, uid } = session
    const summary = this.#summaries.edit(tenant)
    const write = (key: Buffer): unknown => this.#writes.push({ key, value: delta === 1 ? encodeSessionRef(session) : undefined })
    if (owner === undefined) summary.offline += delta
    else {
      write(this.#keys.owned(tenant, owner, uid))
      countOwned(summary, owner, delta)
    }
    const dueMs = nextDueMs(session)
    if (dueMs > Number.MAX_SAFE_INTEGER) return
    write(this.#keys.timer(tenant, dueMs, uid))
    count(summary, summary.timers, delta)
  }

  #notify(tenant: TenantId, kind: NoticeKind, session: Session, node = 0): void {
    const { applied, notices } = this.#summaries.edit(tenant)
    const kept = this.#notices[kind][tenant === DEFAULT_TENANT ? 0 : 1]
    const key = this.#keys.notice(tenant, kind, node, applied, this.#noticesInEntry++)
    this.#writes.push({ key, value: encodeSessionRef(session) })
    kept.push(key.toString('latin1'))
    notices[kind].changedAt = applied
    if (kept.size <= NOTICES_MAX) return
    const oldest = Buffer.from(must(kept.shift(), 'the ring is full'), 'latin1')
    this.#writes.push({ key: oldest, value: undefined })
    this.#summaries.edit(tenantOfNotice(oldest)).notices[kind].trimmedTo = indexOfNotice(oldest)
  }
}

const growth = (before: Buffer | undefined, after: Buffer | undefined): number => Number(after !== undefined) - Number(before !== undefined)

const delayedBytesOf = (head: Buffer | undefined): number => (head === undefined ? 0 : head.length + decodeDelayedHead(head).sizeBytes)

const willBytesOf = (session: Session | undefined): number => (session?.will === undefined ? 0 : sizeOfWill(session.will))

function count({ applied }: IndexSummary, table: TableSummary, delta: number): void {
  table.count += delta
  table.changedAt = applied
}

function countOwned({ owners }: IndexSummary, { node, bootEpoch }: BrokerIdentity, delta: number): void {
  const known = owners.find((owner) => owner.node === node && owner.bootEpoch === bootEpoch)
  if (known === undefined) owners.push({ node, bootEpoch, sessions: delta })
  else if (known.sessions + delta === 0) owners.splice(owners.indexOf(known), 1)
  else known.sessions += delta
}

/** An epoch has one uid and at most one owner. */
const hasSameRows = (a: Session, b: Session): boolean =>
  a.epoch === b.epoch && a.owner?.node === b.owner?.node && nextDueMs(a) === nextDueMs(b)
