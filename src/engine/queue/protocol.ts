// SPDX-License-Identifier: Apache-2.0
// The protocol between a process and the leader of a queue log. A connection starts with 'attach', which fences the session's earlier
// connections. The response tells how many operations the log has applied, so the client resends exactly the others (D-1102).
import { bool, bytes, type Codec, int, list, oneOf, optional, struct, text, uint, union, type ValueOf } from '#base/binary/codec'
import type { QueueMessage } from '#contract/client/queue-client'
import type { LeasePolicy, Pull } from '#contract/client/range-queue-client'
import { DEATH_REASON, LIMIT, RESULTS, SETTINGS } from '../log/state/queue-changes.ts'

/** A session's limit on unanswered operations, and on deliveries that it has not confirmed. One message may exceed it. */
export const WINDOW_BYTES = 2 * 1024 * 1024
/** What a message or an operation counts towards limits, besides its content. */
export const OVERHEAD_BYTES = 256

export const costOf = ({ headers, payload }: Pick<QueueMessage, 'headers' | 'payload'>): number =>
  OVERHEAD_BYTES + headers.length + payload.length

const POLICY: Codec<LeasePolicy> = struct({
  leaseMs: uint,
  attemptsMax: uint,
  unsettledMax: uint,
  isReadCommitted: bool,
  properties: optional(struct({ tag: text, orderingKey: text })),
})
const PULL: Codec<Pull> = struct({
  owner: text,
  count: uint,
  isBatchAligned: bool,
  bytesMax: uint,
  tags: optional(list(text)),
  isDetached: optional(bool),
})
const SETTLEMENT = oneOf(['accept', 'release', 'fail', 'reject', 'postpone'])
const BROWSE_CURSOR = struct({ priority: uint, position: uint, end: uint })
const RECEIPT = struct({ owner: text, position: uint, attempt: uint })
const RANGE_SETTLEMENT = struct({ from: uint, to: uint, action: oneOf(['accept', 'release', 'reject', 'renew', 'skip', 'revoke']) })

/** Operations are numbered implicitly, by their order. Those with a `query` are answered by an event, and can be repeated. */
const OPERATION = union({
  enqueue: {
    uid: uint,
    priority: uint,
    ttlMs: LIMIT,
    /** The message is refused unless the sequence `follows` was stored. */
    origin: optional(struct({ id: uint, sequence: uint, follows: uint })),
    headers: bytes,
    payload: bytes,
  },
  settle: { uid: uint, holder: uint, position: uint, attempt: uint, settlement: SETTLEMENT },
  /** Adds credit, which lasts as long as the connection. */
  flow: { consumer: uint, credit: uint, isPaused: bool },
  barrier: {},
  create: { uid: uint, settings: SETTINGS },
  delete: { uid: uint, ifUnused: bool, ifEmpty: bool },
  purge: { uid: uint },
  consume: { uid: uint, holder: uint, consumer: uint, priority: int, isExclusive: bool },
  cancel: { uid: uint, consumer: uint },
  close: { holder: uint },
  acquire: { uid: uint, query: uint, holder: uint, count: uint },
  stats: { uid: uint, query: uint, isUse: bool },
  peek: { uid: uint, query: uint, count: uint, bytesMax: uint },
  rangeCreate: { name: text, filter: text, start: uint, replaces: bool },
  rangeDelete: { name: text },
  rangeAcquire: { name: text, query: uint, policy: POLICY, pull: PULL },
  /** Answered once the queue has something to lease. */
  rangeWatch: { name: text, query: uint, policy: POLICY },
  rangeSettle: { name: text, owner: text, leaseMs: uint, settlements: list(RANGE_SETTLEMENT) },
  rangeRelease: { name: text, owner: text },
  rangeAccept: { name: text, receipt: RECEIPT },
  rangeDefer: { name: text, receipt: RECEIPT, leaseMs: uint },
  peekDeadLetters: { uid: uint, query: uint, count: uint, bytesMax: uint },
  purgeDeadLetters: { uid: uint, lane: optional(uint) },
  rangeRevoke: { name: text, receipts: list(RECEIPT) },
  /** Asks for one 'demand'. Like a drain, it lasts as long as the connection. */
  watch: { consumer: uint },
  /** Answered by 'drained', after which the consumer has no credit. */
  drain: { consumer: uint },
  rangeSuspend: { name: text, receipt: RECEIPT, leaseMs: uint },
  browse: { uid: uint, query: uint, from: optional(BROWSE_CURSOR), bytesMax: uint },
  /** Passes the requeued ranges that start at these positions. Needs the feature `pullExceptions`. */
  rangeAcquireExcept: { name: text, query: uint, policy: POLICY, pull: PULL, except: list(uint) },
})

export const REQUEST = union({
  /** Session 0 opens a new one. `epoch` rises with every attempt. Grants after `receivedVersion` never reached the client. */
  attach: { log: uint, session: uint, boot: uint, incarnation: uint, epoch: uint, receivedVersion: uint },
  /** `answered` counts the operations whose results have arrived, and `receivedBytes` the deliveries since the last request. */
  operations: { answered: uint, receivedBytes: uint, operations: list(OPERATION) },
})

const MESSAGE = { position: uint, attempt: uint, failures: uint, storedMs: uint, headers: bytes, payload: bytes }
const MESSAGES: Codec<readonly QueueMessage[]> = list(struct(MESSAGE))

const STATS = struct({
  ready: uint,
  readyBytes: uint,
  leased: uint,
  deadLetters: uint,
  consumers: uint,
  enqueued: uint,
  delivered: uint,
  accepted: uint,
})

/** A session's events of one entry share a frame, which ends with 'committed'. The first such frame answers 'attach'. */
export const EVENTS = list(
  union({
    committed: { session: uint, version: uint, applied: uint, results: RESULTS },
    /** The session to attach has ended, and with it its leases and consumers. */
    expired: {},
    disk: { isFull: bool },
    delivered: { consumer: uint, messages: MESSAGES },
    consumerEnded: { consumer: uint },
    acquired: { query: uint, messages: MESSAGES, ready: uint },
    stats: { query: uint, stats: STATS },
    peeked: { query: uint, messages: MESSAGES },
    deleted: { query: uint },
    unreadable: { query: uint, reason: text },
    leased: { query: uint, ranges: list(struct({ from: uint, to: uint, attempt: uint })), hasMore: bool },
    ready: { query: uint },
    /** The disk is not full, but the client must hold back all messages except dead letters until the next 'disk'. */
    overBudget: {},
    peekedDeadLetters: { query: uint, messages: list(struct({ ...MESSAGE, reason: DEATH_REASON, lane: optional(uint) })) },
    /** With `isAwaited`, the queue keeps expired and overflowing messages until the consumer's next flow. */
    demand: { consumer: uint, isAwaited: bool },
    drained: { consumer: uint },
    browsed: { query: uint, messages: MESSAGES, next: optional(BROWSE_CURSOR) },
    /** The home of a memory log does not have it any more. Answers 'attach'. */
    lost: {},
  }),
)

export type Operation = ValueOf<typeof OPERATION>
export type OperationOf<Kind extends Operation['kind']> = Extract<Operation, { readonly kind: Kind }>
/** The queries that only read the log, which the leader answers outside the dispatcher. */
export type PeekOperation = OperationOf<'peek' | 'peekDeadLetters' | 'browse'>
export type Request = ValueOf<typeof REQUEST>
export type RequestOf<Kind extends Request['kind']> = Extract<Request, { readonly kind: Kind }>
export type QueueEvent = ValueOf<typeof EVENTS>[number]
export type EventOf<Kind extends QueueEvent['kind']> = Extract<QueueEvent, { readonly kind: Kind }>

/** One direction of a connection. Frames arrive in order, and the last ones may be lost when it closes. */
export interface Endpoint<Frame> {
  send(frame: Frame): void
  close(): void
}

export type ClientEndpoint = Endpoint<readonly QueueEvent[]>
export type LeaderEndpoint = Endpoint<Request>

/** The size of the messages that a request enqueues. */
export function enqueuedBytesOf(request: Request): number {
  let total = 0
  if (request.kind === 'operations')
    for (const operation of request.operations) if (operation.kind === 'enqueue') total += costOf(operation)
  return total
}
