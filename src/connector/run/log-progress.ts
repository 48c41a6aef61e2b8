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
  /** The inputs that `finishedUpTo` has passed. Saved together with that offset, they count each input once, however often it is read. */
  readonly inputs = { forwarded: 0, filtered: 0, deadLettered: 0 }
  /** Whether an earlier output of the input at `#head` is a dead letter. */
  #hasRefusedOutput = false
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

  skip({ position }: StoredRecord): void {
    this.next = position + 1
    const last = this.#open.at(-1)
    if (last === undefined) this.inputs.filtered++
    else last.filteredAfter++
  }

  finish(record: StoredRecord): void {
    record.isDone = true
    while (this.#open[this.#head]?.isDone === true) this.#advance()
    if (this.#head < 1024 && this.#head < this.#open.length) return
    this.#open = this.#open.slice(this.#head)
    this.#head = 0
  }

  #advance(): void {
    const { position, isRefused, isSkipped, filteredAfter } = this.#open[this.#head++] as StoredRecord
    this.#hasRefusedOutput ||= isRefused
    if (this.#open[this.#head]?.position === position) return
    if (this.#hasRefusedOutput) this.inputs.deadLettered++
    else if (isSkipped) this.inputs.filtered++
    else this.inputs.forwarded++
    this.inputs.filtered += filteredAfter
    this.#hasRefusedOutput = false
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
