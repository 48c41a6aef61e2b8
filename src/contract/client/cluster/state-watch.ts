// SPDX-License-Identifier: Apache-2.0
// How every node of a cluster learns of sessions and delayed messages, whichever broker has changed them: from its own replica, in the order of the commits. The replica may be behind.
import type { Session, SessionKey } from '../../record/session.ts'
import type { DelayedEntry, DelayedKey } from '../delayed-client.ts'

/** What is told must be taken at once, and without an exception. */
export interface StateFollower<Key, Value> {
  /** The value as it is now; undefined: there is none any more. May be told again without a change. `isNews`: it has just been applied here; else it may have been so for any time. */
  changed(key: Key, value: Value | undefined, isNews: boolean): void
  /** A snapshot has replaced a group, and all of it was told anew. Whatever else is known of this group and does not exist has gone without a word. */
  complete(group: number, exists: (key: Key) => boolean): void
}

export interface StateWatch<Key, Value> {
  /** Number of the data group that holds the key, from 0. */
  groupOf(key: Key): number
  /** Whether this node has the group's duties: it publishes and expires what comes due there. May change at any time. */
  hasDuties(group: number): boolean
  /** Resolves when the followers have been told all that was committed before the call. Rejects while the group has no leader. */
  upToDate(group: number): Promise<void>
  /** Resolves when the follower has been told of all that this node has. */
  follow(follower: StateFollower<Key, Value>): Promise<void>
  /** Tells everybody everything once more, a little in each turn. */
  retell(): void
}

export type SessionWatch = StateWatch<SessionKey, Session>
export type DelayedWatch = StateWatch<DelayedKey, DelayedEntry>
