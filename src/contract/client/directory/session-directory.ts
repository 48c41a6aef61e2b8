// SPDX-License-Identifier: Apache-2.0
// The admin view of online and offline sessions and their backlogs.
import type { Cursor, Session, Subscription } from '../../record/session.ts'
import type { MessageExcerpt } from '../message-client.ts'

/** All given fields must match. */
export interface SessionFilter {
  readonly isConnected?: boolean | undefined
  /** Substring match. */
  readonly clientId?: string | undefined
}

export interface SessionPage {
  /** Sorted by client id. A filtered page may be short even if more follow. */
  readonly sessions: readonly Session[]
  /** The `after` value for the next page; undefined on the last. */
  readonly next: string | undefined
}

/** Undelivered QoS 1 and 2 messages in one log. */
export interface LogBacklog {
  readonly log: number
  readonly messages: number
  /** Counting stopped early, so `messages` is a lower bound. */
  readonly isMore: boolean
  /** With `isMore`, the extrapolated total, if anything could be read. */
  readonly estimate?: number
}

export interface SessionDetail {
  readonly session: Session
  readonly subscriptions: readonly Subscription[]
  readonly cursors: readonly Cursor[]
  /** Non-empty backlogs. Shared subscriptions count towards their group instead. */
  readonly backlog: readonly LogBacklog[]
}

export interface QueuedPage {
  /** Oldest first. A page may be short even if more follow. */
  readonly messages: readonly MessageExcerpt[]
  /** The `after` value for the next page; undefined on the last. */
  readonly next: string | undefined
}

export interface SessionDirectory {
  page(after: string | undefined, limit: number, filter: SessionFilter): Promise<SessionPage>
  find(clientId: string): Promise<SessionDetail | undefined>
  /** Like the `backlog` of `find`, but stops counting sooner. */
  backlogSummary(clientId: string): Promise<readonly LogBacklog[]>
  /** The messages of the backlog. Undefined if there is no such session. */
  queued(clientId: string, after: string | undefined, limit: number, payloadBytesMax: number): Promise<QueuedPage | undefined>
  /** Ends the session and its connection, publishing any will message. False if there is no such session. */
  end(clientId: string): Promise<boolean>
}
