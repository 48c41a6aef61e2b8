// SPDX-License-Identifier: Apache-2.0
// Storage format of an MQTT session, its will message and its subscriptions.

import { NO_DEADLINE_MS } from '#contract/change/held-change'
import { pendingWillsOf, willQueueOf } from '#contract/record/pending-wills'
import { internPositions } from '#contract/record/positions'
import type {
  BrokerIdentity,
  ExpirySeconds,
  Session,
  SessionKey,
  SessionUser,
  Subscription,
  Will,
  WillAuthor,
} from '#contract/record/session'
import { FieldReader } from './field-reader.ts'
import { FieldWriter } from './field-writer.ts'

/** The lowest sufficient version is written, so that replicas running earlier releases store identical bytes. */
const SESSION_VERSION = 1
/** Adds the session's user. */
const SESSION_USER_VERSION = 2
/** Adds an optional user and a previous connection's pending will message. */
const SESSION_PENDING_WILL_VERSION = 3
/** Makes the pending will message optional too, and adds the holder of a memory session. */
const SESSION_HOLDER_VERSION = 4
/** Makes the holder optional, and adds further pending will messages. Needs format 10. */
const SESSION_LATER_WILLS_VERSION = 5
/** Version 1 has no author. */
const WILL_VERSION = 2
/** Adds the claims. Written only for a claimed will message, and needs the feature `willClaims`. */
const WILL_CLAIMED_VERSION = 3
const SUBSCRIPTION_VERSION = 1
/** Adds the REPLAY flag. Written only when the flag is set. */
const SUBSCRIPTION_REPLAY_VERSION = 2
/** Adds the end of a suspension. Written only for a suspended subscription, and needs format 11. */
const SUBSCRIPTION_SUSPENDED_VERSION = 3
const NO_LOCAL = 1
const RETAIN_AS_PUBLISHED = 2
const REPLAY = 16
const EXCLUSIVE = 4
const RETAINED_PENDING = 8
/** Set only by the state machine, on shared subscriptions of offline sessions. */
const PARKED = 32

/** A session without its key. An ended session remains, with no owner and `expirySeconds` 0, while its will message is pending. */
export interface StoredSession {
  readonly uid: number
  readonly epoch: number
  readonly owner: BrokerIdentity | undefined
  readonly expirySeconds: ExpirySeconds
  readonly disconnectedAtMs: number
  /** False if the session has never had a subscription, which saves a scan. */
  readonly subscribed: boolean
  /** Encoded; opaque to the state machine. */
  readonly will: Buffer | undefined
  readonly user?: SessionUser | undefined
  readonly pendingWill?: StoredPendingWill | undefined
  readonly laterWills?: readonly StoredPendingWill[] | undefined
  readonly holder?: BrokerIdentity | undefined
}

/** A previous connection's will message that has yet to be published. */
export interface StoredPendingWill {
  readonly uid: number
  readonly epoch: number
  readonly will: Buffer
}

export function encodeSession(session: StoredSession): Buffer {
  const { user, pendingWill, laterWills, holder } = session
  const version = versionFor(session)
  const writer = new FieldWriter(version).uint64(session.uid).uint64(session.epoch)
  writeOwner(writer, session.owner)
  writer.uint32(session.expirySeconds).uint64(session.disconnectedAtMs).flag(session.subscribed).optionalBlob(session.will)
  if (version >= SESSION_PENDING_WILL_VERSION) writer.flag(user !== undefined)
  if (user !== undefined) writeUser(writer, user)
  if (version >= SESSION_HOLDER_VERSION) writer.flag(pendingWill !== undefined)
  if (pendingWill !== undefined) writePendingWill(writer, pendingWill)
  if (version >= SESSION_HOLDER_VERSION) writeOwner(writer, holder)
  if (laterWills !== undefined) laterWills.reduce(writePendingWill, writer.uint32(laterWills.length))
  return writer.take()
}

const writePendingWill = (writer: FieldWriter, { uid, epoch, will }: StoredPendingWill): FieldWriter =>
  writer.uint64(uid).uint64(epoch).blob(will)

const readPendingWill = (reader: FieldReader): StoredPendingWill => ({ uid: reader.uint64(), epoch: reader.uint64(), will: reader.blob() })

function versionFor({ user, pendingWill, laterWills, holder }: StoredSession): number {
  if (laterWills !== undefined) return SESSION_LATER_WILLS_VERSION
  if (holder !== undefined) return SESSION_HOLDER_VERSION
  if (pendingWill !== undefined) return SESSION_PENDING_WILL_VERSION
  return user !== undefined ? SESSION_USER_VERSION : SESSION_VERSION
}

export function decodeSession(bytes: Buffer): StoredSession {
  const version = versionOf(bytes)
  const reader = new FieldReader(bytes, version, 'a stored session')
  const uid = reader.uint64()
  const epoch = reader.uint64()
  const owner = readOwner(reader)
  const expirySeconds = reader.uint32()
  const disconnectedAtMs = reader.uint64()
  const subscribed = reader.flag()
  const will = reader.optionalBlob()
  const hasUser = version >= SESSION_PENDING_WILL_VERSION ? reader.flag() : version === SESSION_USER_VERSION
  const own = hasUser ? { user: readUser(reader) } : undefined
  const hasPendingWill = version >= SESSION_HOLDER_VERSION ? reader.flag() : version === SESSION_PENDING_WILL_VERSION
  const pending = hasPendingWill ? { pendingWill: readPendingWill(reader) } : undefined
  const holder = version >= SESSION_HOLDER_VERSION ? readOwner(reader) : undefined
  const later = version === SESSION_LATER_WILLS_VERSION && { laterWills: reader.list(reader.uint32(), () => readPendingWill(reader)) }
  reader.end()
  return { uid, epoch, owner, expirySeconds, disconnectedAtMs, subscribed, will, ...own, ...pending, ...later, ...(holder && { holder }) }
}

const versionOf = ([version = 0]: Buffer): number =>
  version >= SESSION_USER_VERSION && version <= SESSION_LATER_WILLS_VERSION ? version : SESSION_VERSION

export function sessionOf(key: SessionKey, stored: StoredSession): Session {
  const { uid, epoch, owner, expirySeconds, disconnectedAtMs, user, pendingWill, holder } = stored
  const will = stored.will === undefined ? undefined : decodeWill(stored.will)
  const session = { tenant: key.tenant, clientId: key.clientId, uid, epoch, owner, expirySeconds, disconnectedAtMs, will }
  if (user === undefined && pendingWill === undefined && holder === undefined) return session
  const pending = pendingWill && willQueueOf(pendingWillsOf(stored).map((due) => ({ ...due, will: decodeWill(due.will) })))
  return { ...session, ...(user && { user }), ...pending, ...(holder && { holder }) }
}

export const writeUser = (writer: FieldWriter, { userName, source }: SessionUser): FieldWriter =>
  writer.uint8(SOURCES.indexOf(source)).text(userName)

export function readUser(reader: FieldReader): SessionUser {
  const source = readSource(reader)
  return { userName: reader.text(), source }
}

export function writeOwner(writer: FieldWriter, owner: BrokerIdentity | undefined): void {
  writer.flag(owner !== undefined)
  if (owner !== undefined) writer.uint32(owner.node).uint64(owner.bootEpoch)
}

export function readOwner(reader: FieldReader): BrokerIdentity | undefined {
  return reader.flag() ? { node: reader.uint32(), bootEpoch: reader.uint64() } : undefined
}

export function encodeWill(will: Will): Buffer {
  const version = will.claims === undefined ? WILL_VERSION : WILL_CLAIMED_VERSION
  const writer = new FieldWriter(version, 64 + will.topic.length + will.headers.length + will.payload.length)
  writer
    .text(will.topic)
    .uint8(will.qos)
    .flag(will.retain)
    .uint32(will.delaySeconds)
    .flag(will.messageExpirySeconds !== undefined)
  if (will.messageExpirySeconds !== undefined) writer.uint32(will.messageExpirySeconds)
  writer
    .blob(will.headers)
    .blob(will.payload)
    .flag(will.author !== undefined)
  if (will.author !== undefined) writeAuthor(writer, will.author)
  if (will.claims !== undefined) writer.uint32(will.claims)
  return writer.take()
}

export function decodeWill(bytes: Buffer): Will {
  const version = bytes[0] === 1 || bytes[0] === WILL_CLAIMED_VERSION ? bytes[0] : WILL_VERSION
  const reader = new FieldReader(bytes, version, 'a stored will')
  const topic = reader.text()
  const qos = reader.uint8()
  const retain = reader.flag()
  const delaySeconds = reader.uint32()
  const messageExpirySeconds = reader.flag() ? reader.uint32() : undefined
  const headers = reader.blob()
  const payload = reader.blob()
  const author = version > 1 && reader.flag() ? readAuthor(reader) : undefined
  const claimed = version === WILL_CLAIMED_VERSION && { claims: reader.uint32() }
  reader.end()
  const will = { topic, qos, retain, payload, headers, delaySeconds, messageExpirySeconds, ...claimed }
  return author === undefined ? will : { ...will, author }
}

export function writeAuthor(writer: FieldWriter, { userName, source, address }: WillAuthor): FieldWriter {
  writer
    .text(address)
    .uint8(SOURCES.indexOf(source))
    .flag(userName !== undefined)
  return userName === undefined ? writer : writer.text(userName)
}

export function readAuthor(reader: FieldReader): WillAuthor {
  const address = reader.text()
  const source = readSource(reader)
  return { address, source, userName: reader.flag() ? reader.text() : undefined }
}

/** Authentication sources by stored number. Earlier releases read 'outside' as 'certificate' and treat both alike. */
const SOURCES: readonly WillAuthor['source'][] = ['users', 'certificate', 'outside']

const readSource = (reader: FieldReader): WillAuthor['source'] => SOURCES[reader.uint8()] ?? 'outside'

/** The value repeats the filter, so that readers need not parse the key. */
export function encodeSubscription(subscription: Subscription): Buffer {
  const flags =
    (subscription.noLocal ? NO_LOCAL : 0) |
    (subscription.retainAsPublished ? RETAIN_AS_PUBLISHED : 0) |
    (subscription.exclusive ? EXCLUSIVE : 0) |
    (subscription.retainedAfter === undefined ? 0 : RETAINED_PENDING) |
    (subscription.replay ? REPLAY : 0)
  const { isSuspended } = subscription
  const plainVersion = subscription.replay ? SUBSCRIPTION_REPLAY_VERSION : SUBSCRIPTION_VERSION
  const writer = new FieldWriter(isSuspended ? SUBSCRIPTION_SUSPENDED_VERSION : plainVersion)
    .text(subscription.filter)
    .uint8(subscription.qos)
    .uint8(flags)
  writer.uint32(subscription.identifier).uint16(subscription.since.length)
  for (const { log, position } of subscription.since) writer.uint32(log).uint64(position)
  if (subscription.retainedAfter !== undefined) writer.text(subscription.retainedAfter)
  if (isSuspended) writer.uint64(NO_DEADLINE_MS)
  return writer.take()
}

/** `before` is the previously decoded subscription. Equal start positions are shared with it to save memory. */
export function decodeSubscription(bytes: Buffer, before?: Subscription): Subscription {
  const version = bytes[0] === SUBSCRIPTION_REPLAY_VERSION || bytes[0] === SUBSCRIPTION_SUSPENDED_VERSION ? bytes[0] : SUBSCRIPTION_VERSION
  const reader = new FieldReader(bytes, version, 'a stored subscription')
  const filter = reader.text()
  const qos = reader.uint8()
  const flags = reader.uint8()
  const identifier = reader.uint32()
  const positions: { log: number; position: number }[] = []
  for (let left = reader.uint16(); left > 0; left--) positions.push({ log: reader.uint32(), position: reader.uint64() })
  const since = before === undefined ? positions : internPositions(before.since, positions)
  const retained = (flags & RETAINED_PENDING) === 0 ? undefined : { retainedAfter: reader.text() }
  const suspension = version === SUBSCRIPTION_SUSPENDED_VERSION ? ({ isSuspended: true } as const) : undefined
  if (suspension !== undefined) reader.uint64()
  reader.end()
  const noLocal = (flags & NO_LOCAL) !== 0
  const subscription = { filter, qos, noLocal, retainAsPublished: (flags & RETAIN_AS_PUBLISHED) !== 0, identifier, since }
  if ((flags & (RETAINED_PENDING | REPLAY | EXCLUSIVE)) === 0 && suspension === undefined) return subscription
  const replay = (flags & REPLAY) === 0 ? undefined : { replay: true }
  return { ...subscription, ...retained, ...suspension, ...replay, ...((flags & EXCLUSIVE) === 0 ? undefined : { exclusive: true }) }
}

/** The flags follow the version, the length-prefixed filter and the QoS. */
const flagsOffsetOf = (subscription: Buffer): number => 1 + 4 + subscription.readUInt32BE(1) + 1

export const isParked = (subscription: Buffer): boolean => (subscription.readUInt8(flagsOffsetOf(subscription)) & PARKED) !== 0

/** Copies an encoded subscription with its PARKED flag set or cleared. */
export function withParked(subscription: Buffer, parked: boolean): Buffer {
  const copy = Buffer.from(subscription)
  const offset = flagsOffsetOf(copy)
  copy[offset] = (copy.readUInt8(offset) & ~PARKED) | (parked ? PARKED : 0)
  return copy
}

/** The uids of the groups that splits create begin here, above those of the initial groups. */
const SPLIT_UIDS_FROM = 2 ** 48
/** Above every ordinal. Cursors are routed by uid, and a prime spreads one group's sessions over any number of offset groups. */
const SPLIT_UID_STRIDE = 257

/** Derives a uid from a session's first epoch. Each group has its own residue, so uids are unique cluster-wide. */
export const uidOfFirstEpoch = (firstEpoch: number, ordinal: number, initialGroups: number): number =>
  ordinal < initialGroups ? (firstEpoch - 1) * initialGroups + ordinal + 1 : SPLIT_UIDS_FROM + SPLIT_UID_STRIDE * firstEpoch + ordinal

/** Ordinal of the data group that assigned the uid. The session may have moved to a descendant of that group since. */
export const ordinalOfUid = (uid: number, initialGroups: number): number =>
  uid < SPLIT_UIDS_FROM ? (uid - 1) % initialGroups : (uid - SPLIT_UIDS_FROM) % SPLIT_UID_STRIDE
