// SPDX-License-Identifier: Apache-2.0
// Keys and values of a data group's index, which `machine/apply/data-index.ts` derives from the replicated state.
//
//   timer  := due-ms-u64 uid-u64               -> session      owned  := node-u32 boot-epoch-u64 uid-u64 -> session
//   uid    := uid-u64                          -> nothing      member := as the key of its subscription  -> nothing
//   notice := node-u32 index-u64 ordinal-u32   -> session      (one table per kind; node 0 means every node)
//   counts := filter of a shared subscription  -> member counts
//   tenant-summary := index-u64 tenant-u32     -> summary      (in the order of their last changes, so one scan finds all that changed)
//
// All tenants share `uid` and `member`. Each of the other tables belongs to `default`, and has a twin for the other tenants, whose
// suffixes begin with tenant-u32.

import { ByteWriter } from '#base/binary/byte-writer'
import { readUint64, uint64Bytes } from '#base/binary/bytes'
import type { NoticeKind, SessionRef } from '#contract/client/duty-client'
import type { SharedMemberCounts } from '#contract/client/meta-client'
import type { BrokerIdentity } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { FieldReader } from './field-reader.ts'
import { FieldWriter } from './field-writer.ts'
import { GROUP_PREFIX_BYTES, type GroupKeys, type KeyRange, TABLE as REPLICATED, rangeOf } from './key.ts'

/** Raising the version makes every replica rebuild its index. */
const VERSION = 2
/** Numbers from 0x80 are outside the replicated state. The summary sorts first, so it is the first key that a rebuild deletes. */
const TABLE = {
  summary: 0x80,
  timer: 0x81,
  owned: 0x82,
  uid: 0x83,
  member: 0x84,
  takeover: 0x85,
  share: 0x86,
  end: 0x87,
  counts: 0x88,
  header: 0x89,
  tenantSummary: 0x8a,
  sizedAt: 0x8b,
} as const
/** Added to the number of a table to get that of its twin. */
const TWIN = 0x10
const PREFIX_BYTES = GROUP_PREFIX_BYTES + 1
const KEY_BYTES_MAX = PREFIX_BYTES + 24

export const NOTICE_KINDS: readonly NoticeKind[] = ['takeover', 'share', 'end']

export class IndexKeys {
  /** The summary of `default`. */
  readonly summary: Buffer
  readonly header: Buffer
  /** The header's `tenantsChangedAt` when `rowBytes` was last maintained, which release 0.2.0 does not do. */
  readonly sizedAt: Buffer
  /** The keys of the index, and the group's other keys. */
  readonly derived: KeyRange
  readonly replicated: KeyRange
  readonly #group: Buffer
  readonly #subscriptions: Buffer

  constructor(keys: GroupKeys) {
    const { gte, lt } = keys.all()
    this.#group = gte
    this.#subscriptions = keys.table('subscription').gte
    this.summary = this.#key(TABLE.summary).take()
    this.header = this.#key(TABLE.header).take()
    this.sizedAt = this.#key(TABLE.sizedAt).take()
    this.derived = { gte: this.summary, lt }
    this.replicated = { gte, lt: this.summary }
  }

  timer(tenant: TenantId, dueMs: number, uid: number): Buffer {
    return this.#keyOf(tenant, TABLE.timer).uint64(dueMs).uint64(uid).take()
  }

  timers(tenant: TenantId): KeyRange {
    return rangeOf(this.#keyOf(tenant, TABLE.timer).take())
  }

  owned(tenant: TenantId, { node, bootEpoch }: BrokerIdentity, uid: number): Buffer {
    return this.#keyOf(tenant, TABLE.owned).uint32(node).uint64(bootEpoch).uint64(uid).take()
  }

  ownedBy(tenant: TenantId, { node, bootEpoch }: BrokerIdentity): KeyRange {
    return rangeOf(this.#keyOf(tenant, TABLE.owned).uint32(node).uint64(bootEpoch).take())
  }

  uid(uid: number): Buffer {
    return this.#key(TABLE.uid).uint64(uid).take()
  }

  /** The row that marks a subscription as shared and not parked. */
  member(subscription: Buffer): Buffer {
    return this.#key(TABLE.member).bytes(subscription.subarray(PREFIX_BYTES)).take()
  }

  members(subscriptions: KeyRange): KeyRange {
    return { gte: this.member(subscriptions.gte), lt: this.member(subscriptions.lt) }
  }

  subscriptionOf(member: Buffer): Buffer {
    return Buffer.concat([this.#subscriptions, member.subarray(PREFIX_BYTES)])
  }

  memberCounts(tenant: TenantId, filter: string): Buffer {
    return this.#keyOf(tenant, TABLE.counts).bytes(Buffer.from(filter)).take()
  }

  /** A table of `default`, and its twin. */
  twins(table: NoticeKind | 'counts'): readonly [ofDefault: KeyRange, ofOthers: KeyRange] {
    return [rangeOf(this.#key(TABLE[table]).take()), rangeOf(this.#key(TABLE[table] + TWIN).take())]
  }

  tenantSummary(tenant: TenantId, index: number): Buffer {
    return this.#key(TABLE.tenantSummary).uint64(index).uint32(tenant).take()
  }

  /** The summaries that last changed at or after a Raft index. */
  tenantSummariesFrom(index: number): KeyRange {
    return { gte: this.tenantSummary(0, index), lt: this.#key(TABLE.tenantSummary + 1).take() }
  }

  /** Only takeovers are addressed to one node. */
  notice(tenant: TenantId, kind: NoticeKind, node: number, index: number, ordinal: number): Buffer {
    const addressee = kind === 'takeover' ? node : 0
    return this.#keyOf(tenant, TABLE[kind]).uint32(addressee).uint64(index).uint32(ordinal).take()
  }

  noticesAfter(tenant: TenantId, kind: NoticeKind, node: number, index: number): KeyRange {
    return { gte: this.notice(tenant, kind, node, index + 1, 0), lt: this.notice(tenant, kind, node, Number.MAX_SAFE_INTEGER, 0) }
  }

  #keyOf(tenant: TenantId, table: number): ByteWriter {
    return tenant === DEFAULT_TENANT ? this.#key(table) : this.#key(table + TWIN).uint32(tenant)
  }

  #key(table: number): ByteWriter {
    return new ByteWriter(KEY_BYTES_MAX).bytes(this.#group).uint8(table)
  }
}

export const indexOfNotice = (key: Buffer): number => readUint64(key, key.length - 12)

export const tenantOfNotice = (key: Buffer): TenantId =>
  (key[GROUP_PREFIX_BYTES] as number) < TABLE.summary + TWIN ? DEFAULT_TENANT : key.readUInt32BE(PREFIX_BYTES)

export const isUidKey = (key: Buffer): boolean => key[GROUP_PREFIX_BYTES] === TABLE.uid
export const isTenantSummary = (key: Buffer): boolean => key[GROUP_PREFIX_BYTES] === TABLE.tenantSummary
export const tenantOfSummary = (key: Buffer): TenantId => key.readUInt32BE(PREFIX_BYTES + 8)

/** For the tables whose keys end with a due time and an id: timers and delayed messages. */
export const dueOfKey = (key: Buffer): number => readUint64(key, key.length - 16)
export const firstKeyDueAt = (table: KeyRange, dueMs: number): Buffer => Buffer.concat([table.gte, uint64Bytes(dueMs)])

const QUEUE_PREFIX_BYTES: ReadonlyMap<number, number> = new Map([
  [TABLE.timer, PREFIX_BYTES],
  [TABLE.timer + TWIN, PREFIX_BYTES + 4],
  [REPLICATED.delayedHead, PREFIX_BYTES],
  [REPLICATED.tenantDelayedHead, PREFIX_BYTES + 4],
  [REPLICATED.delayedReceipt, PREFIX_BYTES],
  [REPLICATED.retainedDue, PREFIX_BYTES],
])

/** For the tables whose first rows keep being deleted: the length of the part of a key that names its table and tenant. */
export const queuePrefixBytes = (key: Buffer): number | undefined => QUEUE_PREFIX_BYTES.get(key[GROUP_PREFIX_BYTES] as number)

export const encodeSessionRef = ({ tenant, clientId, epoch }: SessionRef): Buffer =>
  new FieldWriter(VERSION).text(tenant).text(clientId).uint64(epoch).take()

export function decodeSessionRef(bytes: Buffer): SessionRef {
  const reader = new FieldReader(bytes, VERSION, 'a row of the session index')
  const session = { tenant: reader.text(), clientId: reader.text(), epoch: reader.uint64() }
  reader.end()
  return session
}

export const NO_MEMBERS: SharedMemberCounts = Object.freeze({ total: 0, acknowledging: 0 })

export const encodeMemberCounts = ({ total, acknowledging }: SharedMemberCounts): Buffer =>
  new FieldWriter(VERSION).uint64(total).uint64(acknowledging).take()

export function decodeMemberCounts(bytes: Buffer | undefined): SharedMemberCounts {
  if (bytes === undefined) return NO_MEMBERS
  const reader = new FieldReader(bytes, VERSION, 'the member counts of a shared subscription')
  const counts = { total: reader.uint64(), acknowledging: reader.uint64() }
  reader.end()
  return counts
}

export interface TableSummary {
  count: number
  /** The Raft index by which the table last changed. */
  changedAt: number
}

export interface NoticeSummary {
  changedAt: number
  /** Notices up to this Raft index may be missing. */
  trimmedTo: number
}

/** One small record for each tenant that tells readers whether anything is worth scanning. */
export interface IndexSummary {
  /** The Raft index of the last change. For `default` it is the group's applied index, or else the index is invalid. */
  applied: number
  offline: number
  /** The disconnect time that was applied last in any tenant; 0 after a rebuild. Only `default` has it. */
  lastDisconnectMs: number
  /** Delayed messages ever stored. */
  delayedTotal: number
  /** Stored subscriptions of clients. */
  subscriptions: number
  /** Zero for `default`, whose totals are part of the replicated state. */
  retainedCount: number
  retainedBytes: number
  /** The size of delayed messages, will messages and subscriptions. Zero for `default`; stored in place of `lastDisconnectMs`. */
  rowBytes: number
  readonly timers: TableSummary
  readonly delayed: TableSummary
  readonly notices: Readonly<Record<NoticeKind, NoticeSummary>>
  readonly owners: (BrokerIdentity & { sessions: number })[]
}

export function emptySummary(applied: number): IndexSummary {
  const table = (): TableSummary => ({ count: 0, changedAt: applied })
  const none = (): NoticeSummary => ({ changedAt: applied, trimmedTo: applied })
  const notices = { takeover: none(), share: none(), end: none() }
  return {
    applied,
    offline: 0,
    lastDisconnectMs: 0,
    delayedTotal: 0,
    subscriptions: 0,
    retainedCount: 0,
    retainedBytes: 0,
    rowBytes: 0,
    timers: table(),
    delayed: table(),
    notices,
    owners: [],
  }
}

/** What `default`'s summary cannot hold, because earlier releases read it from other nodes. It is written with the summary. */
export interface IndexHeader {
  /** The index is valid only if this equals the group's applied index. */
  readonly applied: number
  /** The Raft index at which this replica last built its index. Tenants that had no rows then lost their summaries. */
  readonly builtAt: number
  /** The Raft index by which the summary of a tenant other than `default` last changed. */
  readonly tenantsChangedAt: number
  /** The number of subscriptions in the `default` tenant. */
  readonly subscriptions: number
}

export const encodeHeader = ({ applied, builtAt, tenantsChangedAt, subscriptions }: IndexHeader): Buffer =>
  new FieldWriter(VERSION, 33).uint64(applied).uint64(builtAt).uint64(tenantsChangedAt).uint64(subscriptions).take()

export function decodeHeader(bytes: Buffer | undefined): IndexHeader {
  if (bytes?.[0] !== VERSION) return { applied: 0, builtAt: 0, tenantsChangedAt: 0, subscriptions: 0 }
  const reader = new FieldReader(bytes, VERSION, 'the header of the session index')
  const header = { applied: reader.uint64(), builtAt: reader.uint64(), tenantsChangedAt: reader.uint64(), subscriptions: reader.uint64() }
  reader.end()
  return header
}

export const encodeSummary = (summary: IndexSummary): Buffer => writeSummary(summary).take()

export const encodeTenantSummary = (summary: IndexSummary): Buffer =>
  writeSummary({ ...summary, lastDisconnectMs: summary.rowBytes })
    .uint64(summary.subscriptions)
    .uint64(summary.retainedCount)
    .uint64(summary.retainedBytes)
    .take()

function writeSummary({ applied, offline, lastDisconnectMs, delayedTotal, timers, delayed, notices, owners }: IndexSummary): FieldWriter {
  const writer = new FieldWriter(VERSION, 256).uint64(applied).uint64(offline).uint64(lastDisconnectMs).uint64(delayedTotal)
  for (const { count, changedAt } of [timers, delayed]) writer.uint64(count).uint64(changedAt)
  for (const kind of NOTICE_KINDS) writer.uint64(notices[kind].changedAt).uint64(notices[kind].trimmedTo)
  writer.uint32(owners.length)
  for (const { node, bootEpoch, sessions } of owners) writer.uint32(node).uint64(bootEpoch).uint32(sessions)
  return writer
}

/** A missing summary, or one of another version, is that of a group without entries. */
export const decodeSummary = (bytes: Buffer | undefined, { subscriptions }: IndexHeader): IndexSummary =>
  bytes?.[0] === VERSION ? readSummary(bytes, () => ({ subscriptions, retainedCount: 0, retainedBytes: 0 })) : emptySummary(0)

export function decodeTenantSummary(bytes: Buffer): IndexSummary {
  const summary = readSummary(bytes, (reader) => ({
    subscriptions: reader.uint64(),
    retainedCount: reader.uint64(),
    retainedBytes: reader.uint64(),
  }))
  return { ...summary, rowBytes: summary.lastDisconnectMs, lastDisconnectMs: 0 }
}

type Totals = Pick<IndexSummary, 'subscriptions' | 'retainedCount' | 'retainedBytes'>

function readSummary(bytes: Buffer, readTotals: (reader: FieldReader) => Totals): IndexSummary {
  const reader = new FieldReader(bytes, VERSION, 'the summary of the session index')
  const table = (): TableSummary => ({ count: reader.uint64(), changedAt: reader.uint64() })
  const notices = (): NoticeSummary => ({ changedAt: reader.uint64(), trimmedTo: reader.uint64() })
  const owner = () => ({ node: reader.uint32(), bootEpoch: reader.uint64(), sessions: reader.uint32() })
  const summary = {
    applied: reader.uint64(),
    offline: reader.uint64(),
    lastDisconnectMs: reader.uint64(),
    delayedTotal: reader.uint64(),
    timers: table(),
    delayed: table(),
    notices: { takeover: notices(), share: notices(), end: notices() },
    owners: Array.from({ length: reader.uint32() }, owner),
    rowBytes: 0,
    ...readTotals(reader),
  }
  reader.end()
  return summary
}
