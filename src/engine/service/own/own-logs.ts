// SPDX-License-Identifier: Apache-2.0
// The logs that come and go, as the engine uses them: those that belong to one topic each, partitions, and stripes that come later. A node on its own has `IndependentLogs`, one of several
// `ReplicatedLogs`.
import type { AppendOutcome, LogId, PartitionName, StorageType } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { GroupMembers, StateMachine } from '#raft'
import type { ReplicaGroup } from '../../cluster/replicas.ts'
import type { Proposer } from '../../log/append/append.ts'
import type { SegmentStore } from '../../log/care/segment-retention.ts'
import type { EntryReader } from '../../log/store/entry-batches.ts'
import type { Stripe } from '../../log/stripe.ts'

export interface OwnLogs {
  /** Takes up the logs of the catalogue, and finishes removals that were cut off. Meta must serve. Resolves when all can be used. */
  start(): Promise<void>
  /** Begins nothing new; resolves when nothing is under way. */
  stop(): Promise<void>
  /** The log of a topic, which is created when there is none. Undefined when the topic has to share one. */
  obtain(storage: StorageType, topic: string): LogId | undefined
  /** The stripe for a topic. One that is not there yet is created. */
  share(storage: StorageType, topic: string): LogId
  /** The log of a partition, which is created when there is none, however many logs there are. One call at a time for each. Rejects with a code that may be retried. */
  createPartition(partition: PartitionName, replicas: number | undefined): Promise<LogId>
  /** How many nodes were to vote in a log when it was created. Undefined for one that was created while its node was alone. */
  replicasOf(log: LogId): number | undefined
  /** Takes a batch for a log that has a provisional number and is not there yet. False when it is none of these. */
  wait(log: LogId, batch: RecordBatch, done: (outcome: AppendOutcome) => void): boolean
  /** In a cluster: rejects what `wait` has taken. */
  abandonAppends?(): void
  /** Removes the log of that name in the catalogue with all that is in it; what is appended meanwhile is rejected. False when there is none. */
  remove(storage: StorageType, name: string): Promise<boolean>
  /** Logs there are stay, however many. */
  setCountMax(countMax: number): void
  /** Logs that could not be created, and wait to be tried again. */
  readonly waiting: readonly LogId[]
}

/** Where the groups of logs come from while the node runs. */
export interface LogGroups {
  /** The group of a log, as it was left, or new. May be tried again when it has failed. `shared`: other nodes have it too. */
  open(log: LogId, storage: StorageType, machine: StateMachine, shared?: SharedGroup): OpenedGroup
  /** Ends the group of a log, if it runs, and removes all that its log has on the disk; resolves when that is durable. Does nothing when there is nothing. */
  remove(log: LogId): Promise<void>
  /** Logs that have something on the disk and whose group does not run. */
  leftovers(): Promise<readonly LogId[]>
}

export interface SharedGroup {
  /** What a new one begins with. */
  readonly members: GroupMembers
  /** The files of a stripe are those of all stripes. */
  readonly isStripe: boolean
}

export interface OpenedGroup {
  readonly proposer: Proposer
  /** The same group, when other nodes have it too. */
  readonly replica?: ReplicaGroup
  /** Of a log of type segment. */
  readonly entries?: EntryReader
  /** Its files, when it has its own. */
  readonly segments?: SegmentStore
  /** Resolves when the log is led here; for one that other nodes have too, when it is as it was left. */
  readonly leading: Promise<void>
}

/** What is done for each log beside its creation. */
export interface LogCare {
  create(log: LogId, storage: StorageType): Stripe
  /** Batches will be committed to it: shared groups get them from its beginning. */
  begins(stripe: Stripe): void
  /** It is as it was left. `segments`: files that it has for itself. */
  opened(stripe: Stripe, segments: SegmentStore | undefined): void
  /** It is being removed: nothing of it may be under way when this resolves. */
  closed(stripe: Stripe): Promise<void>
}
