// SPDX-License-Identifier: Apache-2.0
// What the `kafka-mirror` connector needs from the Kafka protocol. Statuses and promotions travel between nodes as JSON.
import type { Effect } from '../change/effect.ts'
import type { Obstacle } from './amqp-gateway.ts'
import type { RemoteCluster } from './kafka-gateway.ts'

export interface MirrorSpec {
  /** The connector's name. The local topics belong to it, and outlive the connector. */
  readonly name: string
  readonly source: RemoteCluster
  /** Names, in which '*' stands for any text. */
  readonly topics: readonly string[]
  readonly groups: readonly string[]
}

export interface MirrorHost {
  /** Why nothing may be stored now, such as a disk alarm. */
  refusal(): string | undefined
  /** Whether the topic's unread records fill a disk of the cluster. */
  fillsDisk(topic: string): boolean
  /** Set while the tenant's rates are exceeded. Resolves when the mirror may fetch more. */
  throttled(): Promise<void> | undefined
  onStored(messages: number, bytes: number): void
  /** The source has deleted offsets that were not copied yet. */
  onLost(offsets: number, reason: string): void
  /** Called about once a second, with the most serious problem. Not called until there is a problem, or every lag is known. */
  onHealth(problem: Obstacle | undefined): void
}

export const PARTITION_STATES = ['starting', 'copying', 'retrying', 'blocked', 'diverged', 'stopped', 'promoted'] as const

export interface PartitionStatus {
  readonly topic: string
  /** Undefined for a topic that is promoted, stopped or not created. */
  readonly partition?: number | undefined
  readonly state: (typeof PARTITION_STATES)[number]
  /** The end offset of the copy. */
  readonly end?: number | undefined
  /** The source's high watermark when it last answered. */
  readonly sourceEnd?: number | undefined
  readonly lag?: number | undefined
  readonly problem?: string | undefined
}

export const GROUP_STATES = ['copying', 'moved', 'retrying', 'blocked'] as const

export interface GroupStatus {
  readonly name: string
  readonly state: (typeof GROUP_STATES)[number]
  /** How far the copied offsets are behind those in the source, summed over the partitions. */
  readonly lag?: number | undefined
  /** The offsets that the group has yet to consume in the source, summed over the partitions. */
  readonly consumerLag?: number | undefined
  readonly problem?: string | undefined
}

export interface MirrorStatus {
  readonly partitions: readonly PartitionStatus[]
  readonly groups: readonly GroupStatus[]
}

export interface MirrorLag {
  readonly offsets: number
  /** When the partition that has lagged the longest was last level with its source, in ms since 1970. */
  readonly sinceMs: number | undefined
}

export interface PromotionRequest {
  /** Undefined for all topics that the mirror selects. */
  readonly topic?: string | undefined
  readonly force: boolean
}

export interface Promotion {
  /** `lag` is the last known one, and undefined if the source has not answered. */
  readonly topics: readonly { readonly name: string; readonly lag?: number | undefined }[]
  readonly warnings: readonly string[]
}

/** A mirror on the node that owns its connector. */
export interface Mirror {
  /** Copies until `close`, and retries by itself. */
  run(): Promise<void>
  /** Retries now. */
  wake(): void
  close(): void
  lag(): MirrorLag
  status(): MirrorStatus
  /** Makes topics writable. Rejects with conflict, naming every unmet condition, and with notFound. */
  promote(request: PromotionRequest): Promise<Promotion>
  /** What `promote` would do now. Rejects like it, but does not wait for the source to be quiet. */
  previewPromotion(request: PromotionRequest): Promise<Promotion>
}

export interface MirrorGateway {
  /** Throws conflict until the upgrade is finalized. */
  requireAvailable(): void
  /** Asks the source what a mirror would copy, and what would stop it. */
  inspect(spec: MirrorSpec): Promise<readonly Effect[]>
  /** The local topics of a mirror that are not promoted. */
  readOnlyTopicsOf(name: string): readonly string[]
  /** Connects to nothing: `run` does. */
  open(spec: MirrorSpec, host: MirrorHost): Mirror
}
