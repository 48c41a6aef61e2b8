// SPDX-License-Identifier: Apache-2.0
// The admin view of the subscriptions of online and offline sessions.
import type { Subscription } from '../../record/session.ts'

export interface ClientSubscription {
  readonly clientId: string
  /** The node that holds the connection; undefined while offline. */
  readonly node: number | undefined
  /** The filter includes any $share prefix. */
  readonly subscription: Subscription
}

/** All given fields must match. */
export interface SubscriptionFilter {
  readonly clientId?: string | undefined
  /** The filter exactly as subscribed. */
  readonly filter?: string | undefined
  /** A topic that the filter must match. */
  readonly topic?: string | undefined
}

/** A paging cursor. Online sessions sort before offline ones, then by client id and filter. */
export interface SubscriptionPageCursor {
  readonly isAway: boolean
  readonly clientId: string
  /** Undefined means after all of the client's subscriptions. */
  readonly filter: string | undefined
}

export interface SubscriptionPage {
  /** A page may be short even if more follow. */
  readonly subscriptions: readonly ClientSubscription[]
  /** The `after` value for the next page; undefined on the last. */
  readonly next: SubscriptionPageCursor | undefined
  /** Unresponsive nodes, whose clients are omitted. */
  readonly missing?: readonly number[]
}

export interface SubscriptionDirectory {
  page(after: SubscriptionPageCursor | undefined, limit: number, filter: SubscriptionFilter): Promise<SubscriptionPage>
}
