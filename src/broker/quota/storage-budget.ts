// SPDX-License-Identifier: Apache-2.0
// Decides what a tenant may still store under `stored_bytes`, from the last measurement of its logs and the live size of its metadata.
import type { CopyKind, StorageGuard } from '#contract/client/quota-guard'

/** The part of the quota that a full tenant's clients may add as will messages and subscriptions, so that consumers can connect. */
const RESERVE_PART = 0.5
/** Copies that may free space in turn, or that no consumer frees, continue up to this multiple of the quota (D-2893). */
const OVERDRAFT_FACTOR = 2

export interface StorageFacts {
  /** Infinity without a quota. */
  readonly bytesMax: number
  readonly dropsOldest: boolean
  /** `count_all_bytes`. */
  readonly countsAll: boolean
  readonly logBytes: number
  /** The part of `logBytes` that is in queues. */
  readonly queueBytes: number
  readonly processCount: number
}

const UNLIMITED = Number.POSITIVE_INFINITY

export class StorageBudget implements StorageGuard {
  /** Whether messages for topics are refused. */
  isFull = false
  /** Whether pinned messages are refused: those in queues and in the metadata, which "drop-oldest" cannot drop. */
  isPinnedFull = false
  readonly #remeasure: () => void
  readonly #sources: (() => number)[] = []
  #facts: StorageFacts = { bytesMax: UNLIMITED, dropsOldest: false, countsAll: false, logBytes: 0, queueBytes: 0, processCount: 1 }
  /** This process's part of what was free at the last measurement, less what it has written since. */
  #bytesUntilMeasurement = UNLIMITED
  /** The copies made since the last measurement. */
  #copiedBytes = 0
  /** Taken from the reserve since the tenant became full. */
  #reservedBytes = 0

  constructor(remeasure: () => void) {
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

  get copiedBytesMax(): number {
    return this.#facts.countsAll ? this.#facts.bytesMax : UNLIMITED
  }

  update(facts: StorageFacts): void {
    this.#facts = facts
    this.#copiedBytes = 0
    const freeBytes = this.#refresh()
    this.#bytesUntilMeasurement = freeBytes <= 0 ? UNLIMITED : freeBytes / facts.processCount
  }

  countMetadata(read: () => number): void {
    this.#sources.push(read)
  }

  notePublished(bytes: number): void {
    this.#bytesUntilMeasurement -= bytes
    if (this.#bytesUntilMeasurement < 0) this.#remeasure()
  }

  noteCopied(bytes: number): void {
    if (this.copiedBytesMax === UNLIMITED) return
    this.#copiedBytes += bytes
    this.notePublished(bytes)
    if (this.#copiedBytes < this.#facts.bytesMax) return
    this.isPinnedFull = true
    this.#remeasure()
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

  admitsCopy(kind: CopyKind): boolean {
    const { dropsOldest, logBytes, queueBytes } = this.#facts
    if (kind === 'stream' && dropsOldest) return true
    const bytes = (kind === 'stream' ? logBytes : queueBytes) + this.#copiedBytes
    return bytes < this.copiedBytesMax * (kind === 'queue' ? 1 : OVERDRAFT_FACTOR)
  }

  /** Returns the free bytes. */
  #refresh(): number {
    const { bytesMax, dropsOldest } = this.#facts
    const freeBytes = bytesMax === UNLIMITED ? UNLIMITED : bytesMax - this.blockingBytes
    this.isFull = freeBytes <= 0 && !dropsOldest
    this.isPinnedFull = freeBytes <= 0 || this.#copiedBytes >= bytesMax
    if (freeBytes > 0) this.#reservedBytes = 0
    return freeBytes
  }
}
