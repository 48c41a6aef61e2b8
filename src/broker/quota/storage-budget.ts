// SPDX-License-Identifier: Apache-2.0
// Decides what a tenant may still store under `stored_bytes`, from the last measurement of its logs and the live size of its metadata.
import type { Clock } from '#base/port/clock'
import type { CopyKind, StorageGuard } from '#contract/client/quota-guard'
import { UnmeasuredBytes } from './unmeasured-bytes.ts'

/** The part of the quota that a full tenant's clients may add as will messages and subscriptions, so that consumers can connect. */
const RESERVE_PART = 0.5
/** The part of the quota by which copies may exceed it, so that a full tenant's backlog still reaches its consumers (D-2893). */
const HEADROOM_PART = 0.1
/** By then, every process has stopped the publishers of a full tenant, and their last messages are measured. */
const SETTLE_MS = 3_000

export interface StorageFacts {
  /** Infinity without a quota. */
  readonly bytesMax: number
  readonly dropsOldest: boolean
  /** `count_all_bytes`. */
  readonly countsAll: boolean
  readonly logBytes: number
  /** The part of `logBytes` that is in queues. */
  readonly queueBytes: number
  /** The part of `logBytes` that waits for an archive, and that "drop-oldest" therefore cannot drop. */
  readonly heldBytes: number
  /** On the monotonic clock. */
  readonly measuredMs: number
  readonly processCount: number
}

const UNLIMITED = Number.POSITIVE_INFINITY

export class StorageBudget implements StorageGuard {
  /** Whether messages for topics are refused. */
  isFull = false
  /** Whether pinned messages are refused: those in queues and in the metadata, which "drop-oldest" cannot drop. */
  isPinnedFull = false
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #remeasure: () => void
  readonly #sources: (() => number)[] = []
  #facts: StorageFacts = {
    bytesMax: UNLIMITED,
    dropsOldest: false,
    countsAll: false,
    logBytes: 0,
    queueBytes: 0,
    heldBytes: 0,
    measuredMs: 0,
    processCount: 1,
  }
  /** This process's part of what was free at the last measurement, less what it has written since. */
  #bytesUntilMeasurement = UNLIMITED
  /** As of the last refresh. */
  #freeBytes = UNLIMITED
  readonly #copies = new UnmeasuredBytes()
  #fullSinceMs: number | undefined
  /** The least that the queues have held since a full tenant settled. */
  #queueFloor: number | undefined
  /** Taken from the reserve since the tenant became full. */
  #reservedBytes = 0

  constructor(clock: Pick<Clock, 'monotonic'>, remeasure: () => void) {
    this.#clock = clock
    this.#remeasure = remeasure
  }

  get metadataBytes(): number {
    return this.#facts.countsAll ? this.#sources.reduce((sum, read) => sum + read(), 0) : 0
  }

  get usedBytes(): number {
    return this.#facts.logBytes + this.metadataBytes
  }

  /** The bytes that lead to refusals. */
  get blockingBytes(): number {
    return this.#facts.dropsOldest ? this.#facts.queueBytes + this.metadataBytes : this.usedBytes
  }

  get #limitsCopies(): boolean {
    return this.#facts.countsAll && this.#facts.bytesMax !== UNLIMITED
  }

  update(facts: StorageFacts): void {
    this.#facts = facts
    this.#copies.measured(facts.measuredMs)
    const freeBytes = this.#refresh()
    this.#bytesUntilMeasurement = freeBytes <= 0 ? UNLIMITED : freeBytes / facts.processCount
    this.#fullSinceMs = freeBytes > 0 ? undefined : (this.#fullSinceMs ?? this.#clock.monotonic())
    const isSettled = this.#fullSinceMs !== undefined && facts.measuredMs >= this.#fullSinceMs + SETTLE_MS
    this.#queueFloor = isSettled ? Math.min(this.#queueFloor ?? UNLIMITED, facts.queueBytes) : undefined
  }

  countMetadata(read: () => number): void {
    this.#sources.push(read)
  }

  notePublished(bytes: number): void {
    this.#bytesUntilMeasurement -= bytes
    if (this.#bytesUntilMeasurement < 0) this.#remeasure()
  }

  beginCopy(bytes: number): (() => void) | undefined {
    if (!this.#limitsCopies) return undefined
    this.#copies.begin(bytes)
    this.notePublished(bytes)
    this.isPinnedFull ||= this.#freeBytes <= this.#copies.total
    return () => {
      this.#copies.finish(bytes, this.#clock.monotonic())
      if (this.isPinnedFull) this.#remeasure()
    }
  }

  admitsMetadata(): boolean {
    return this.#facts.countsAll ? this.#refresh() > 0 : !this.isFull
  }

  admitsSessionState(bytes: number): boolean {
    const { countsAll, bytesMax, processCount } = this.#facts
    if (!countsAll) return true
    this.notePublished(bytes)
    if (this.admitsMetadata()) return true
    if (this.#reservedBytes + bytes > (bytesMax * RESERVE_PART) / processCount) return false
    this.#reservedBytes += bytes
    return true
  }

  copySpace(kind: CopyKind): number {
    const { bytesMax, dropsOldest, queueBytes } = this.#facts
    if (!this.#limitsCopies || (kind === 'log' && dropsOldest)) return UNLIMITED
    const headroom = bytesMax * HEADROOM_PART
    const freeBytes = this.#freeBytes
    if (kind === 'published') return headroom + Math.max(0, freeBytes - this.#copies.total)
    // Publishers may have overshot the headroom. The queues then still get as much, above the level that consumers can restore.
    const floor = kind === 'dead-letter' ? (this.#queueFloor ?? 0) : 0
    return headroom + (kind === 'log' ? freeBytes : Math.max(freeBytes, floor - queueBytes)) - this.#copies.total
  }

  /** Returns the free bytes. */
  #refresh(): number {
    const { bytesMax, dropsOldest, heldBytes } = this.#facts
    const freeBytes = bytesMax === UNLIMITED ? UNLIMITED : bytesMax - this.blockingBytes
    this.#freeBytes = freeBytes
    this.isFull = dropsOldest ? heldBytes >= bytesMax : freeBytes <= 0
    this.isPinnedFull = freeBytes <= this.#copies.total
    if (freeBytes > 0) this.#reservedBytes = 0
    return freeBytes
  }
}
