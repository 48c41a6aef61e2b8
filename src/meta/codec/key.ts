// SPDX-License-Identifier: Apache-2.0
// Key layout of a meta group in the key-value store.
//
//   key      := 'm' group-u32 table-u8 suffix
//   session  := tenant NUL client-id                       subscription := tenant NUL client-id NUL filter
//   retained := tenant NUL level (NUL level)*              due          := due-ms-u64 retained
//   cursor   := uid-u64 log-u32                            holder       := uid-u64
//   delayed  := due-ms-u64 id-u64                          receipt      := uid-u64 packet-id-u16 (0: epoch)
//   exclusive := tenant NUL filter
//   pair     := key of the client                          events       := revision-u64
//   client-session := id-u64                               activity     := last-use-ms-u64 id-u64
//   client-reply := id-u64 slot-u8                         log          := storage-u8 topic
//
// `tenant-codec.ts` describes the names and pairs of tenants. Their delayed messages have separate tables, whose suffixes begin with
// tenant-u32.
//
// Tenants, client ids, topics and filters never contain NUL [MQTT-1.5.4-2]. Components therefore need no escaping, keys sort by
// component, and all topics under a literal prefix form one range.

import { keyAfter, prefixEnd, readUint64, writeUint64 } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvRange } from '#base/port/kv'
import { hasWildcard, literalPrefix } from '#base/topic-filter'
import type { DelayedKey, DelayedReceipt } from '#contract/client/delayed-client'
import type { StorageType } from '#contract/client/engine-client'
import type { KvSpan } from '#contract/client/kv-client'
import { type SessionKey, SHARE_TENANT } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { storageNumber, storageOf } from './log-codec.ts'
import { GROUP_CATALOGUE_TABLE, prefixOfTable } from './table-codec.ts'
import { localKeyOf, localNameOf, NAME_MARK, namePrefixOf, tenantOfName } from './tenant-codec.ts'

const LAYER = 0x6d
/** All keys of the metadata. */
export const META_RANGE: KvRange = { gte: Buffer.from([LAYER]), lt: Buffer.from([LAYER + 1]) }
/** Length of the prefix shared by all keys of a group: 'm' and the group id. */
export const GROUP_PREFIX_BYTES = 5
const PREFIX_BYTES = 6

/** Numbers are part of the format: append only. Those from 0x80 belong to `index-codec.ts`. */
export const TABLE = {
  applied: 1,
  barrier: 2,
  sessionCounter: 3,
  session: 4,
  subscription: 5,
  retainedHead: 6,
  retainedBody: 7,
  retainedDue: 8,
  retainedCount: 9,
  retainedBytes: 13,
  cursorHolder: 10,
  cursor: 11,
  node: 12,
  delayedCounter: 20,
  delayedHead: 21,
  delayedBody: 22,
  delayedReceipt: 23,
  exclusive: 24,
  tenantDelayedCounter: 25,
  tenantDelayedHead: 26,
  tenantDelayedBody: 27,
  kvHead: 30,
  kvPair: 31,
  kvEvents: 32,
  clientSessions: 33,
  clientSession: 34,
  clientActivity: 35,
  clientReply: 36,
  clusterVersion: 37,
  member: 38,
  split: 39,
  nextLog: 40,
  catalogueLog: 41,
} as const

const DELAYED_TABLES = {
  counter: [TABLE.delayedCounter, TABLE.tenantDelayedCounter],
  head: [TABLE.delayedHead, TABLE.tenantDelayedHead],
  body: [TABLE.delayedBody, TABLE.tenantDelayedBody],
} as const

/** The tables whose suffixes begin with the name of a tenant. */
export type NamedTable = 'session' | 'subscription' | 'retainedHead' | 'exclusive'

export interface KeyRange {
  readonly gte: Buffer
  readonly lt: Buffer
}

/** The keys of one group. */
export class GroupKeys {
  readonly group: number
  readonly applied: Buffer
  /** Written with sync to make all earlier writes durable; its value is never read. */
  readonly barrier: Buffer
  readonly sessionCounter: Buffer
  readonly retainedCount: Buffer
  readonly retainedBytes: Buffer
  readonly kvHead: Buffer
  /** The client session counters. */
  readonly clientSessions: Buffer
  readonly clusterVersion: Buffer
  /** Holds an id greater than that of every independent log ever created. */
  readonly nextLog: Buffer
  readonly split: Buffer

  constructor(group: number) {
    this.group = group
    this.applied = this.#key(TABLE.applied, 0)
    this.barrier = this.#key(TABLE.barrier, 0)
    this.sessionCounter = this.#key(TABLE.sessionCounter, 0)
    this.retainedCount = this.#key(TABLE.retainedCount, 0)
    this.retainedBytes = this.#key(TABLE.retainedBytes, 0)
    this.kvHead = this.#key(TABLE.kvHead, 0)
    this.clientSessions = this.#key(TABLE.clientSessions, 0)
    this.clusterVersion = this.#key(TABLE.clusterVersion, 0)
    this.nextLog = this.#key(TABLE.nextLog, 0)
    this.split = this.#key(TABLE.split, 0)
  }

  /** All keys of the group. `applied` sorts first. */
  all(): KeyRange {
    return rangeOf(this.#key(0, 0).subarray(0, GROUP_PREFIX_BYTES))
  }

  /** The key of a row that is given as its table and suffix. */
  ofRow(row: Buffer): Buffer {
    return Buffer.concat([this.applied.subarray(0, GROUP_PREFIX_BYTES), row])
  }

  /** The rows of all tenants. */
  table(name: keyof typeof TABLE): KeyRange {
    return rangeOf(this.#key(TABLE[name], 0))
  }

  rowsOf(name: NamedTable, tenant: TenantId): KeyRange {
    const gte = this.#textKey(TABLE[name], namePrefixOf(tenant))
    return tenant === DEFAULT_TENANT ? { gte, lt: this.#textKey(TABLE[name], NAME_MARK) } : rangeOf(gte)
  }

  session(key: SessionKey): Buffer {
    return this.#textKey(TABLE.session, sessionText(key))
  }

  sessions(): KeyRange {
    return rangeOf(this.#key(TABLE.session, 0))
  }

  /** The key prefix of a session's subscriptions. */
  subscriptions(key: SessionKey): Buffer {
    return this.#textKey(TABLE.subscription, `${sessionText(key)}\0`)
  }

  /** The subscriptions of a tenant's sessions that sort after `key`. */
  subscriptionsAfter(key: SessionKey | undefined, tenant: TenantId): KeyRange {
    const { gte, lt } = this.rowsOf('subscription', tenant)
    return key === undefined ? { gte, lt } : { gte: rangeOf(this.subscriptions(key)).lt, lt }
  }

  retainedHead(tenant: string, topic: string): Buffer {
    return this.#textKey(TABLE.retainedHead, retainedText(tenant, topic))
  }

  retainedBody(tenant: string, topic: string): Buffer {
    return this.#textKey(TABLE.retainedBody, retainedText(tenant, topic))
  }

  /** The heads at or below the filter's literal prefix. */
  retainedHeads(tenant: string, filter: string): KeyRange {
    return this.#retained(TABLE.retainedHead, tenant, filter)
  }

  /** The bodies at or below the filter's literal prefix. */
  retainedBodies(tenant: string, filter: string): KeyRange {
    return this.#retained(TABLE.retainedBody, tenant, filter)
  }

  retainedDue(dueMs: number, tenant: string, topic: string): Buffer {
    const text = Buffer.from(retainedText(tenant, topic))
    const key = this.#key(TABLE.retainedDue, 8 + text.length)
    writeUint64(key, dueMs, PREFIX_BYTES)
    text.copy(key, PREFIX_BYTES + 8)
    return key
  }

  /** The expiry index entries due at or before `nowMs`. */
  retainedDues(nowMs: number): KeyRange {
    const lt = this.#key(TABLE.retainedDue, 8)
    writeUint64(lt, nowMs + 1, PREFIX_BYTES)
    return { gte: this.#key(TABLE.retainedDue, 0), lt }
  }

  cursorHolder(uid: number): Buffer {
    return this.#uidKey(TABLE.cursorHolder, uid)
  }

  cursorHolders(): KeyRange {
    return rangeOf(this.#key(TABLE.cursorHolder, 0))
  }

  /** The key prefix of a session's cursors. */
  cursors(uid: number): Buffer {
    return this.#uidKey(TABLE.cursor, uid)
  }

  cursor(uid: number, log: number): Buffer {
    const key = this.#key(TABLE.cursor, 12)
    writeUint64(key, uid, PREFIX_BYTES)
    key.writeUInt32BE(log, PREFIX_BYTES + 8)
    return key
  }

  delayedCounter(tenant: TenantId): Buffer {
    return this.#delayedTable('counter', tenant, 0)
  }

  delayedHead(tenant: TenantId, key: DelayedKey): Buffer {
    return this.#delayedKey('head', tenant, key)
  }

  delayedHeads(tenant: TenantId): KeyRange {
    return rangeOf(this.#delayedTable('head', tenant, 0))
  }

  delayedBody(tenant: TenantId, key: DelayedKey): Buffer {
    return this.#delayedKey('body', tenant, key)
  }

  delayedReceipt({ publisher, packetId }: DelayedReceipt): Buffer {
    return Buffer.concat([this.delayedReceiptsOf(publisher), packetIdBytes(packetId)])
  }

  /** Holds the latest session epoch in which the publisher stored a QoS 2 delayed message. */
  delayedEpoch(publisher: number): Buffer {
    return this.delayedReceipt({ publisher, packetId: EPOCH_ITEM })
  }

  /** The key prefix of a session's receipts. */
  delayedReceiptsOf(uid: number): Buffer {
    return this.#uidKey(TABLE.delayedReceipt, uid)
  }

  delayedReceipts(): KeyRange {
    return rangeOf(this.#key(TABLE.delayedReceipt, 0))
  }

  exclusive(tenant: string, filter: string): Buffer {
    return this.#textKey(TABLE.exclusive, `${tenant}\0${filter}`)
  }

  exclusives(): KeyRange {
    return rangeOf(this.#key(TABLE.exclusive, 0))
  }

  kvPair(key: Buffer): Buffer {
    return this.#bytesKey(TABLE.kvPair, key)
  }

  kvPairs({ gte, lt }: KvSpan): KeyRange {
    return { gte: this.kvPair(gte), lt: lt === undefined ? rangeOf(this.#key(TABLE.kvPair, 0)).lt : this.kvPair(lt) }
  }

  kvEvents(revision: number): Buffer {
    return this.#uidKey(TABLE.kvEvents, revision)
  }

  clientSession(id: number): Buffer {
    return this.#uidKey(TABLE.clientSession, id)
  }

  clientActivity(lastUseMs: number, id: number): Buffer {
    const key = this.#key(TABLE.clientActivity, 16)
    writeUint64(key, lastUseMs, PREFIX_BYTES)
    writeUint64(key, id, PREFIX_BYTES + 8)
    return key
  }

  /** The index of client sessions, least recently used first. */
  clientActivities(): KeyRange {
    return rangeOf(this.#key(TABLE.clientActivity, 0))
  }

  clientReply(id: number, slot: number): Buffer {
    const key = this.#key(TABLE.clientReply, 9)
    writeUint64(key, id, PREFIX_BYTES)
    key.writeUInt8(slot, PREFIX_BYTES + 8)
    return key
  }

  catalogueLog(storage: StorageType, topic: string): Buffer {
    const key = this.#key(TABLE.catalogueLog, 1 + Buffer.byteLength(topic))
    key[PREFIX_BYTES] = storageNumber(storage)
    key.write(topic, PREFIX_BYTES + 1)
    return key
  }

  catalogueLogs(): KeyRange {
    return rangeOf(this.#key(TABLE.catalogueLog, 0))
  }

  nodes(): KeyRange {
    return rangeOf(this.#key(TABLE.node, 0))
  }

  node(node: number): Buffer {
    return this.#nodeKey(TABLE.node, node)
  }

  members(): KeyRange {
    return rangeOf(this.#key(TABLE.member, 0))
  }

  member(node: number): Buffer {
    return this.#nodeKey(TABLE.member, node)
  }

  #retained(table: number, tenant: string, filter: string): KeyRange {
    if (!hasWildcard(filter)) {
      const only = this.#textKey(table, retainedText(tenant, filter))
      return { gte: only, lt: keyAfter(only) }
    }
    const prefix = literalPrefix(filter)
    if (prefix === '') return rangeOf(this.#textKey(table, `${tenant}\0`))
    const gte = this.#textKey(table, retainedText(tenant, prefix.slice(0, -1)))
    return { gte, lt: Buffer.concat([gte, Buffer.of(1)]) }
  }

  #nodeKey(table: number, node: number): Buffer {
    const key = this.#key(table, 4)
    key.writeUInt32BE(node, PREFIX_BYTES)
    return key
  }

  #textKey(table: number, text: string): Buffer {
    const key = this.#key(table, Buffer.byteLength(text))
    key.write(text, PREFIX_BYTES)
    return key
  }

  #bytesKey(table: number, bytes: Buffer): Buffer {
    const key = this.#key(table, bytes.length)
    bytes.copy(key, PREFIX_BYTES)
    return key
  }

  #uidKey(table: number, uid: number): Buffer {
    const key = this.#key(table, 8)
    writeUint64(key, uid, PREFIX_BYTES)
    return key
  }

  #delayedKey(table: 'head' | 'body', tenant: TenantId, { dueMs, id }: DelayedKey): Buffer {
    const key = this.#delayedTable(table, tenant, 16)
    writeUint64(key, dueMs, key.length - 16)
    writeUint64(key, id, key.length - 8)
    return key
  }

  #delayedTable(table: keyof typeof DELAYED_TABLES, tenant: TenantId, suffixBytes: number): Buffer {
    const [ofDefault, ofOthers] = DELAYED_TABLES[table]
    if (tenant === DEFAULT_TENANT) return this.#key(ofDefault, suffixBytes)
    const key = this.#key(ofOthers, 4 + suffixBytes)
    key.writeUInt32BE(tenant, PREFIX_BYTES)
    return key
  }

  #key(table: number, suffixBytes: number): Buffer {
    const key = Buffer.allocUnsafe(PREFIX_BYTES + suffixBytes)
    key[0] = LAYER
    key.writeUInt32BE(this.group, 1)
    key[PREFIX_BYTES - 1] = table
    return key
  }
}

/** Compares two keys of the same table, ignoring their groups. */
export const compareSuffix = (a: Buffer, b: Buffer): number => a.compare(b, PREFIX_BYTES, b.length, PREFIX_BYTES, a.length)

/** All keys that begin with `prefix`. */
export const rangeOf = (prefix: Buffer): KeyRange => ({ gte: prefix, lt: prefixEnd(prefix) })

export function sessionKeyOf(key: Buffer): SessionKey {
  const end = key.indexOf(0, PREFIX_BYTES)
  return { tenant: key.toString('utf8', PREFIX_BYTES, end), clientId: key.toString('utf8', end + 1) }
}

const filterStartOf = (subscription: Buffer): number => subscription.indexOf(0, subscription.indexOf(0, PREFIX_BYTES) + 1) + 1

/** The session of a subscription's key. */
export const subscriberOf = (key: Buffer): SessionKey => sessionKeyOf(key.subarray(0, filterStartOf(key) - 1))

const SHARE_PREFIX = '$share/'

/** Whether the filter that begins at `start` names a shared subscription. */
export const isSharedFilter = (bytes: Buffer, start = 0): boolean =>
  bytes.toString('latin1', start, start + SHARE_PREFIX.length) === SHARE_PREFIX

export const isSharedSubscription = (key: Buffer): boolean => isSharedFilter(key, filterStartOf(key))

type IndexedTable = 'session' | 'subscription' | 'retainedHead' | 'delayedHead' | 'delayedCounter'

const INDEXED: ReadonlyMap<number, IndexedTable> = new Map([
  [TABLE.session, 'session'],
  [TABLE.subscription, 'subscription'],
  [TABLE.retainedHead, 'retainedHead'],
  [TABLE.delayedHead, 'delayedHead'],
  [TABLE.tenantDelayedHead, 'delayedHead'],
  [TABLE.delayedCounter, 'delayedCounter'],
  [TABLE.tenantDelayedCounter, 'delayedCounter'],
])

export const tableOf = (key: Buffer): number => key[PREFIX_BYTES - 1] as number

/** The table of a key, if the index of a data group depends on it. */
export const indexedTableOf = (key: Buffer): IndexedTable | undefined => INDEXED.get(tableOf(key))

/** The tenant of a row of a `NamedTable`. */
export const tenantOfRow = (key: Buffer): TenantId =>
  key[PREFIX_BYTES] === NAME_MARK.charCodeAt(0) ? tenantOfName(nameOfRow(key)) : DEFAULT_TENANT

const nameOfRow = (key: Buffer): string => key.toString('utf8', PREFIX_BYTES, key.indexOf(0, PREFIX_BYTES))

/** The tenant of a delayed message's head or counter. */
export const tenantOfDelayed = (key: Buffer): TenantId =>
  (key[PREFIX_BYTES - 1] as number) < TABLE.tenantDelayedCounter ? DEFAULT_TENANT : key.readUInt32BE(PREFIX_BYTES)

/** The topic of a retained head or body. */
export const topicOfKey = (key: Buffer, tenantBytes: number): string =>
  key.toString('utf8', PREFIX_BYTES + tenantBytes + 1).replaceAll('\0', '/')

export interface ExpiryEntry {
  readonly dueMs: number
  readonly tenant: string
  readonly topic: string
}

export function expiryEntryOf(key: Buffer): ExpiryEntry {
  const from = PREFIX_BYTES + 8
  const end = key.indexOf(0, from)
  return {
    dueMs: Number(key.readBigUInt64BE(PREFIX_BYTES)),
    tenant: key.toString('utf8', from, end),
    topic: key.toString('utf8', end + 1).replaceAll('\0', '/'),
  }
}

export const groupOfKey = (key: Buffer): number => key.readUInt32BE(1)

export const uidOfHolder = (key: Buffer): number => Number(key.readBigUInt64BE(PREFIX_BYTES))

/** The last part of a cursor's key. */
export function logBytes(log: number): Buffer {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(log)
  return bytes
}

/** The packet id under which a session's epoch is stored among its receipts. Real packet ids start at 1. */
export const EPOCH_ITEM = 0

/** The last part of a receipt's key. */
export function packetIdBytes(packetId: number): Buffer {
  const bytes = Buffer.allocUnsafe(2)
  bytes.writeUInt16BE(packetId)
  return bytes
}

export const delayedKeyOf = (key: Buffer): DelayedKey => ({ dueMs: readUint64(key, key.length - 16), id: readUint64(key, key.length - 8) })

export const receiptOf = (key: Buffer): DelayedReceipt => ({
  publisher: readUint64(key, PREFIX_BYTES),
  packetId: key.readUInt16BE(PREFIX_BYTES + 8),
})

/** Returns the user key as a view into the stored key. */
export const keyOfPair = (key: Buffer): Buffer => key.subarray(PREFIX_BYTES)

export const isPairKey = (key: Buffer): boolean => key[0] === LAYER && key[PREFIX_BYTES - 1] === TABLE.kvPair

export const isEventsKey = (key: Buffer): boolean => key[0] === LAYER && key[PREFIX_BYTES - 1] === TABLE.kvEvents

export const revisionOfEvents = (key: Buffer): number => readUint64(key, PREFIX_BYTES)

export const activityOf = (key: Buffer): { readonly lastUseMs: number; readonly id: number } => ({
  lastUseMs: readUint64(key, PREFIX_BYTES),
  id: readUint64(key, PREFIX_BYTES + 8),
})

/** Accepts keys of the `node` and `member` tables. */
export const nodeOfKey = (key: Buffer): number => key.readUInt32BE(PREFIX_BYTES)

export const catalogueLogOf = (key: Buffer): { readonly storage: StorageType; readonly topic: string } => ({
  storage: storageOf(key.readUInt8(PREFIX_BYTES)),
  topic: key.toString('utf8', PREFIX_BYTES + 1),
})

export const filterOfExclusive = (key: Buffer): string => key.toString('utf8', key.indexOf(0, PREFIX_BYTES) + 1)

/** The bytes that are hashed to select the group for a name. */
export const placementBytes = (tenant: string, name: string): Buffer => Buffer.from(`${tenant}\0${name}`)

/** Throws `invalid` if the name would break the key format. */
export function checkName(name: string, what: string): void {
  if (name.includes('\0')) throw new PlatformError(ERROR_CODES.invalid, `the ${what} contains U+0000, which is not allowed`)
}

const sessionText = (key: SessionKey): string => `${key.tenant}\0${key.clientId}`

const retainedText = (tenant: string, topic: string): string => `${tenant}\0${topic.replaceAll('/', '\0')}`

/**
 * Keys that hold the prefixes of record ids and archive object names. A cluster restored from a backup reuses log positions for
 * different records, so it needs new prefixes. The request for a split that waited for the backup is dropped too.
 */
const CLUSTER_SPECIFIC_KEYS = [
  'connector-ids',
  'connector-identity',
  'archive-owner',
  'table/backups/state',
  'table/group-splits/pending',
].map((name) => Buffer.from(name))
/** The nodes' votes on settings. Without them a restored node counts as new, so that a key it omits keeps its agreed value. */
const NODE_SETTINGS = Buffer.from('table/node-settings/')
/** The epochs and pins of intake objects, which belong to the old prefix. */
const INTAKE = Buffer.from('intake/')
/** The first replica sets of the groups that splits have created. */
const GROUP_FOUNDERS = Buffer.from(`${prefixOfTable(GROUP_CATALOGUE_TABLE)}founders/`)
/** A restored session might be one that was revoked after the backup. */
const SSO_SESSIONS = Buffer.from(prefixOfTable('sso-sessions'))

/** The rows that an idle cluster keeps rewriting: its time, the heartbeats of its archives, its newest backup, and the epoch of intake objects. */
const HEARTBEATS = [prefixOfTable('clock-checkpoint'), 'archive-writer/', prefixOfTable('backups'), 'intake/epoch']
const BOOKKEEPING: readonly number[] = [TABLE.applied, TABLE.kvHead, TABLE.kvEvents]

/** Whether a write to this key of the root group is only a heartbeat, or accompanies every write. */
export function isRoutineKey(key: Buffer): boolean {
  if (!isPairKey(key)) return BOOKKEEPING.includes(key[PREFIX_BYTES - 1] as number)
  const name = keyOfPair(key).toString('latin1')
  return HEARTBEATS.some((prefix) => name.startsWith(prefix))
}

/** Whether a restore must omit the key: the old cluster's node addresses, generated identifiers and logins. */
export function isClusterSpecificKey(key: Buffer): boolean {
  if (key[0] !== LAYER) return false
  const table = key[PREFIX_BYTES - 1]
  if (table !== TABLE.kvPair) return table === TABLE.member
  const name = localKeyOf(keyOfPair(key))
  const hasPrefix = (prefix: Buffer): boolean => name.subarray(0, prefix.length).equals(prefix)
  return CLUSTER_SPECIFIC_KEYS.some((other) => name.equals(other)) || [NODE_SETTINGS, INTAKE, GROUP_FOUNDERS, SSO_SESSIONS].some(hasPrefix)
}

const WITH_POSITIONS = ['cursor', 'subscription', 'retainedHead', 'retainedBody', 'kvPair'] as const

/** The table of a key of the metadata, if its values can refer to positions in logs. */
export const positionTableOf = (key: Buffer): (typeof WITH_POSITIONS)[number] | undefined =>
  WITH_POSITIONS.find((name) => TABLE[name] === key[PREFIX_BYTES - 1])

const COUNTED: ReadonlyMap<number, string> = new Map([
  [TABLE.session, 'sessions'],
  [TABLE.subscription, 'subscriptions'],
  [TABLE.retainedHead, 'retainedMessages'],
  [TABLE.delayedHead, 'delayedMessages'],
  [TABLE.tenantDelayedHead, 'delayedMessages'],
])
/** Categories of key-value entries, by key prefix. */
const COUNTED_PAIRS: readonly (readonly [string, string])[] = [
  ['table/mqtt-users/', 'users'],
  ['table/mqtt-rules/', 'rules'],
  ['topic-settings/', 'topicSettings'],
  ['table/operators/', 'operators'],
]

/** The categories of objects that are counted for operators. */
export const COUNTED_NAMES: readonly string[] = [...COUNTED.values(), ...COUNTED_PAIRS.map(([, name]) => name)]

/** The category that a key counts towards, if any. */
export function countedAs(key: Buffer): string | undefined {
  if (key[0] !== LAYER) return undefined
  const table = key[PREFIX_BYTES - 1] as number
  if (table === TABLE.kvPair) {
    const name = localKeyOf(keyOfPair(key)).toString()
    return COUNTED_PAIRS.find(([prefix]) => name.startsWith(prefix))?.[1]
  }
  // Shared subscriptions are stored as sessions, but are not counted.
  const isShare = (table === TABLE.session || table === TABLE.subscription) && localNameOf(nameOfRow(key)) === SHARE_TENANT
  return isShare ? undefined : COUNTED.get(table)
}
