// SPDX-License-Identifier: Apache-2.0
// The shared groups as sessions use them: those of a single node, or of a cluster.
import type { ClaimSink } from '#contract/client/claims'
import type { LogId, Position } from '#contract/client/engine-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { SessionEpoch } from './held-record.ts'
import type { SharedFilter } from './share-filter.ts'
import type { JoinedGroup, ShareGroup } from './share-group.ts'

/** Whose subscription it is. */
export interface Subscribed {
  readonly uid: number
  readonly clientId: string
}

export interface ShareRegistry {
  /** Groups that this broker hands out. */
  readonly size: number
  /** Members whose client is connected here. */
  readonly memberCount: number
  /** The `count` groups behind a name that this broker hands out, by name. */
  page(after: string | undefined, count: number): readonly ShareGroup[]
  /** Before sessions are opened or ended. */
  start(identity: BrokerIdentity): Promise<void>
  /** After the sessions of this broker are closed. */
  stop(): Promise<void>

  /**
   * The group, opened, and remembered by meta if it must be: every publish that begins from now on is for it. It stays until `settle`.
   * Undefined when there are too many.
   */
  claim(shared: SharedFilter, persistent: boolean): Promise<JoinedGroup | undefined>
  /** A client is back, and its group is claimed: resolves when the group can say what it has kept for it. Absent where it can at any time. */
  recall?(group: JoinedGroup, session: SessionEpoch): Promise<void>
  /** The subscription that the group was claimed for has been made, or given up. */
  settle(group: JoinedGroup, persistent: boolean, subscribed: Subscribed): void
  /** A member has given up its subscription, or its session has ended with its connection. */
  leave(group: JoinedGroup, uid: number): void
  /** A message that the group handed out is done with. */
  finish(number: number, log: LogId, position: Position): void
  /** Undefined when the group is gone. */
  group(number: number): JoinedGroup | undefined
  /** The group that meta knows by `uid`. */
  groupOf(uid: number): JoinedGroup | undefined

  /** `groups`: those that the session is a member of, or has something of. They have been told of both. */
  left(uid: number, clientId: string, groups: ReadonlySet<JoinedGroup>): void
  /** The client is back, or its session has ended. Returns the groups that it was a member of, or had something of. */
  returned(uid: number): readonly JoinedGroup[]
  /**
   * The session of a client may be about to end: from now on, messages of QoS 2 that were sent to it are with it alone, and not given to others
   * after a crash either [MQTT-4.8.2-5]. Resolves when that is committed.
   */
  ending(clientId: string): Promise<void>
  /** Sessions have ended: what they had goes to others. */
  ended(uids: readonly number[]): void

  /** What the groups of the cluster have still to hand out. Absent where the logs know it, as this broker hands out all of them. */
  tellClaims?(sink: ClaimSink): Promise<void>
}
