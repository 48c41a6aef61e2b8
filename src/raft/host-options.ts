// SPDX-License-Identifier: Apache-2.0
// Options of the Raft host, and their defaults.
import type { Alarms } from '#base/alarms'
import { WRITE_BACKLOG_BYTES_MAX } from '#base/async/write-budget'
import type { Ports } from '#base/port/ports'
import type { GroupId, LogIndex, NodeId } from './core/message.ts'
import type { RaftLimits, RaftTiming } from './core/raft-core.ts'
import type { DiskHealth } from './disk/disk-monitor.ts'
import type { LogStore } from './log-store.ts'
import type { DiskQuota } from './peer/disk-admission.ts'
import type { StateMachine } from './state-machine.ts'

export interface RaftHostPorts extends Pick<Ports, 'clock' | 'metrics' | 'logger' | 'crash' | 'probe' | 'random' | 'disk'> {
  readonly memory: Pick<Ports['memory'], 'noteBulk'> | undefined
}

/**
 * 'durable': acknowledged after an fsync. 'retained': also kept until the state machine releases the entries. 'ephemeral': in memory
 * only.
 */
export type StoreKind = 'durable' | 'retained' | 'ephemeral'

export interface RaftHostStores {
  readonly durable: LogStore
  /** `retained` and `ephemeral` are needed only if the node has groups of that kind. */
  readonly retained?: LogStore
  readonly ephemeral?: LogStore
}

export interface RaftHostLimits extends RaftLimits {
  /** Entry bytes per log write, across all groups. The last group added may exceed it. */
  readonly writeBytesMax: number
  /** Bytes of proposals that may queue per group before any is refused. */
  readonly waitingBytesMax: number
  /** While a write of at least this size is synced, the next write's entries are written ahead. */
  readonly aheadBytesMin: number
  /** Entry bytes per `apply` call. */
  readonly applyBytesMax: number
  /** Size of the durable log above which it is reclaimed. */
  readonly walBytesMax: number
  /** Size of the in-memory log above which it is reclaimed. */
  readonly memoryLogBytesMax: number
}

export interface RaftHostOptions extends Partial<RaftHostLimits> {
  readonly nodeId: NodeId
  /** The tick interval, which is also the shortest heartbeat interval. */
  readonly tickMs?: number
  readonly timing?: RaftTiming
  /** Groups from this id on may be started later by `addGroup`, so their logs are not orphans at start-up. */
  readonly dynamicGroupsFrom?: GroupId
  /** Limits the disk space that remote leaders may use. */
  readonly diskQuota?: DiskQuota
  /** Without it, the local disk never counts as slow. */
  readonly diskHealth?: DiskHealth
  /**
   * For a node that rejoins with an empty disk: the commit index of each group after its removal. These groups begin empty instead of being bootstrapped, and the
   * node neither campaigns nor votes in them before it has reached that index.
   */
  readonly rejoinIndexes?: ReadonlyMap<GroupId, LogIndex>
  /** Receives an alarm when a peer's history conflicts with this node's. */
  readonly alarms?: Pick<Alarms, 'report'>
}

export interface CreateGroupOptions {
  readonly id: GroupId
  readonly machine: StateMachine
  readonly store: StoreKind
  /** The initial voters of a new replicated group. This node need not be among them. */
  readonly voters?: readonly NodeId[]
  /** The initial learners. */
  readonly learners?: readonly NodeId[]
}

const MEBIBYTE = 1024 * 1024
export const DEFAULT_LIMITS: RaftHostLimits = Object.freeze({
  uncommittedBytesMax: 32 * MEBIBYTE,
  windowBytesMax: 64 * MEBIBYTE,
  waitingBytesMax: WRITE_BACKLOG_BYTES_MAX,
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
