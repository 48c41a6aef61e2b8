// SPDX-License-Identifier: Apache-2.0
// The meta service's interface to brokers and engines. Writes resolve once committed; reads are linearizable. Calls reject with
// notLeader, proposalDropped, outcomeUnknown or stopping. Expected outcomes are values.

import type { BrokerIdentity, Cursor, ExpirySeconds, Session, SessionKey, SessionUser, Subscription, Will } from '../record/session.ts'
import type { TenantId } from '../record/tenant.ts'
import type { CataloguedLog, LogCatalogue, LogCreation } from './cluster/log-catalogue.ts'
import type { DelayedClient } from './delayed-client.ts'
import type { DutyClient } from './duty-client.ts'
import type { ExclusiveClient } from './exclusive-client.ts'

export interface OpenSessionRequest extends SessionKey {
  readonly owner: BrokerIdentity
  /** End the session that exists, if any, and begin a new one. */
  readonly cleanStart: boolean
  readonly expirySeconds: ExpirySeconds
  readonly will: Will | undefined
  /** The caller's time, which decides whether the existing session has expired. */
  readonly nowMs: number
  /** Needs `openOwnSession`. */
  readonly memory?: MemoryOpen
  /** Lets the session keep several pending will messages. Needs `openOwnSession` and the feature `willQueues`. */
  readonly queuesWills?: boolean
  /**
   * The epoch of the session that the caller has read, or 0 for none. The open rejects with `conflict` if it finds another. Needs
   * `openOwnSession` and the feature `conditionalOpen`.
   */
  readonly seenEpoch?: number
  /**
   * The client has no session, and no other node or call can open one meanwhile. `openOwnSession` may then store the session up to a
   * second later, or never, if a crash would end it without a trace. The indexes of `DutyClient` lag accordingly.
   */
  readonly isFirst?: boolean
}

/** The part of an open that concerns memory sessions. */
export interface MemoryOpen {
  /** Makes the owner the session's holder. A session on disk that has shared subscriptions stays there. */
  readonly holds: boolean
  /** The epoch of the memory session whose state the caller has fetched or found lost; 0 for none. */
  readonly previousEpoch: number
}

/** The user on whose behalf a session is opened. */
export interface SessionClaim {
  /** Undefined for an anonymous client. */
  readonly user: SessionUser | undefined
  /** Another user whose session may be taken over. */
  readonly insteadOf: string | undefined
}

/** The session belongs to another user, and was not touched. */
export interface ForeignSession {
  readonly foreign: SessionUser
}

export interface OpenedSession {
  readonly session: Session
  /** Session Present: existing state was resumed. */
  readonly present: boolean
  /**
   * The session before the takeover, if any. When opening for a client, a will message that the takeover triggers moves to the new
   * session's `pendingWill`.
   */
  readonly previous: Session | undefined
  /** The response was lost and the result was recovered by reading the session, so `previous` is unknown. */
  readonly isRecovered?: boolean
  /** The session began in a cluster that this one was restored from. */
  readonly predatesRestore?: boolean
  /** Empty unless `present`. */
  readonly subscriptions: readonly Subscription[]
  readonly cursors: readonly Cursor[]
}

/**
 * Asks the previous owner on another node to release a session after a takeover. State that it saves before this resolves reaches the
 * new owner; later saves are fenced.
 */
export type Displace = (previous: Session, session: Session) => Promise<void>

export interface StoredSession {
  readonly session: Session
  readonly subscriptions: readonly Subscription[]
  readonly cursors: readonly Cursor[]
}

export type SessionVisitor = (page: readonly StoredSession[]) => Promise<void>

/** The stored sessions that have a shared subscription, whether connected, offline or parked. */
export interface SharedMemberCounts {
  readonly total: number
  /** Members that were granted QoS 1 or 2. */
  readonly acknowledging: number
}

/**
 * - parked: the session's cursors are final until it is reopened, and list no QoS 2 message of a shared subscription.
 * - refused: they list such a message, or the session has ended.
 * - retry: the session has an owner, or a cluster member does not support parking yet.
 */
export type ParkOutcome = 'parked' | 'refused' | 'retry'

/** 'fenced': another broker has taken the session over; nothing was changed. */
export type SessionWrite = { readonly kind: 'done' } | { readonly kind: 'fenced' }

export interface CloseSessionRequest extends SessionKey {
  readonly epoch: number
  readonly nowMs: number
  /** DISCONNECT may override the interval. 0 ends the session now. */
  readonly expirySeconds: ExpirySeconds
  /** Keeps the will message with the session until `takeWill`. */
  readonly keepWill: boolean
}

export interface RetainedMessage {
  readonly topic: string
  readonly qos: number
  /** ms since 1970, 0 for none. */
  readonly expiryMs: number
  /** When it was appended, ms since 1970. */
  readonly storedAtMs: number
  readonly publisher: number
  readonly headers: Buffer
  readonly payload: Buffer
}

/** The log of a retained message whose record a recovery has lost. It is compared with a new one by time, and no reader finds it in a log. */
export const LOST_LOG = 0xffff_ffff

/** A retained message with its log position, which prevents a duplicate live delivery. */
export interface RetainedValue extends RetainedMessage {
  readonly log: number
  readonly position: number
}

export interface RetainedPage {
  /** Sorted by topic, without expired messages. Only the last page can be empty. */
  readonly values: readonly RetainedValue[]
  /** False does not guarantee that more follow. */
  readonly isLast: boolean
}

/** Reads the retained messages of one filter after a topic: at most `count`, and fewer when they are large. */
export type RetainedReader = (after: string | undefined, count: number, nowMs: number) => Promise<RetainedPage>

/**
 * Sets a retained message, or deletes it if `message` is undefined. Within a log, the higher position wins (D10). Topics can move
 * between logs, so a write from another log wins unless it is a replay older than the stored value.
 */
export interface RetainedWrite {
  /** Absent for `default`. */
  readonly tenant?: TenantId
  readonly topic: string
  readonly log: number
  readonly position: number
  /** Append time of the record, ms since 1970. */
  readonly appendTimeMs: number
  /** The write is replayed from the log's watermark and may already have been applied. */
  readonly isRepeated: boolean
  readonly message: RetainedMessage | undefined
}

export interface MetaClient {
  readonly delayed: DelayedClient
  readonly duties: DutyClient
  readonly exclusive: ExclusiveClient
  /** Registers a new incarnation of the node, with a higher boot epoch. */
  registerNode(node: number, nowMs: number): Promise<BrokerIdentity>
  /** Opens or takes over a session in one compare-and-set. Calls `displace` if another node owned it. */
  openSession(request: OpenSessionRequest, displace?: Displace): Promise<OpenedSession>
  /** Like `openSession`, but leaves another user's session untouched. Rejects with conflict if a memory session has changed since. */
  openOwnSession(request: OpenSessionRequest, claim: SessionClaim, displace?: Displace): Promise<OpenedSession | ForeignSession>
  closeSession(request: CloseSessionRequest): Promise<SessionWrite>
  /**
   * Removes and returns the current or pending will message, at most once; the caller publishes it. Undefined if it was cancelled,
   * replaced or already taken, including by an earlier attempt with an unknown outcome.
   */
  takeWill(key: SessionKey, uid: number, epoch: number): Promise<Will | undefined>
  /** Adds a claim to a will message that has this many. Returns the number that it had; undefined if it is gone. Needs `willClaims`. */
  claimWill(key: SessionKey, uid: number, epoch: number, claims: number): Promise<number | undefined>
  /** Deletes the session and its state, unless it has been reopened. */
  endSession(key: SessionKey, uid: number, epoch: number): Promise<SessionWrite>
  subscribe(key: SessionKey, epoch: number, subscriptions: readonly Subscription[]): Promise<SessionWrite>
  unsubscribe(key: SessionKey, epoch: number, filters: readonly string[]): Promise<SessionWrite>
  /**
   * Saves cursors in bulk and returns the uids that a higher epoch has fenced. Saves commit in call order and never wait for a leader;
   * the caller retries with current cursors. Not for sessions created with expiry 0, whose cursors would never be deleted.
   */
  saveCursors(
    saves: readonly { readonly uid: number; readonly epoch: number; readonly cursors: readonly Cursor[] }[],
  ): Promise<readonly number[]>
  /** A session without its subscriptions and cursors, which is much cheaper to read. */
  sessionRecord(key: SessionKey): Promise<Session | undefined>
  findSession(key: SessionKey): Promise<StoredSession | undefined>
  /** Pages through sessions with unparked shared subscriptions, returning only those subscriptions. Empty only at the end. */
  sharedMembers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]>
  /** Hides these shared subscriptions of an offline session from `sharedMembers` until the session is reopened. */
  parkSharedMember(key: SessionKey, uid: number, filters: readonly string[]): Promise<ParkOutcome>
  /** The counts of each shared subscription, in the order of `filters`. */
  sharedMemberCounts(filters: readonly string[]): Promise<readonly SharedMemberCounts[]>
  /** Pages through sessions with their subscriptions and cursors. Empty only at the end. */
  subscribers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]>
  /** Visits each persistent session under TENANT or SHARE_TENANT at least once, in no order. Much cheaper than `subscribers`. */
  scanSessions(tenant: string, visit: SessionVisitor): Promise<void>
  /** Linearizable. Changes whenever a stored session or subscription does, and with other writes to their Raft groups. Cursors do not count. */
  sessionsVersion(): Promise<string>
  /** All sessions, and shared groups under SHARE_TENANT, in pages by key. */
  sessions(after: SessionKey | undefined, count: number): Promise<readonly Session[]>
  /** Stores retained values, in order. */
  retain(writes: readonly RetainedWrite[]): Promise<void>
  /** A page of unexpired retained messages that match `filter`, by topic. Large messages shorten it; it is empty only at the end. */
  retained(filter: string, after: string | undefined, count: number, nowMs: number): Promise<readonly RetainedValue[]>
  /** A reader that pages locally and sees everything committed before this call. */
  retainedReader(filter: string): Promise<RetainedReader>
  retainedCount(): number
  retainedBytes(): number
  /** Updates both totals on a node that receives them periodically; undefined on other nodes. Never rejects. */
  refreshRetainedTotals?(): Promise<unknown> | undefined
}

/** The catalogue has the logs of all tenants, so a tenant's view does not offer it. */
export interface LogCatalogueClient {
  /** Adds an independent log to the catalogue. Idempotent. */
  createLog(log: CataloguedLog): Promise<LogCreation>
  /** Removes a log permanently: its id is never reused and its data may be deleted. Idempotent. */
  removeLog(log: CataloguedLog): Promise<void>
  /** All independent logs, sorted by id. */
  logs(): Promise<LogCatalogue>
}
