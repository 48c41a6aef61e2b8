// SPDX-License-Identifier: Apache-2.0
// What a broker needs to look after sessions and delayed messages that it does not hold in memory: what is due, how many there are,
// and which changes concern it. Synchronous answers lag by up to half a second on a node that does not host the data group.
import type { BrokerIdentity, SessionKey } from '../record/session.ts'
import type { DelayedEntry } from './delayed-client.ts'

/** The clock of stored disconnect and due times. All nodes share it, and setting a wall clock does not move it. */
export interface TimerClock {
  /** In whole ms. Equal to the wall time until a wall clock is set. */
  now(): number
  /** The duration to store for a timer that starts now. It is longer if this clock will jump before the timer is due. */
  acrossHold(durationMs: number): number
  /** Converts a stored time for display. */
  toWallTime(timeMs: number): number
}

export interface SessionRef extends SessionKey {
  readonly epoch: number
}

export interface SessionTimer extends SessionRef {
  /** See `nextDueMs`. */
  readonly dueMs: number
}

/** Entries by due time, from the data groups whose duties this node has. The duties may move at any time. */
export interface DueQueue<Entry> {
  /** Changes whenever the entries do. Empty if there are none. */
  version(): string
  /** Pages of the entries due at or before `nowMs`, earliest first. */
  due(nowMs: number): AsyncIterable<readonly Entry[]>
  /** The first due time after `nowMs`; Infinity if there is none. */
  nextAfter(nowMs: number): Promise<number>
}

/**
 * - takeover: a session that this node owned was opened again, with the notice's epoch.
 * - share: the record of a shared subscription got another owner, or lost its owner.
 * - end: a session that had stored subscriptions ended.
 */
export type NoticeKind = 'takeover' | 'share' | 'end'

/** A call that rejects with a PlatformError is repeated. */
export interface NoticeListener {
  /** While false, notices are skipped without being read. */
  isInterested(): boolean
  /** Notices may repeat. */
  notify(sessions: readonly SessionRef[]): Promise<void>
  /** Notices were lost, so the listener must check every session that concerns it. */
  resync(): Promise<void>
}

export type DutyTable = 'timers' | 'delayed' | 'owners'

/** A table's rows in all data groups, wherever their duties are. */
export interface DutyRows {
  isEmpty(): boolean
  /** Call while the table is empty. */
  onceFilled(listener: () => void): void
}

/**
 * - sessions: the records and subscriptions of sessions.
 * - sharedMembers: the subscriptions that `sharedMemberCounts` counts.
 */
export type TenantRows = 'sessions' | 'sharedMembers'

export interface DutyClient {
  readonly clock: TimerClock
  readonly sessionTimers: DueQueue<SessionTimer>
  readonly delayedMessages: DueQueue<DelayedEntry>
  /** Must resolve before anything else is used. */
  start(): Promise<void>
  /** Client sessions without an owner, in the whole cluster. */
  offlineCount(): number
  /** The brokers that own client sessions in the groups whose duties this node has. */
  owners(): readonly BrokerIdentity[]
  rowsOf(table: DutyTable): DutyRows
  /**
   * Changes after any of these rows has, in any data group, and sometimes without that. Take it before reading the rows: their result
   * holds while it stays the same.
   */
  versionOf(rows: TenantRows): string
  /** Pages of a broker's sessions in those groups. */
  sessionsOf(owner: BrokerIdentity): AsyncIterable<readonly SessionRef[]>
  /**
   * Reports the notices for `node` that are committed from now on, in any group. The returned function resolves when those committed
   * before its call are reported, and rejects if a group cannot be read.
   */
  follow(kind: NoticeKind, node: number, listener: NoticeListener): () => Promise<void>
}
