// SPDX-License-Identifier: Apache-2.0
// What an operator does to a running cluster, and what a workload's ledger must know about it. Times are virtual.
import type { Config } from '#base/config/schema'
import type { RestorePorts } from '../../../roles/restore/input.ts'
import type { BackupReport } from '../../../roles/restore/load/unpack.ts'
import type { Restored } from '../../../roles/restore/restore.ts'
import type { BrokerCluster, BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import type { SimRandom } from '../world/random.ts'
import type { AdminClient } from './admin-client.ts'

export interface RestorePoint {
  /** A collected backup has logs that are newer than its metadata. The groups of a survivor may differ in age either way. */
  readonly kind: 'image' | 'collected' | 'survivor'
  /** Whatever was acknowledged before this time is restored. */
  readonly fromMs: number
  /** Nothing that was sent after this time is restored. */
  readonly toMs: number
}

export interface Backup extends RestorePoint {
  /** For the trace. */
  readonly description: string
  /** The node whose clock the restore uses. */
  readonly node: BrokerNode
  restore(ports: RestorePorts, config: Config): Promise<Restored<BackupReport>>
}

/** The packs and intake objects of a workload. */
export interface ArchivedObjects {
  /** The archive objects that the logs have referenced continuously since `fromMs`. */
  neededSince(fromMs: number): readonly string[]
  /** Calls `watcher` when a node requests a deletion. */
  watchRemovals(watcher: (names: readonly string[]) => void): void
}

/** Continuous backup, from which a restore takes a recovery point instead of a download. */
export interface PointSource {
  adapt(drawn: BrokerConfiguration): BrokerConfiguration
  /** Called when the faults begin. */
  start(context: OperationContext): void
  /** Resolves when it is time for the restore. The function draws one of the points that are listed when it is called. */
  untilDue(context: OperationContext): Promise<() => Backup>
  /** Called when all operations have finished. */
  finish(context: OperationContext): Promise<void>
}

export interface TopicDeletion {
  readonly topic: string
  /** Messages that were acknowledged before this time must be gone. 0 unless the deletion has certainly taken effect. */
  readonly goneBeforeMs: number
  /** Messages that are sent after this time must stay. Infinite while a request may still take effect. */
  keptAfterMs: number
}

export interface OperatedWorkload {
  /** The topics that may be deleted. */
  readonly topics: readonly string[]
  /** Replaces storage changes of all topics to any local storage. */
  readonly storageChanges?: { readonly filter: string; draw(random: SimRandom): object }
  /** How long it may take until a reader's progress is in the metadata, if that is more than a moment. */
  readonly checkpointMs?: number
  readonly archived?: ArchivedObjects
  /** Called before the first request. The operation then keeps `deletion` up to date. */
  onDeletion(deletion: Readonly<TopicDeletion>): void
  /** Called in the event in which the cluster is lost. */
  onRestore(point: RestorePoint): void
}

/** The timing of a restore. The seed draws what a plan does not fix. */
export interface RestoreTiming {
  /** Delayed messages stay in the metadata after they are published, until the backup is taken. */
  readonly keepsDelayedMessages: boolean
  /** A slow download widens the gap between the groups of a collected backup. */
  readonly chunkPauseMs: number
  /** Some metadata groups of a survivor lag too, and not only logs. */
  readonly lagsInMetadata: boolean
  /** For how long a survivor's lagging groups hear nothing, beyond the workload's `checkpointMs`. */
  readonly lagMs: number
  /** The time from the end of the backup to the loss of the cluster. */
  readonly lossAfterMs: number
  /** When the restored node is killed, after it has begun to serve on a slow disk. Undefined for never. */
  readonly interruptsAfterMs: number | undefined
}

export interface OperationContext {
  readonly cluster: BrokerCluster
  readonly admin: AdminClient
  readonly random: SimRandom
  readonly workload: OperatedWorkload
  /** The kind of backup that the run asks for, if any. */
  readonly backup: RestorePoint['kind'] | undefined
  readonly points: PointSource | undefined
  readonly restoreTiming: Partial<RestoreTiming> | undefined
  /** Each storage change gives one topic a log of its own. */
  readonly movesSingleTopics: boolean
  /** The restores so far. */
  readonly restores: (RestorePoint & { readonly atMs: number })[]
  /** Resolves once the faults have ended, and no earlier request is still on its way. */
  untilCalm(): Promise<void>
}

export interface Operation {
  readonly needsTenant?: true
  adapt?(drawn: BrokerConfiguration): BrokerConfiguration
  /** Begins with the faults and may outlast them. The clients keep running until it resolves. */
  run(context: OperationContext): Promise<void>
  /** Called when all operations have run, because a restore may have undone this one. */
  finish?(context: OperationContext): Promise<void>
}

/** Operations take their first step within this time. */
export const SPREAD_MS = 6_000
