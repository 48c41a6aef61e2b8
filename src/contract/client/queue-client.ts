// SPDX-License-Identifier: Apache-2.0
// Replicated queues. A queue's messages are records of a log, and its delivery state is a replicated table of the same log, whose
// leader dispatches. A message is ready, leased to one holder, or settled. A lease is committed before its message is delivered.
//
// One process's calls for one queue take effect in call order and at most once, across leader changes. They wait for an election;
// a promise rejects with notReady (no effect) or outcomeUnknown if the log stays without a leader. Callbacks never run inside a call.
// So that consumers never wait for publishers, the order has exceptions: settlements and credit may overtake other calls, any call
// overtakes enqueues that wait for disk space, and `acquire`, `peek` and `stats` may see the effect of later calls.
//
// The log of a memory queue has no replicas, and exists only in one process, its home. When that ends, the log is lost for good: its
// queues answer 'deleted', and their consumers end.
import type { LogFields } from '#base/port/logger'
import type { BrokerIdentity } from '../record/session.ts'
import type { LogId, Position } from './engine-client.ts'

export interface QueueId {
  readonly log: LogId
  /** A positive safe integer that is never reused, so a late request cannot affect a queue that was declared again. */
  readonly uid: number
  /** Set for a memory queue. */
  readonly home?: BrokerIdentity | undefined
}

/** The log ids of memory queues are random numbers from here on. */
export const MEMORY_QUEUE_LOGS_FROM = 2 ** 48

export const isMemoryQueueLog = (log: LogId): boolean => log >= MEMORY_QUEUE_LOGS_FROM

export interface BrowseCursor {
  readonly priority: number
  readonly position: Position
  /** The end of the log at the first page. Later messages are left out, so that browsing a busy queue finishes. */
  readonly end: Position
}

export interface BrowsePage {
  readonly messages: readonly QueueMessage[]
  /** Undefined on the last page. */
  readonly next: BrowseCursor | undefined
}

/** An absent limit means no limit. */
export interface QueueSettings {
  /** The protocol whose `QueueOwner` handles the queue's events. */
  readonly owner: string
  /** The highest priority, up to 255. Higher priorities are dispatched first. */
  readonly priorityMax?: number | undefined
  /**
   * Replaces `priorityMax` with two levels. Messages of at least this priority get two of every three deliveries, and requeued ones
   * precede both levels.
   */
  readonly highPriorityMin?: number | undefined
  /** Messages expire at the head of the queue, even without consumers. With 0, a message expires unless a consumer has credit for it. */
  readonly messageTtlMs?: number | undefined
  /** Limits on the ready messages and their payload bytes. With 'reject', held dead letters count too. */
  readonly lengthMax?: number | undefined
  readonly bytesMax?: number | undefined
  /** 'dropHead' by default. */
  readonly overflow?: 'dropHead' | 'reject' | undefined
  /** A message is discarded once it has more failed deliveries than this. */
  readonly failuresMax?: number | undefined
  /** Discarded messages stay stored until `QueueOwner.forward` has taken them. */
  readonly hasDeadLetters?: boolean | undefined
  readonly hasSingleActiveConsumer?: boolean | undefined
  /** A higher priority does not displace the active consumer. */
  readonly keepsActiveConsumer?: boolean | undefined
  /** The queue is reported as unused after its last consumer has left, if it ever had one. A recent `touch` delays that if its node died. */
  readonly isAutoDelete?: boolean | undefined
  /** The queue is reported as unused after this long without a consumer, an `acquire` or a `touch`. */
  readonly idleMsMax?: number | undefined
}

/**
 * Makes forwarding idempotent. A queue drops a message, and answers 'stored', unless its sequence exceeds the last one stored from the
 * same origin. Of an origin's messages that are enqueued in one tick, none is stored after one that was not, so a retry loses nothing.
 */
export interface Origin {
  readonly id: number
  /** Positive. */
  readonly sequence: number
}

export interface NewQueueMessage {
  /** Opaque to the queue. */
  readonly headers: Buffer
  readonly payload: Buffer
  readonly priority: number
  readonly ttlMs: number | undefined
  readonly origin: Origin | undefined
  /** The message leaves another queue, so the disk budget does not hold it back: that queue may be what uses the budget. */
  readonly isDeadLetter?: boolean | undefined
}

/**
 * 'stored': fsynced on a quorum, or in the memory of the queue's home. 'full': refused by a length limit. 'lost': the log of a memory
 * queue is lost. 'failed': not stored, or the outcome is unknown.
 */
export type EnqueueOutcome = 'stored' | 'full' | 'deleted' | 'lost' | 'failed'

export interface EnqueueListener {
  onEnqueued(tag: number, outcome: EnqueueOutcome): void
}

/** Identifies one delivery. A receipt survives elections, and is ignored once its lease has ended. */
export interface Receipt {
  readonly position: Position
  /** 1 for the first delivery. */
  readonly attempt: number
}

/** The buffers are views of a larger batch. Keep only the receipt's numbers until the message is settled. */
export interface QueueMessage extends Receipt {
  /** Earlier deliveries that ended with 'fail', or with the loss of their holder. */
  readonly failures: number
  readonly storedMs: number
  readonly headers: Buffer
  readonly payload: Buffer
}

/**
 * 'release' and 'fail' requeue a message at its original place; only 'fail' counts towards `failuresMax`. 'reject' discards it.
 * 'postpone' requeues it behind the ready messages of its priority.
 */
export type Settlement = 'accept' | 'release' | 'fail' | 'reject' | 'postpone'

export interface ConsumerOptions {
  /** Consumers of a lower priority get messages only while the others have no credit. Equal ones take turns. */
  readonly priority: number
  readonly isExclusive: boolean
}

export interface ConsumerListener {
  onMessages(messages: readonly QueueMessage[]): void
  /** Answers `SharingConsumer.watch`. Reply with credit, or with `decline`. */
  onDemand?(): void
  /** The last call. */
  onQueueDeleted(): void
}

/** A consumer starts without credit. */
export interface QueueConsumer {
  /** Each message takes one credit. Credit and settlements of one event-loop turn share a request. */
  addCredit(messages: number): void
  /** Backpressure: a bounded number of bytes may still arrive while paused. */
  setPaused(isPaused: boolean): void
  /** Leases stay with the holder. Messages may arrive until this resolves, with the number of consumers left. */
  cancel(): Promise<number>
}

/** Lets a client move a limited amount of credit between the consumers of several queues. */
export interface SharingConsumer extends QueueConsumer {
  /** Asks for one `onDemand`, when the consumer is without credit and its queue has a message for it. */
  watch(): void
  /** No credit follows the demand for now, so the queue need not keep expired or overflowing messages for this consumer. */
  decline(): void
  /** Gives up the credit, after using some if messages are ready. Add none, and start no other drain, until this resolves. */
  drain(): Promise<void>
}

/** Owns leases, as an AMQP channel does. The leases of a closed holder, or of a dead or fenced broker, end as with 'fail'. */
export interface LeaseHolder {
  /** 'inUse': exclusive access conflicts with another consumer. */
  consume(queue: QueueId, options: ConsumerOptions, listener: ConsumerListener): Promise<SharingConsumer | 'inUse' | 'deleted'>
  /** Leases up to `count` ready messages. `ready` is the number left. */
  acquire(queue: QueueId, count: number): Promise<{ readonly messages: readonly QueueMessage[]; readonly ready: number } | 'deleted'>
  settle(queue: QueueId, receipt: Receipt, settlement: Settlement): void
  /** Resolves when all earlier settlements are committed. */
  flush(): Promise<void>
  /** Ends the leases, and the remaining consumers as lost ones (D-1913). Resolves when that is committed. */
  close(): Promise<void>
}

export interface QueueStats {
  readonly ready: number
  readonly readyBytes: number
  readonly leased: number
  /** Discarded messages that have not been forwarded yet. A held one counts once per lane. */
  readonly deadLetters: number
  readonly consumers: number
  /** Totals since the queue was created. */
  readonly enqueued: number
  readonly delivered: number
  readonly accepted: number
}

/** Totals over a queue's packs. A pack stays until all of its messages are settled. */
export interface PackedMessages {
  readonly packs: number
  readonly messages: number
  readonly bytes: number
}

export interface DeadLetter extends QueueMessage {
  readonly reason: 'rejected' | 'expired' | 'overflow' | 'failures'
  /** Committed before the message is offered, so a retry has the same origin. */
  readonly origin: Origin
}

/**
 * A dead letter that cannot be forwarded is held in a lane, so that later ones pass it. The owner numbers the lanes, one per target.
 * Letters keep their order and their origin in every lane but this one, from which they return to `forward` with a new sequence.
 */
export const UNROUTABLE = 0

export interface HeldLetter extends DeadLetter {
  /** Another target or lane has the letter too. */
  readonly isCopy: boolean
}

/** A letter that the owner has finished with, except for the lanes that must hold it. */
export interface Forwarded {
  readonly letter: DeadLetter
  readonly lanes: readonly number[]
  /** A target has stored the letter, now or earlier. */
  readonly isCopy: boolean
}

export interface WaitingLetter extends QueueMessage, Pick<DeadLetter, 'reason'> {
  /** Undefined unless the letter is held. */
  readonly lane: number | undefined
}

/** A protocol's handler for its queues, called on the leader of the queue's log. A rejected call is repeated with backoff. */
export interface QueueOwner {
  /**
   * One call at a time per queue, in sequence order. Letters that are missing from the result are offered again, and so are all if the
   * result is not committed. A letter must therefore not be sent while an earlier one could still go to the same target. `lanes` are
   * not empty, so their targets must get further letters through them.
   */
  forward(queue: QueueId, letters: readonly DeadLetter[], lanes: ReadonlySet<number>): Promise<readonly Forwarded[]>
  /** Offers the first letters of a lane again. The result covers a prefix of them, and may move them to the end of any lane. */
  retry(queue: QueueId, lane: number, letters: readonly HeldLetter[]): Promise<readonly Forwarded[]>
  /** Whether `forward` would now take any of these letters out of the lane UNROUTABLE. */
  canRoute(queue: QueueId, letters: readonly DeadLetter[]): Promise<boolean>
  /** Changes whenever the answer of `canRoute` may have. */
  readonly routesVersion: number
  /** See `isAutoDelete` and `idleMsMax`. The owner deletes the queue. */
  onUnused(queue: QueueId): Promise<void>
  /** The archive that takes the queue's backlog when it is large. Undefined keeps new messages on disk; existing packs stay in use. */
  archiveOf(queue: QueueId): string | undefined
  /** Names the queue in log lines. */
  describe(queue: QueueId): LogFields
}

export interface DeleteConditions {
  readonly ifUnused?: boolean
  readonly ifEmpty?: boolean
}

/**
 * Changes the settings of existing queues. Only the process that leads a queue's log can, so the changes take effect in call order, and
 * none arrives after a leader change. The owner converges by configuring a log's queues again whenever it starts to lead the log.
 */
export interface QueueConfigurator {
  leads(log: LogId): boolean
  /** Reports the logs that this process leads, and then each start of a leadership. That follows every failed `configure` too. */
  watch(onLeading: (log: LogId) => void): void
  /**
   * Skips queues that are missing or have these settings already. Resolves when the rest are committed, or the leadership has ended.
   * Length limits apply to the stored messages, a TTL and priorities only to later ones. A new `idleMsMax` restarts the idle period.
   */
  configure(log: LogId, settingsByUid: ReadonlyMap<number, QueueSettings>): Promise<void>
}

export interface QueueClient {
  readonly configurator: QueueConfigurator
  setOwner(name: string, owner: QueueOwner): void
  /** Chooses the log for a new queue, and creates the log if necessary. */
  place(uid: number): Promise<QueueId>
  /** Makes this process the home of a new memory queue. Needs the feature `memoryQueues`. Throws notReady while it is fenced. */
  placeInMemory(uid: number): QueueId
  /** Whether the queue's log is lost. While its home does not respond, waits for the fence. */
  isLost(queue: QueueId): Promise<boolean>
  /** Idempotent. */
  create(queue: QueueId, settings: QueueSettings): Promise<void>
  /** Resolves with the number of ready messages removed. */
  delete(queue: QueueId, conditions: DeleteConditions): Promise<number | 'inUse' | 'notEmpty' | 'deleted'>
  /** Copies the message. The listener is called once. */
  enqueue(queue: QueueId, message: NewQueueMessage, listener: EnqueueListener, tag: number): void
  /** Bytes enqueued and not yet answered, for backpressure. */
  readonly pendingBytes: number
  /** A log is out of disk space, or over its budget. Enqueues to that log wait, without a timeout. */
  readonly isBlocked: boolean
  /** `onLost`: the leases have ended without `close`, for example because this broker was fenced. The holder is closed. */
  openHolder(onLost: () => void): LeaseHolder
  /** Removes the ready messages, and resolves with their number. */
  purge(queue: QueueId): Promise<number | 'deleted'>
  /** Exact counts. */
  stats(queue: QueueId): Promise<QueueStats | 'deleted'>
  /** Like `stats`, and restarts the `idleMsMax` period. */
  touch(queue: QueueId): Promise<QueueStats | 'deleted'>
  /** Undefined for a memory queue, or if the log was removed. Needs the feature `queueArchives`. */
  packed(queue: QueueId): Promise<PackedMessages | undefined>
  /** The next ready messages, without leasing them. `bytesMax` is a soft limit. */
  peek(queue: QueueId, count: number, bytesMax: number): Promise<readonly QueueMessage[] | 'deleted'>
  /**
   * A page of the ready and leased messages, by descending priority and then in the order of arrival. Consumers do not disturb the
   * cursor. Needs the feature `queueExport`.
   */
  browse(queue: QueueId, from: BrowseCursor | undefined, bytesMax: number): Promise<BrowsePage | 'deleted'>
  /** Like `peek`, for dead letters: the held ones by lane, then the others. */
  peekDeadLetters(queue: QueueId, count: number, bytesMax: number): Promise<readonly WaitingLetter[] | 'deleted'>
  /**
   * Removes the dead letters of one lane. Without a lane, removes all held ones, and the others too while their forwarding fails.
   * Resolves with their number.
   */
  purgeDeadLetters(queue: QueueId, lane?: number): Promise<number | 'deleted'>
  /** An owner's queues in the logs that this process leads, for metrics and for finding orphans. */
  led(owner: string): Iterable<QueueId & QueueStats>
}
