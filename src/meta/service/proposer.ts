// SPDX-License-Identifier: Apache-2.0
// The Raft group interface that the meta service depends on.
import type { PlatformError } from '#base/error'

export interface ProposalWaiter {
  /** The entry was applied, and the state machine returned `reply`. */
  committed(index: number, reply: unknown): void
  failed(error: PlatformError): void
}

export interface Proposer {
  /** The group id, which prefixes the group's keys. */
  readonly id: number
  /** Whether this node is the leader. May change at any time. */
  readonly isLeader: boolean
  /** Calls the waiter exactly once. The caller must not modify `data` afterwards. */
  propose(data: Buffer, waiter: ProposalWaiter): void
  /** Resolves when everything committed before the call is applied locally. */
  readIndex(): Promise<void>
}
