// SPDX-License-Identifier: Apache-2.0
// The facts from which a delivery diagnosis is derived.
import type { Session, Subscription } from '#contract/record/session'
import type { DisconnectEntry, RefusalEntry } from '../metric/client-history.ts'
import type { ClientWindow } from '../network/connected-clients.ts'

/** A client's subscriptions in relation to the topic. */ import type { Principal } from '../security/access-rule.ts'

export interface TopicSubscriptions {
  /** The client's total number of subscriptions. */
  readonly count: number
  /** The first few that match the topic. */
  readonly matching: readonly Subscription[]
  readonly near: readonly NearName[]
}

/** A filter or topic that almost matches. */
export interface NearName {
  readonly name: string
  /** Completes the sentence "it differs …". */
  readonly difference: string
}

/** The facts that one node contributes. */
export interface NodeFacts {
  /** Undefined where the client is not connected. */
  readonly connection:
    | { readonly window: ClientWindow; readonly claims: TopicSubscriptions; readonly groups?: Principal['groups'] }
    | undefined
  readonly end: DisconnectEntry | undefined
  readonly refusals: readonly RefusalEntry[]
}

export interface DeliveryFacts {
  readonly clientId: string
  readonly topic: string
  /** Undefined if the client has no session. */
  readonly session: Session | undefined
  /** The session's backlog. */
  readonly waiting: { readonly messages: number; readonly isMore: boolean }
  readonly claims: TopicSubscriptions
  /** Undefined if the client is offline or its node does not respond. */
  readonly window: ClientWindow | undefined
  /** The node that serves the client does not answer. */
  readonly isSilent: boolean
  readonly end: DisconnectEntry | undefined
  /** The newest first. */
  readonly refusals: readonly RefusalEntry[]
  /** Whether the client may subscribe to the topic. */
  readonly right: SubscribePermission
  /** A recently refused subscription that would match the topic, and the current ACL's verdict on it. */
  readonly refused: { readonly filter: string; readonly timeMs: number; readonly right: SubscribePermission } | undefined
  readonly published: PublishedFacts
}

export interface SubscribePermission {
  readonly allows: boolean
  /** The source of the decision, such as "rule 'plant'". */
  readonly by: string
  /** Set if the user's RabbitMQ permissions deny the subscription. */
  readonly reason?: string | undefined
}

export interface PublishedFacts {
  /** Messages per second during the measurement; undefined without one. */
  readonly rate: number | undefined
  /** The last stored message, if any. */
  readonly last: { readonly timeMs: number; readonly qos: number } | undefined
  /** Similarly named topics that do receive messages. */
  readonly near: readonly NearName[]
}
