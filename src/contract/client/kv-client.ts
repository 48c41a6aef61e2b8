// SPDX-License-Identifier: Apache-2.0
// The replicated key-value store of the cluster, for its own metadata. Linearizable, with a history that can be watched.
//
// Each modifying transaction takes the next revision; revisions are dense, start at 1 and agree on all replicas. A lock holder must
// use its revision as a fencing token, because no lease can notify it in time that the lock is lost.
//
// Rejections: notLeader, proposalDropped, unreachable, notReady and stopping (nothing was done), outcomeUnknown (perhaps done), invalid, tooLarge,
// and sessionExpired. Expected outcomes are values.

/** 0: before the first change. */
export type KvRevision = number

/** Request limits. Exceeding one rejects with `tooLarge`. */
export const KV_LIMITS = Object.freeze({
  keyBytesMax: 4096,
  valueBytesMax: 1 << 18,
  /** Compares and operations of a transaction, both branches counted. */
  transactionPartsMax: 128,
  transactionBytesMax: 1 << 19,
  /** In one branch. */
  deleteSpansMax: 8,
  /** Limits on the bytes that a transaction replaces, deletes or returns, and on the pairs per range delete. */
  affectedBytesMax: 1 << 20,
  affectedPairsMax: 1000,
  rangePairsMax: 1000,
  rangeBytesMax: 1 << 20,
})

export interface KvItem {
  readonly key: Buffer
  readonly value: Buffer
  readonly createRevision: KvRevision
  readonly modRevision: KvRevision
  /** Changes since it was created, from 1. */
  readonly version: number
}

/** The range [gte, lt), unbounded if `lt` is undefined. */
export interface KvSpan {
  readonly gte: Buffer
  readonly lt: Buffer | undefined
}

/** True when the key has this modification revision (0: it does not exist), or this value. */
export type KvCompare =
  | { readonly kind: 'revision'; readonly key: Buffer; readonly revision: KvRevision }
  | { readonly kind: 'value'; readonly key: Buffer; readonly value: Buffer }

export type KvAction =
  | { readonly kind: 'get'; readonly key: Buffer }
  | { readonly kind: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly kind: 'delete'; readonly key: Buffer }
  | { readonly kind: 'deleteSpan'; readonly span: KvSpan }

/** Aligned with the actions: what was found, or how many keys were deleted. */
export type KvActionResult =
  | { readonly kind: 'get'; readonly item: KvItem | undefined }
  | { readonly kind: 'put' }
  | { readonly kind: 'delete'; readonly deleted: number }

/** Runs `success` if all compares hold, otherwise `failure`, atomically at one revision. A branch must not write a key twice. */
export interface KvTransaction {
  readonly compares: readonly KvCompare[]
  readonly success: readonly KvAction[]
  readonly failure: readonly KvAction[]
}

export interface KvTransactionReply {
  readonly succeeded: boolean
  /** The revision of the change, or the current one if nothing changed. */
  readonly revision: KvRevision
  readonly results: readonly KvActionResult[]
}

/** Makes a write idempotent: a session id and a sequence number that the client counts from 1. */
export interface KvAttempt {
  readonly session: number
  /** At most SESSION_WINDOW above the lowest unacknowledged sequence. */
  readonly sequence: number
}

/** Maximum in-flight writes per session. */
export const SESSION_WINDOW = 32

export interface KvCallOptions {
  /** Longest time until the promise settles. */
  readonly deadlineMs?: number
}

export interface KvReadOptions extends KvCallOptions {
  /** 'linearizable' (default) sees all writes completed before the call. 'stale' reads the local replica, which may lag arbitrarily. */
  readonly consistency?: 'linearizable' | 'stale'
}

export interface KvWriteOptions extends KvCallOptions {
  readonly attempt?: KvAttempt
}

export interface KvGetReply {
  /** The revision at which `item` was read. */
  readonly revision: KvRevision
  readonly item: KvItem | undefined
}

export interface KvRangeRequest extends KvSpan {
  /** At most `rangePairsMax`, which is the default. A page ends earlier at `rangeBytesMax`. */
  readonly limit?: number
  /** Values are left empty. */
  readonly keysOnly?: boolean
  /** Lets a shard read `limit` pairs at once. Otherwise its pages are short, in case every value has the maximum size. */
  readonly hasSmallValues?: boolean
}

export interface KvRangeReply {
  /** The page is a snapshot at this revision or later, so a watch from `revision + 1` misses nothing. */
  readonly revision: KvRevision
  /** In the order of keys. */
  readonly items: readonly KvItem[]
  /** There are more after the last item. */
  readonly more: boolean
}

export interface KvWatchRequest extends KvSpan {
  /** The first revision to report, which may be in the future. By default, only changes after the call. */
  readonly fromRevision?: KvRevision
  readonly previousValues?: boolean
  /** The reader needs no 'progress' to resume from, so changes outside the span need not wake it. Always so in a tenant. */
  readonly skipsProgress?: boolean
}

export interface KvEvent {
  readonly kind: 'put' | 'delete'
  /** After the event. For a delete: the key as it was removed, with an empty value, and the revision of the delete. */
  readonly item: KvItem
  /** Undefined for a new key, or unless `previousValues` is set. */
  readonly previous: KvItem | undefined
}

/**
 * 'events': one revision's changes to the span, in transaction order. 'progress': everything up to the revision was reported. After
 * either, a watch can resume from `revision + 1` on any node. 'compacted': the requested history is gone and the watch ends.
 */
export type KvWatchMessage =
  | { readonly kind: 'events'; readonly revision: KvRevision; readonly events: readonly KvEvent[] }
  | { readonly kind: 'progress'; readonly revision: KvRevision }
  | { readonly kind: 'compacted'; readonly firstRevision: KvRevision }

/** A pull-based stream of one node's applied changes. The first message is 'progress'. */
export interface KvWatch extends AsyncIterable<KvWatchMessage> {
  /** Undefined at the end. After unreachable or stopping, resume on another node. One call at a time. */
  next(): Promise<KvWatchMessage | undefined>
  close(): void
}

export type KvCompareAndSetReply =
  | { readonly kind: 'done'; readonly revision: KvRevision }
  | { readonly kind: 'conflict'; readonly revision: KvRevision; readonly item: KvItem | undefined }

export interface KvClient {
  get(key: Buffer, options?: KvReadOptions): Promise<KvGetReply>
  range(request: KvRangeRequest, options?: KvReadOptions): Promise<KvRangeReply>
  put(key: Buffer, value: Buffer, options?: KvWriteOptions): Promise<{ readonly revision: KvRevision }>
  delete(key: Buffer, options?: KvWriteOptions): Promise<{ readonly revision: KvRevision; readonly deleted: number }>
  /** Atomic. Above the limits, rejects with `tooLarge` and deletes nothing. */
  deleteSpan(span: KvSpan, options?: KvWriteOptions): Promise<{ readonly revision: KvRevision; readonly deleted: number }>
  /** Sets the value, or deletes with undefined, if the key has this revision (0: does not exist). */
  compareAndSet(key: Buffer, expected: KvRevision, value: Buffer | undefined, options?: KvWriteOptions): Promise<KvCompareAndSetReply>
  transaction(transaction: KvTransaction, options?: KvWriteOptions): Promise<KvTransactionReply>
  watch(request: KvWatchRequest): KvWatch
  /** Returns a new session id. Sessions expire after an idle hour, or are evicted when there are too many. */
  openSession(options?: KvCallOptions): Promise<number>
}

/** A key-value store without history. Its revisions are unrelated to those of any other store. */
export type KvShard = Pick<KvClient, 'get' | 'range' | 'transaction' | 'openSession'>

/** One store per offset group, for state that changes too often for the root store, which every node replicates. */
export interface KvShards {
  /** A name maps to the same shard on every node. */
  of(name: string): KvShard
}
