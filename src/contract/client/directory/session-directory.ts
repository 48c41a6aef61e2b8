// SPDX-License-Identifier: Apache-2.0
// Sessions for those who operate the brokers: also of clients that are away, with what waits for them.
import type { Cursor, Session, Subscription } from '../../record/session.ts'

/** All that is given must fit. */
export interface SessionFilter {
  /** False: those whose client is away. */
  readonly isConnected?: boolean | undefined
  /** Part of the client id. */
  readonly clientId?: string | undefined
}

export interface SessionPage {
  /** By client id. With a filter there may be fewer than were asked for although more follow. */
  readonly sessions: readonly Session[]
  /** Client id behind which the next page begins; undefined on the last one. */
  readonly next: string | undefined
}

/** Messages of QoS 1 and 2 in one log that the client has not got yet. */
export interface LogBacklog {
  readonly log: number
  readonly messages: number
  /** There are more: counting stopped. */
  readonly isMore: boolean
}

export interface SessionDetail {
  readonly session: Session
  readonly subscriptions: readonly Subscription[]
  readonly cursors: readonly Cursor[]
  /** Logs in which something waits. Without what waits for shared groups: that belongs to the group. */
  readonly backlog: readonly LogBacklog[]
}

export interface SessionDirectory {
  page(after: string | undefined, limit: number, filter: SessionFilter): Promise<SessionPage>
  find(clientId: string): Promise<SessionDetail | undefined>
  /** Ends the session, and the connection when there is one; a will is published. False when there is no such session. */
  end(clientId: string): Promise<boolean>
}
