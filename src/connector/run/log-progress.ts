// SPDX-License-Identifier: Apache-2.0
// A connector's progress in one log. Records finish in any order; the resume offset is that of the first unfinished record.
import type { LogId, Position } from '#contract/client/engine-client'
import type { Origin, StoredRecord } from './stored-record.ts'

export class LogProgress implements Origin {
  readonly log: LogId
  /** The next offset to read. */
  next: Position
  /** Since when an open transaction has held back the record at `next`, in ms since 1970. */
  heldSinceMs: number | undefined
  /** Buffered records in offset order. The one at `#head` is the first unfinished. */
  #open: StoredRecord[] = []
  #head = 0

  constructor(log: LogId, next: Position) {
    this.log = log
    this.next = next
  }

  start(record: StoredRecord): void {
    this.#open.push(record)
  }

  finish(record: StoredRecord): void {
    record.isDone = true
    while (this.#open[this.#head]?.isDone === true) this.#head++
    if (this.#head < 1024 && this.#head < this.#open.length) return
    this.#open = this.#open.slice(this.#head)
    this.#head = 0
  }

  /** All matching records before this offset are finished. */
  get finishedUpTo(): Position {
    return this.#open[this.#head]?.position ?? this.next
  }

  /** Whether the record at `position` is read and not finished. */
  isOpen(position: Position): boolean {
    return this.#open.some((record) => record.position === position && !record.isDone)
  }

  /** The first record that is not finished. */
  get oldest(): StoredRecord | undefined {
    return this.#open[this.#head]
  }
}
