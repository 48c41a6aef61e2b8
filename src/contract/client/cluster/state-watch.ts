// SPDX-License-Identifier: Apache-2.0
// Watches sessions and delayed messages in the local metadata replica. Changes from all brokers arrive in commit order, but may lag.
import type { Session, SessionKey } from '../../record/session.ts'
import type { DelayedEntry, DelayedKey } from '../delayed-client.ts'

/** Callbacks are synchronous and must not throw. */
export interface StateListener<Key, Value> {
  /** The current value, or undefined if deleted. May repeat. `isFresh` distinguishes a change just applied from replayed state. */
  changed(key: Key, value: Value | undefined, isFresh: boolean): void
  /** A snapshot replaced the group and all its entries were reported. Known keys that fail `exists` were deleted without notification. */
  complete(group: number, exists: (key: Key) => boolean): void
}

export interface StateWatch<Key, Value> {
  /** Number of the data group that holds the key, from 0. */
  groupOf(key: Key): number
  /** Whether this node has the group's duties: it publishes and expires what comes due there. May change at any time. */
  hasDuties(group: number): boolean
  /** Resolves once listeners have seen everything committed before the call. Rejects while the group has no leader. */
  upToDate(group: number): Promise<void>
  /** Resolves after the existing local state has been reported. */
  watch(listener: StateListener<Key, Value>): Promise<void>
  /** Reports all state to all listeners again, spread over event-loop turns. */
  replay(): void
}

export type SessionWatch = StateWatch<SessionKey, Session>
export type DelayedWatch = StateWatch<DelayedKey, DelayedEntry>
