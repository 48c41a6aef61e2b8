// SPDX-License-Identifier: Apache-2.0
// Range queues: queues over the records that a topic's log already has, for Kafka's share groups and RocketMQ. Consumers lease ranges
// of positions for a limited time, and read the records from the log. Settling removes no record, so a log can have many such queues.
//
// They run on the sessions and leaders of queue-client.ts, with the same guarantees: calls take effect in order and at most once, a
// lease is committed before it is returned, and a call rejects with notReady or outcomeUnknown if the log stays without a leader.
import type { LogId, Position } from './engine-client.ts'

/** Per log. */
export const RANGE_QUEUES_MAX = 1000

export interface RangeQueueId {
  readonly log: LogId
  readonly name: string
}

/** The positions in [from, to). */
export interface Range {
  readonly from: Position
  readonly to: Position
}

/** Names of user properties. */
export interface DispatchProperties {
  /** The property that `Pull.tags` selects by. */
  readonly tag: string
  /** A message is leased only after all earlier ones with the same value of this property are settled. */
  readonly orderingKey: string
}

/** Passed with each call instead of being stored, so that changing it takes no write to every log. */
export interface LeasePolicy {
  readonly leaseMs: number
  /**
   * A record is discarded when this many of its leases have ended without acceptance. A queue of single messages leases it again instead,
   * for the caller to dispose of. Grants narrow as attempts grow, and a last attempt is the only record of its grant.
   */
  readonly attemptsMax: number
  /** With this many leased or requeued records, the queue leases only requeued ones. Waiting for an ordering key does not count. */
  readonly unsettledMax: number
  /**
   * Skips aborted transactions and waits for open ones. Transaction markers are always skipped. A record that was first leased without
   * this setting is leased again even if it is aborted, so the caller must read with the same isolation.
   */
  readonly isReadCommitted: boolean
  /** Makes the queue lease single messages according to their properties. Needs `isReadCommitted`, and is the same in all calls. */
  readonly properties?: DispatchProperties | undefined
}

export interface Pull {
  readonly owner: string
  readonly count: number
  /** Allows exceeding `count` to reach the end of a packed record. */
  readonly isBatchAligned: boolean
  /** A soft limit. Requeued records count only in a queue of single messages. */
  readonly bytesMax: number
  /** The pull settles the messages that it passes in the backlog without one of these tags. Requeued messages are not filtered. */
  readonly tags?: readonly string[] | undefined
  /** Detached leases belong to no process: they last until their deadline, even if the answer to this pull is lost. */
  readonly isDetached?: boolean | undefined
  /** The consumer's name in `decline`. */
  readonly reader?: string | undefined
}

/** Retention or compaction may have removed some of its records. */
export interface LeasedRange extends Range {
  /** 1 for the first delivery. */
  readonly attempt: number
}

/** A last attempt must reach its consumer alone, or a bad record from another queue could use it up. */
export const isLastAttempt = ({ attempt }: LeasedRange, { attemptsMax }: Pick<LeasePolicy, 'attemptsMax'>): boolean =>
  attempt >= attemptsMax

export interface RangeSettlement extends Range {
  /**
   * 'renew' restarts the lease. 'skip' is for positions without a record, and 'revoke' undoes a lease whose records were not
   * delivered; these two ignore positions that the owner does not hold.
   */
  readonly action: 'accept' | 'release' | 'reject' | 'renew' | 'skip' | 'revoke'
}

/** Identifies one delivery of one message. */
export interface Receipt {
  readonly owner: string
  readonly position: Position
  readonly attempt: number
}

export type SettleOutcome = 'done' | 'notLeased' | 'deleted'

/** 'waiting' includes a requeued position, and any position in the stretch of an ordering key that waits. */
export type RangeState = 'passed' | 'in-flight' | 'waiting'

export interface RangeProgress {
  /** Everything before this position is settled or removed. */
  readonly start: Position
  /** Nothing from this position on was ever leased. */
  readonly next: Position
  /** The positions in between that are leased, requeued, or wait for their ordering key. */
  readonly unsettled: number
}

/** 'deleted': the queue or its log does not exist. */
export interface RangeQueueClient {
  /** The durable logs that may hold matching records, as far as this node knows. */
  logsOf(filter: string): readonly LogId[]
  /** The queue has the records from `start` on that match `filter`. An existing queue is kept unless `replaces` is set. */
  create(queue: RangeQueueId, options: { filter: string; start: Position; replaces: boolean }): Promise<'done' | 'full' | 'deleted'>
  /** Idempotent. */
  delete(queue: RangeQueueId): Promise<void>
  /** Leases the lowest ready positions, without waiting for new ones. Attached leases end early if this process dies or is fenced. */
  acquire(queue: RangeQueueId, policy: LeasePolicy, pull: Pull): Promise<readonly LeasedRange[] | 'deleted'>
  /** Whether `acquire` is worth calling: false from the time that one has emptied the queue until the leader reports more. */
  mayBeReady(queue: RangeQueueId, policy: LeasePolicy, reader?: string): boolean
  /**
   * The reader may not read these leased ranges, and the caller revokes their leases next. They stay in the queue for other readers,
   * and this one's pulls from this process pass them for a while.
   */
  decline(queue: RangeQueueId, policy: LeasePolicy, reader: string, ranges: readonly Range[]): void
  /** Calls `wake` when the queue may have become ready, until the returned function is called. Waiting writes nothing. */
  watch(queue: RangeQueueId, wake: () => void): () => void
  /**
   * Works from any process. `settlements` ascend and do not overlap. 'notLeased': nothing was changed, because the owner does not hold
   * one of the positions. Positions before the queue's start are ignored.
   */
  settle(queue: RangeQueueId, policy: LeasePolicy, owner: string, settlements: readonly RangeSettlement[]): Promise<SettleOutcome>
  /** Settles a message from any process. Idempotent. */
  accept(queue: RangeQueueId, receipt: Receipt): Promise<SettleOutcome>
  /** Detaches a message's lease, and makes it end after `leaseMs`. Works from any process. */
  defer(queue: RangeQueueId, receipt: Receipt, leaseMs: number): Promise<SettleOutcome>
  /** Like `defer`, and the lease no longer counts as an attempt. A later `defer` undoes that. */
  suspend(queue: RangeQueueId, receipt: Receipt, leaseMs: number): Promise<SettleOutcome>
  /** Undoes the leases of single messages that were not delivered. Unlike `settle`, it spares a later lease of the same owner. */
  revoke(queue: RangeQueueId, owner: string, messages: readonly LeasedRange[]): Promise<void>
  /** Releases what the owner has acquired through this process. */
  releaseAll(queue: RangeQueueId, owner: string): Promise<void>
  /** Read from any replica, so possibly stale. Undefined if the queue does not exist. */
  progress(queue: RangeQueueId): Promise<RangeProgress | undefined>
  /** Like `progress`, for one position. */
  stateOf(queue: RangeQueueId, position: Position): Promise<RangeState | undefined>
}
