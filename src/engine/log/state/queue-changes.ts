// SPDX-License-Identifier: Apache-2.0
// The stored format of queue state. An entry carries a list of changes, and a row's value is the change that recreates the row.
// Changes hold absolute values: the leader decides, and replicas only record.
import {
  bool,
  bytes,
  type Codec,
  decode,
  encode,
  int,
  list,
  oneOf,
  optional,
  struct,
  text,
  uint,
  union,
  type ValueOf,
} from '#base/binary/codec'
import type { Position } from '#contract/client/engine-client'
import type { QueueSettings } from '#contract/client/queue-client'
import { corruptLog } from '../store/key-layout.ts'

const TOPIC_PREFIX = '$queue/'
/** The topic of a batch's last record, which holds the entry's changes. */
export const CHANGES_TOPIC = `${TOPIC_PREFIX}changes`

/** Each priority of a queue is a topic of the log. */
export const queueTopic = (uid: number, priority: number): string => `${TOPIC_PREFIX}${uid}/${priority}`

/** A lane of held dead letters is stored like the backlog of this priority plus its id. Needs data format 9. */
export const LANE_PRIORITY = 256

/** NaN for any other topic. */
export function parseQueueTopic(topic: string): { readonly uid: number; readonly priority: number } {
  const [, uid, priority] = topic.split('/')
  return { uid: Number(uid), priority: Number(priority) }
}

/** Saturates, because a larger limit is never reached either. */
export const LIMIT = optional<number>({
  write: (writer, value) => writer.varint(Math.min(Math.ceil(value), Number.MAX_SAFE_INTEGER)),
  read: uint.read,
})

const BASIC_SETTINGS: Codec<Omit<QueueSettings, 'owner'>> = struct({
  priorityMax: LIMIT,
  messageTtlMs: LIMIT,
  lengthMax: LIMIT,
  bytesMax: LIMIT,
  overflow: oneOf([undefined, 'dropHead', 'reject']),
  failuresMax: LIMIT,
  hasDeadLetters: optional(bool),
  hasSingleActiveConsumer: optional(bool),
  isAutoDelete: optional(bool),
  idleMsMax: LIMIT,
})
const ORDER_SETTINGS = struct({ highPriorityMin: LIMIT, keepsActiveConsumer: optional(bool) })

/** The order settings need data format 9. If one is set, they come first, after an empty string in the place of the owner. */
export const SETTINGS: Codec<QueueSettings> = {
  write(writer, settings) {
    const { highPriorityMin, keepsActiveConsumer } = settings
    if (highPriorityMin !== undefined || keepsActiveConsumer !== undefined) {
      text.write(writer, '')
      ORDER_SETTINGS.write(writer, { highPriorityMin, keepsActiveConsumer })
    }
    text.write(writer, settings.owner)
    BASIC_SETTINGS.write(writer, settings)
  },
  read(reader) {
    const owner = text.read(reader)
    if (owner !== '') return { owner, ...BASIC_SETTINGS.read(reader) }
    return { ...ORDER_SETTINGS.read(reader), owner: text.read(reader), ...BASIC_SETTINGS.read(reader) }
  },
}

/** The messages of one priority that were never delivered: all records of the topic in [next, end). Never empty. */
export interface BacklogRow {
  readonly priority: number
  readonly next: Position
  readonly end: Position
  readonly count: number
  /** Payload bytes. */
  readonly bytes: number
  /** For the storage quota, so 0 in the default tenant. Any other value needs data format 9. */
  readonly headerBytes: number
  readonly hasExpiry: boolean
}

/**
 * A row's enumerated field also says whether `headerBytes` follows it: if so, its index is raised by the number of values. A new value
 * must therefore get indexes after both halves.
 */
const withHeaderFlag = <Value>(values: readonly Value[]) =>
  [false, true].flatMap((hasHeaderBytes) => values.map((value) => ({ value, hasHeaderBytes })))

const EXPIRY_VARIANTS = withHeaderFlag([false, true])

const BACKLOG: Codec<BacklogRow> = {
  write(writer, row) {
    writer.varint(row.priority).varint(row.next).varint(row.end).varint(row.count).varint(row.bytes)
    if (row.headerBytes > 0) writer.varint(Number(row.hasExpiry) + 2).varint(row.headerBytes)
    else bool.write(writer, row.hasExpiry)
  },
  read(reader) {
    const priority = reader.varint()
    const next = reader.varint()
    const end = reader.varint()
    const count = reader.varint()
    const bytes = reader.varint()
    const { value: hasExpiry, hasHeaderBytes } = reader.oneOf(EXPIRY_VARIANTS)
    return { priority, next, end, count, bytes, hasExpiry, headerBytes: hasHeaderBytes ? reader.varint() : 0 }
  },
}

const DEATH_REASONS = ['rejected', 'expired', 'overflow', 'failures'] as const
export const DEATH_REASON = oneOf(DEATH_REASONS)

/** The headers of a record in a lane, around those of the message. */
const HELD = struct({ reason: DEATH_REASON, sequence: uint, isCopy: bool, headers: bytes })
export const encodeHeld = (held: ValueOf<typeof HELD>): Buffer => encode(HELD, held, held.headers.length + 16)
export const decodeHeld = (headers: Buffer): ValueOf<typeof HELD> =>
  decode(HELD, headers, (reason) => corruptLog(`a held dead letter ${reason}`))

/** A dead letter's status is its reason. 'postponed' is requeued at the back, and needs data format 9. */
const STATUSES = ['requeued', 'leased', ...DEATH_REASONS, 'postponed'] as const
const STATUS_VARIANTS = withHeaderFlag(STATUSES)

/** A message that has left the backlog and is not settled. */
export interface MessageRow {
  readonly position: Position
  readonly priority: number
  /** Payload bytes. */
  readonly size: number
  /** As in `BacklogRow`. */
  readonly headerBytes: number
  /** 0 for never. */
  readonly expiresMs: number
  readonly status: (typeof STATUSES)[number]
  readonly attempt: number
  readonly failures: number
  /** The owner of a lease. */
  readonly session: number
  readonly holder: number
  /** The table version that leased or postponed the message. For a dead letter, its forwarding sequence. */
  readonly serial: number
  /** A postponed message follows the positions before this one. Not stored for any other status. */
  readonly behind: number
}

/** Written out, because every delivery passes through it on every replica. */
const MESSAGE: Codec<MessageRow> = {
  write(writer, row) {
    writer.varint(row.position).varint(row.priority).varint(row.size).varint(row.expiresMs)
    const status = STATUSES.indexOf(row.status)
    if (row.headerBytes > 0) writer.varint(status + STATUSES.length).varint(row.headerBytes)
    else writer.varint(status)
    writer.varint(row.attempt).varint(row.failures).varint(row.session).varint(row.holder).varint(row.serial)
    if (row.status === 'postponed') writer.varint(row.behind)
  },
  read(reader) {
    const position = reader.varint()
    const priority = reader.varint()
    const size = reader.varint()
    const expiresMs = reader.varint()
    const { value: status, hasHeaderBytes } = reader.oneOf(STATUS_VARIANTS)
    return {
      position,
      priority,
      size,
      expiresMs,
      status,
      headerBytes: hasHeaderBytes ? reader.varint() : 0,
      attempt: reader.varint(),
      failures: reader.varint(),
      session: reader.varint(),
      holder: reader.varint(),
      serial: reader.varint(),
      behind: status === 'postponed' ? reader.varint() : 0,
    }
  },
}

const REFUSAL = oneOf([undefined, 'deleted', 'full', 'inUse', 'notEmpty', 'notLeased'])

/** The result of a session's operation: a refusal, or a count. Plain success is 0, which is neither stored nor sent. */
export type Result = number | NonNullable<ValueOf<typeof REFUSAL>>

const RESULT: Codec<Result> = {
  write(writer, result) {
    REFUSAL.write(writer, typeof result === 'number' ? undefined : result)
    if (typeof result === 'number') writer.varint(result)
  },
  read: (reader) => REFUSAL.read(reader) ?? reader.varint(),
}

/** By ascending operation number. */
export const RESULTS = list(struct({ number: uint, result: RESULT }))
export type NumberedResult = ValueOf<typeof RESULTS>[number]

/** The session of a detached lease. */
export const NO_SESSION = 0

/** Unsettled positions, requeued unless they have a lease. `session` and `version` identify the grant. */
const RANGE = {
  uid: uint,
  from: uint,
  to: uint,
  attempt: uint,
  lease: optional(struct({ owner: text, untilMs: uint, attemptsMax: uint, session: uint, version: uint })),
}

export const CHANGE = union({
  /** Starts every entry. The version counts entries. */
  header: { version: uint, lastSession: uint },
  /** A process that uses the log. `applied` counts its operations; `results` are those that it may not have received yet. */
  session: { id: uint, node: uint, boot: uint, incarnation: uint, epoch: uint, applied: uint, results: RESULTS },
  sessionEnded: { id: uint },
  created: { uid: uint, settings: SETTINGS },
  deleted: { uid: uint },
  progress: {
    uid: uint,
    /** By descending priority, and then the lanes. */
    backlogs: list(BACKLOG),
    enqueued: uint,
    delivered: uint,
    accepted: uint,
    lastDeadLetter: uint,
    lastConsumer: uint,
    activeConsumer: uint,
  },
  messages: { uid: uint, rows: list(MESSAGE), settled: list(uint) },
  /** `serial` numbers the consumers of a queue, and `id` those of a session. */
  consumer: { uid: uint, serial: uint, session: uint, holder: uint, id: uint, priority: int, isExclusive: bool },
  consumerEnded: { uid: uint, serial: uint },
  /** The last message stored from an origin. */
  origin: { uid: uint, id: uint, sequence: uint, position: uint },
  originEvicted: { uid: uint, id: uint },
  /** A range queue that was created at `start`. The leader chooses its uid, which only names its rows. */
  rangeQueue: { uid: uint, name: text, filter: text, start: uint, next: uint },
  rangeQueueDeleted: { uid: uint },
  range: RANGE,
  rangeSettled: { uid: uint, from: uint },
  /** A range of one message, with its size and the hash of its ordering key. */
  rangeMessage: { ...RANGE, bytes: uint, key: optional(uint) },
  /** The messages of an ordering key in [from, to), about `count`, are unsettled but have no rows. An empty stretch deletes the row. */
  rangeParking: { uid: uint, key: uint, from: uint, to: uint, count: uint },
  /** Replaces the settings of a queue, whose row stays a 'created'. Needs data format 9. */
  configured: { uid: uint, settings: SETTINGS },
})

export const CHANGES = list(CHANGE)

export type Change = ValueOf<typeof CHANGE>
export type ChangeOf<Kind extends Change['kind']> = Extract<Change, { readonly kind: Kind }>
