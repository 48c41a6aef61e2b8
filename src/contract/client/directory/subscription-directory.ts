// SPDX-License-Identifier: Apache-2.0
// The subscriptions of all clients, for those who operate the brokers: also of clients that are away.
import type { Subscription } from '../../record/session.ts'

export interface ClientSubscription {
  readonly clientId: string
  /** Node whose broker serves the client; undefined while it is away. */
  readonly node: number | undefined
  /** Its filter is as the client gave it, with the name of a shared group. */
  readonly subscription: Subscription
}

/** All that is given must fit. */
export interface SubscriptionFilter {
  readonly clientId?: string | undefined
  /** As the client gave it. */
  readonly filter?: string | undefined
  /** A topic whose messages the subscription gets. */
  readonly topic?: string | undefined
}

/** Subscriptions of connected clients come first, then those of clients that are away; by client id, then by filter. */
export interface SubscriptionPlace {
  readonly isAway: boolean
  readonly clientId: string
  /** Undefined: behind all subscriptions of the client. */
  readonly filter: string | undefined
}

export interface SubscriptionPage {
  /** There may be fewer than were asked for although more follow. */
  readonly subscriptions: readonly ClientSubscription[]
  /** Behind which the next page begins; undefined on the last one. */
  readonly next: SubscriptionPlace | undefined
  /** Nodes that did not answer: subscriptions of their clients are not here. */
  readonly missing?: readonly number[]
}

export interface SubscriptionDirectory {
  page(after: SubscriptionPlace | undefined, limit: number, filter: SubscriptionFilter): Promise<SubscriptionPage>
}
