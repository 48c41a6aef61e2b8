// SPDX-License-Identifier: Apache-2.0
// What an operator does to a running cluster, and what a workload's ledger must know about it. Times are virtual.
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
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
  /** Called before the first request. The operation then keeps `deletion` up to date. */
  onDeletion(deletion: Readonly<TopicDeletion>): void
  /** Called in the event in which the cluster is lost. */
  onRestore(point: RestorePoint): void
}

export interface OperationContext {
  readonly cluster: BrokerCluster
  readonly admin: AdminClient
  readonly random: SimRandom
  readonly workload: OperatedWorkload
  /** The kind of backup that the run asks for, if any. */
  readonly backup: RestorePoint['kind'] | undefined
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
