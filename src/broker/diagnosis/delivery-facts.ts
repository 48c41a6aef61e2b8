// SPDX-License-Identifier: Apache-2.0
// The facts from which a delivery diagnosis is derived.
import type { Session, Subscription } from '#contract/record/session'
import type { DisconnectEntry, RefusalEntry } from '../metric/client-history.ts'
import type { ClientWindow } from '../network/connected-clients.ts'
import type { Ban } from '../security/ban-list.ts'

export type SubscriptionRequest = Pick<Subscription, 'filter' | 'qos' | 'exclusive' | 'replay'>

/** What keeps the topic from a subscription. */
export interface Denial {
  /** The subscription is accepted, and delivery withholds the topic's messages. */
  readonly isAdmitted: boolean
  /** The source of the decision, such as "rule 'plant'". */
  readonly by: string
  /** Set if the user's RabbitMQ permissions decide. */
  readonly reason?: string | undefined
}

/** `denial` is undefined if the current ACL lets the subscription get the topic. */
export interface CheckedRequest<Request = SubscriptionRequest> {
  readonly request: Request
  readonly denial: Denial | undefined
}

/** A client's subscriptions and permissions in relation to the topic. */
export interface TopicSubscriptions {
  /** The client's total number of subscriptions. */
  readonly count: number
  /** The first few that match the topic. */
  readonly matching: readonly CheckedRequest<Subscription>[]
  readonly near: readonly NearName[]
  /** Without a match: the last refused subscription that concerns the topic, or else a subscription to the topic at each QoS. */
  readonly candidates: readonly CheckedRequest[]
}

/** What the nodes remember of a client of any protocol. */
export interface ClientPast {
  readonly end: DisconnectEntry | undefined
  /** The newest first. */
  readonly refusals: readonly RefusalEntry[]
}

/** A filter or topic that almost matches. */
export interface NearName {
  readonly name: string
  /** Completes the sentence "it differs …". */
  readonly difference: string
}

export interface Backlog {
  readonly messages: number
  /** `messages` is a lower bound. */
  readonly isMore: boolean
}

export interface DeliveryFacts extends ClientPast {
  readonly clientId: string
  readonly topic: string
  /** Undefined if the client has no session. */
  readonly session: Session | undefined
  /** The session's own backlog. */
  readonly waiting: Backlog
  /** The backlogs of the shared subscriptions of an offline session. */
  readonly sharedWaiting: readonly (Backlog & { readonly name: string })[]
  readonly subscriptions: TopicSubscriptions
  /** The ACL was checked without the client's address, listener or source, on which it may depend. */
  readonly isLoginUnknown: boolean
  /** Undefined if the client is offline or its node does not respond. */
  readonly window: ClientWindow | undefined
  /** The node that serves the client does not answer. */
  readonly isSilent: boolean
  /** The ban that would refuse the client now. */
  readonly ban: Ban | undefined
  /** The last refused subscription that concerns the topic. */
  readonly refused: RefusalEntry | undefined
  /** Refusals before this time may have lost their reason. */
  readonly outdatedBeforeMs: number
  readonly published: PublishedFacts
}

export interface PublishedFacts {
  /** Messages per second during the measurement; undefined without one. */
  readonly rate: number | undefined
  /** The last stored message, if any. */
  readonly last: { readonly timeMs: number; readonly qos: number } | undefined
  /** Similarly named topics that do receive messages. */
  readonly near: readonly NearName[]
}
