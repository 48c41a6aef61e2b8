// SPDX-License-Identifier: Apache-2.0
// What a host is given, and what holds where it is told nothing.
import type { Alarms } from '#base/alarms'
import { REFUSING_BYTES } from '#base/pace/write-budget'
import type { Ports } from '#base/port/ports'
import type { GroupId, LogIndex, NodeId } from './core/message.ts'
import type { RaftLimits, RaftTiming } from './core/raft-core.ts'
import type { LogStore } from './log-store.ts'
import type { FollowerRoom } from './peer/intake.ts'
import type { StateMachine } from './state-machine.ts'

export interface RaftHostPorts extends Pick<Ports, 'clock' | 'metrics' | 'logger' | 'crash' | 'probe' | 'random' | 'disk'> {
  readonly memory?: Pick<Ports['memory'], 'noteBulk'>
}

/** 'durable': acknowledged only after an fsync. 'retained': the same, and kept until its state machines give it up. 'ephemeral': lost when the process ends. */
export type StoreKind = 'durable' | 'retained' | 'ephemeral'

export interface RaftHostStores {
  readonly durable: LogStore
  /** Needed only by a node that has groups of the kind, and so is `ephemeral`. */
  readonly retained?: LogStore
  readonly ephemeral?: LogStore
}

export interface RaftHostLimits extends RaftLimits {
  /** Entries of one write of the log, over all groups; one group more may go over it. */
  readonly writeBytesMax: number
  /** Proposals of a group that wait until others are finished, before any is refused. */
  readonly waitingBytesMax: number
  /** While a write with this many bytes of entries is synced, those of the next one are written ahead. */
  readonly aheadBytesMin: number
  /** Entries of one call of a state machine. */
  readonly applyBytesMax: number
  /** Size of the durable log above which it is reclaimed. */
  readonly walBytesMax: number
  /** The same for the log in memory. */
  readonly memoryLogBytesMax: number
}

export interface RaftHostOptions extends Partial<RaftHostLimits> {
  readonly nodeId: NodeId
  /** Time between two ticks of the groups: the leader of each is heard that often. */
  readonly tickMs?: number
  readonly timing?: RaftTiming
  /** Groups from this one on may be taken up by `addGroup`: that nobody has created them before the start means nothing. */
  readonly lateGroupsFrom?: GroupId
  /** Bounds what leaders on other nodes may put on the disk. */
  readonly room?: FollowerRoom
  /**
   * For a node that rejoins with an empty disk: the commit index of each group after its removal. These groups begin empty instead of being bootstrapped, and the
   * node neither campaigns nor votes in them before it has reached that index.
   */
  readonly rejoinIndexes?: ReadonlyMap<GroupId, LogIndex>
  /** Told when the history of a peer conflicts with that of this node. */
  readonly alarms?: Pick<Alarms, 'tell'>
}

export interface CreateGroupOptions {
  readonly id: GroupId
  readonly machine: StateMachine
  readonly store: StoreKind
  /** Those that a new group begins with, when there are to be others than this node; it need not be one of them. */
  readonly voters?: readonly NodeId[]
  /** They have a replica and no vote. */
  readonly learners?: readonly NodeId[]
  /** False for a group without which the node can serve: neither the start nor the readiness of the node waits for its leader. */
  readonly isAwaited?: boolean
  /** `voters` and `learners` apply only to a node without any log. On other nodes a missing group begins empty: it may have been bootstrapped elsewhere since. */
  readonly onlyAtFirstStart?: boolean
}

const MEBIBYTE = 1024 * 1024
export const DEFAULT_LIMITS: RaftHostLimits = Object.freeze({
  uncommittedBytesMax: 32 * MEBIBYTE,
  windowBytesMax: 64 * MEBIBYTE,
  waitingBytesMax: REFUSING_BYTES,
  readsMax: 1_000_000,
  writeBytesMax: 16 * MEBIBYTE,
  aheadBytesMin: 128 * 1024,
  applyBytesMax: 4 * MEBIBYTE,
  walBytesMax: 512 * MEBIBYTE,
  memoryLogBytesMax: 4 * MEBIBYTE,
  messageBytesMax: MEBIBYTE,
  inflightMessagesMax: 64,
  inflightBytesMax: 16 * MEBIBYTE,
  trailingBytes: 4 * MEBIBYTE,
})

export const TICK_MS = 100
export const TIMING: RaftTiming = Object.freeze({ electionTicks: 10, heartbeatTicks: 1 })
