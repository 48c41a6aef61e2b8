// SPDX-License-Identifier: Apache-2.0
// How a component keeps to its tenant's quota on a number of objects, or on storage. The components of `default` get no guard.
import type { TenantQuotas } from './tenant-directory.ts'

export type QuotaKey = keyof TenantQuotas
export type RateKey = 'connectRate' | 'messageRate' | 'byteRate' | 'deliveryByteRate'
export type CountKey = Exclude<QuotaKey, RateKey | 'storedBytes' | 'archivedBytes'>
/** Objects that exist only in the process that serves them. */
export type LocalKey = 'connections' | 'searches' | 'subscriptions'

/** Capacity for objects that are being created, and that no count includes yet. */
export interface Reservation {
  /** May be less than was asked for, or 0. */
  readonly count: number
  /** Call once, when the objects exist or their creation has failed. */
  release(): void
}

/**
 * The copies that the broker makes: of a published message or a dead letter for several queues, from a topic into a queue, or into a
 * log, which is a stream or a connector's dead-letter topic.
 */
export type CopyKind = 'published' | 'dead-letter' | 'queue' | 'log'

/** `stored_bytes`, for what is stored other than by a publish to a log. */
export interface StorageGuard {
  /** Registers the cluster-wide size of something that is stored in the metadata. */
  countMetadata(read: () => number): void
  /** Whether a retained, delayed or half message may be stored. */
  admitsMetadata(): boolean
  /** Whether a will message or a subscription may be stored. A full tenant has a reserve for these. */
  admitsSessionState(bytes: number): boolean
  /** The bytes that such copies may take now. Not positive if there is no space. */
  copySpace(kind: CopyKind): number
  /** Counts bytes for which no publisher was charged. Call the result once they are stored or have failed. Undefined without a quota. */
  beginCopy(bytes: number): (() => void) | undefined
}

export interface QuotaGuard {
  readonly storage: StorageGuard
  /** Undefined without such a quota. */
  limitOf(key: QuotaKey): number | undefined
  /** Registers the cluster-wide count of objects that are stored in the metadata. `catchUp` makes it include earlier commits. */
  countStored(key: CountKey, read: () => number, catchUp?: () => Promise<unknown>): void
  /** Registers the count of this process, which is added to those of the others and to the stored one. */
  countLocal(key: LocalKey, read: () => number): void
  /** Whether one more object fits. The caller makes a registered count include it before it yields. */
  admits(key: CountKey): boolean
  /** Reports that a local count has fallen. */
  released(key: LocalKey): void
  /** Near the quota, waits for the other reservations, so a caller must not hold one. */
  reserve(key: CountKey, count?: number): Promise<Reservation>
  /** Counts a refusal, and returns its reason for the client. */
  refuse(key: QuotaKey): string
}
