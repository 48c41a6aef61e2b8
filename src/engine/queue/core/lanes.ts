// SPDX-License-Identifier: Apache-2.0
// The dead letters of one queue that their targets have not taken. Each is copied to a lane, which is a topic of the log and takes no
// memory per letter. Lanes are retried independently of each other and of new dead letters (D-1603).
import { backoffMs } from '#base/async/backoff'
import type { Position } from '#contract/client/engine-client'
import { type Forwarded, UNROUTABLE } from '#contract/client/queue-client'
import { type BacklogRow, encodeHeld, LANE_PRIORITY, queueTopic } from '../../log/state/queue-changes.ts'
import type { EntryBuilder } from './entry-builder.ts'

const RETRY = { initialMs: 100, maxMs: 5_000 }
const RETRY_LETTERS_MAX = 4096
/** How often unroutable letters are checked for a change of routes. */
const SCAN_PAUSE_MS_MIN = 1_000
/** A scan is followed by a pause of this many times its duration. */
const SCAN_PAUSE_FACTOR = 4
const SCAN_PAUSE_MS_MAX = 60_000
const NEVER = Number.POSITIVE_INFINITY

/** The letters before `end` have no route in this version of the owner's routes. */
export interface Scanned {
  readonly version: number
  readonly end: Position
}

/**
 * 'retry' offers a lane's first letters to their target. Unroutable letters can only leave their lane in order too, so a 'scan' looks for
 * one that has a route by now, and 'replay' then passes all of them through forwarding again.
 */
export type LaneTask = { readonly lane: Lane; readonly from: Position } & (
  | { readonly kind: 'retry'; readonly countMax: number }
  | { readonly kind: 'scan'; readonly to: Position; readonly scanned: Scanned | undefined }
  | { readonly kind: 'replay' }
)

export class Lane implements BacklogRow {
  readonly id: number
  readonly priority: number
  readonly topic: string
  readonly hasExpiry = false
  next: Position = 0
  end: Position = 0
  count = 0
  bytes = 0
  headerBytes = 0
  /** The letters before this position are being replayed. */
  replayEnd: Position = 0
  /** NEVER while a task is in flight. */
  #dueMs: number | undefined
  #startedMs = 0
  #failures = 0
  /** Doubles while the target takes letters, and is 1 while it refuses, so that polling a full queue is cheap. */
  #countMax = 1
  #scanned: Scanned | undefined

  constructor(uid: number, id: number) {
    this.id = id
    this.priority = LANE_PRIORITY + id
    this.topic = queueTopic(uid, this.priority)
  }

  /** Starts the task that is due, and returns the time of the next. */
  plan(nowMs: number, mayReplay: boolean, start: (task: LaneTask) => void): number {
    const isReplaying = this.next < this.replayEnd
    this.#dueMs ??= this.id === UNROUTABLE ? nowMs + SCAN_PAUSE_MS_MIN : 0
    if (this.#dueMs > nowMs) return this.#dueMs
    if (isReplaying && !mayReplay) return nowMs + SCAN_PAUSE_MS_MIN
    this.#dueMs = NEVER
    this.#startedMs = nowMs
    const common = { lane: this, from: this.next }
    if (this.id !== UNROUTABLE) start({ kind: 'retry', ...common, countMax: this.#countMax })
    else start(isReplaying ? { kind: 'replay', ...common } : { kind: 'scan', ...common, to: this.end, scanned: this.#scanned })
    return NEVER
  }

  /** `count` letters have left the lane for good. */
  onRetried(nowMs: number, count: number): void {
    this.#countMax = Math.max(1, Math.min(2 * count, RETRY_LETTERS_MAX))
    this.#dueMs = count > 0 ? 0 : nowMs + backoffMs(RETRY, this.#failures)
    this.#failures = count > 0 ? 0 : this.#failures + 1
  }

  /** `scanned` is undefined if a letter has a route. */
  onScanned(nowMs: number, scanned: Scanned | undefined): void {
    const pauseMs = Math.min(Math.max(SCAN_PAUSE_FACTOR * (nowMs - this.#startedMs), SCAN_PAUSE_MS_MIN), SCAN_PAUSE_MS_MAX)
    this.#scanned = scanned
    this.#dueMs = scanned === undefined ? 0 : nowMs + pauseMs
    if (scanned === undefined) this.replayEnd = this.end
  }

  onReplayed(nowMs: number): void {
    this.#dueMs = this.next < this.replayEnd ? 0 : nowMs + SCAN_PAUSE_MS_MIN
  }
}

export class Lanes {
  count = 0
  bytes = 0
  readonly #uid: number
  readonly #entry: EntryBuilder
  /** None is empty. */
  readonly #lanes = new Map<number, Lane>()

  constructor(uid: number, entry: EntryBuilder) {
    this.#uid = uid
    this.#entry = entry
  }

  get all(): ReadonlyMap<number, Lane> {
    return this.#lanes
  }

  /** After a disaster recovery, a row can reach beyond the end of the log. */
  restore({ priority, next, end, count, bytes, headerBytes }: BacklogRow): void {
    const lane = Object.assign(this.#open(priority - LANE_PRIORITY), { end: Math.min(end, this.#entry.end), headerBytes })
    this.#adjust(lane, count, bytes)
    this.skipTo(lane, next)
  }

  hold({ letter, lanes, isCopy }: Forwarded, headerBytes: number): void {
    const { reason, origin, payload } = letter
    for (const [at, id] of lanes.entries()) {
      const lane = this.#lanes.get(id) ?? this.#open(id)
      const headers = encodeHeld({ reason, sequence: origin.sequence, isCopy: isCopy || at > 0, headers: letter.headers })
      this.#entry.append(lane.topic, { expiresMs: 0, headers, payload })
      lane.end = this.#entry.end
      lane.headerBytes += headerBytes
      this.#adjust(lane, 1, payload.length)
    }
  }

  /** Removes the lane's first letter. */
  shift(lane: Lane, position: Position, size: number, headerBytes: number): void {
    lane.headerBytes -= headerBytes
    this.#adjust(lane, -1, -size)
    this.skipTo(lane, position + 1)
  }

  /** Reaching the end also corrects the totals if the log has lost records. */
  skipTo(lane: Lane, position: Position): void {
    lane.next = position
    if (position < lane.end) return
    this.#adjust(lane, -lane.count, -lane.bytes)
    this.#lanes.delete(lane.id)
  }

  #open(id: number): Lane {
    const lane = new Lane(this.#uid, id)
    lane.next = this.#entry.end
    this.#lanes.set(id, lane)
    return lane
  }

  #adjust(lane: Lane, count: number, bytes: number): void {
    lane.count += count
    lane.bytes += bytes
    this.count += count
    this.bytes += bytes
  }
}
