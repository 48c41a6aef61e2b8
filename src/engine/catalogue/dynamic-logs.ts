// SPDX-License-Identifier: Apache-2.0
// Logs created and removed at run time: dedicated topic logs, partitions, queue logs and additional stripes. Implemented by
// `StandaloneLogs` and, in a cluster, `ReplicatedLogs`.

import type { ReplicaStart } from '#contract/client/cluster/group-routes'
import type { Redundancy } from '#contract/client/cluster/log-catalogue'
import type { AppendOutcome, LogDescription, LogId, PartitionName, StorageType } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import type { StateMachine } from '#raft'
import type { ReplicaGroup } from '../cluster/replicas.ts'
import type { Proposer } from '../log/append/append.ts'
import type { SegmentStore } from '../log/maintenance/segment-retention.ts'
import type { EntryReader } from '../log/store/entry-batches.ts'
import type { Stripe } from '../log/stripe.ts'

export interface DynamicLogs {
  /** Opens the catalogued logs and completes interrupted removals. Requires the meta service. */
  start(): Promise<void>
  /** Refuses new work and waits for work in flight. */
  stop(): Promise<void>
  /** Returns or creates a dedicated log by its topic's qualified name. Undefined if the topic must use a stripe. */
  obtain(storage: StorageType, name: string): LogId | undefined
  /** Returns or creates a stripe by catalogue name, like `obtain`. */
  readonly obtainStripe: (storage: StorageType, name: string) => LogId
  /** Like `obtainStripe`, but resolves with the final id once the log is open. Errors are retriable. */
  createStripe(storage: StorageType, name: string): Promise<LogId>
  /** Returns or creates a partition's log, regardless of the log limit. Calls for one partition must not overlap. Errors are retriable. */
  createPartition(tenant: TenantId, partition: PartitionName, replicas: number | undefined): Promise<LogId>
  /** Returns or creates a queue log, like `createPartition`. */
  createQueueLog(name: string): Promise<LogId>
  /** Returns or creates a log that partitions share, like `createPartition`. */
  createSharedLog(name: string): Promise<LogId>
  /** The redundancy at creation. Undefined for a log created on a standalone node. */
  redundancyOf(log: LogId): Redundancy | undefined
  /** Queues a batch for a provisional log id. False if the id is not pending. */
  wait(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): boolean
  /** Describes the log that a provisional id is waiting for. */
  describePending?(log: LogId): LogDescription | undefined
  /** Rejects the batches that `wait` has queued for some logs. */
  abandonAppends?(isAffected: (log: LogId) => boolean): void
  /** Gives up the provisional ids of a tenant that has stopped. Abandon their appends first. */
  dropPending?(tenant: TenantId): void
  /** Removes a log and its data by catalogue name, rejecting concurrent appends. False if there is no such log. */
  remove(storage: StorageType, name: string): Promise<boolean>
  /** Lowering the limit does not remove existing logs. */
  setCountMax(countMax: number): void
  /** Logs that could not be created, and wait to be tried again. */
  readonly waiting: readonly LogId[]
}

/** Opens and removes Raft groups at run time. */
export interface LogGroups {
  /** Opens or creates a log's group. May be retried after a failure. Pass `shared` for a replicated log. */
  open(log: LogId, storage: StorageType, machine: StateMachine, shared?: ReplicatedGroup, layout?: LogLayout): OpenedGroup
  /** See `RaftHost.muteGroup`. */
  mute(log: LogId): void
  /** Stops a log's group and durably deletes its Raft log. Idempotent. */
  remove(log: LogId): Promise<void>
  /** Logs that have files on disk but no running group. */
  leftovers(): Promise<readonly LogId[]>
}

/** The default tenant's stripes share their files, and a partition starts in the write-ahead log. Any other segment log has files of its own. */
export type LogLayout = 'stripe' | 'partition' | 'dedicated'

export const layoutOf = ({ tenant, model, partition, holdsQueues }: LogDescription): LogLayout =>
  partition !== undefined ? 'partition' : model === 'shared' && !holdsQueues && tenant === undefined ? 'stripe' : 'dedicated'

export interface ReplicatedGroup {
  /** Initial members of a new group. */
  readonly members: ReplicaStart
  /** One of the stripes that are created with the cluster. */
  readonly isInitial: boolean
}

export interface OpenedGroup {
  readonly proposer: Proposer
  /** Set if the group is replicated. */
  readonly replica?: ReplicaGroup
  /** Set for a segment log. */
  readonly entries?: EntryReader
  /** Set if the log has its own files. */
  readonly segments?: SegmentStore
  /** Resolves when this node leads the log, or for a replicated log when its state is recovered. */
  readonly leading: Promise<void>
}

/** Hooks into the lifecycle of a dynamic log. */
export interface LogLifecycle {
  create(description: LogDescription): Stripe
  /** Called before new batches are committed, so that shared subscriptions miss none. */
  starting(log: LogId): void
  /** Called when the log's state is recovered. `segments` are its own files, if any. */
  opened(stripe: Stripe, segments: SegmentStore | undefined): void
  /** Called when the log no longer exists. */
  removed(log: LogId): void
  /** Called before a replica is deleted. Resolves when no work on it is in flight. */
  closed(stripe: Stripe): Promise<void>
}
