// SPDX-License-Identifier: Apache-2.0
// The newest part of a log, in memory: entries without a gap, taken away at both ends.
import { must } from '#base/assert'
import { Ring } from '#base/collection/ring'
import type { Entry, LogIndex } from './message.ts'

export class EntryWindow {
  readonly #entries = new Ring<Entry>()
  /** Index of the oldest entry, held or yet to come. */
  #first: LogIndex

  constructor(first: LogIndex) {
    this.#first = first
  }

  get first(): LogIndex {
    return this.#first
  }

  /** The index after the last entry. */
  get end(): LogIndex {
    return this.#first + this.#entries.size
  }

  at(index: LogIndex): Entry {
    return must(this.#entries.at(index - this.#first), 'an index in the window has an entry')
  }

  push(entry: Entry): void {
    this.#entries.push(entry)
  }

  pop(): Entry {
    return must(this.#entries.pop(), 'a window that is not empty has a last entry')
  }

  shift(): Entry {
    const entry = must(this.#entries.shift(), 'a window that is not empty has a first entry')
    this.#first++
    return entry
  }

  /** Entries [from, to), which are held. */
  slice(from: LogIndex, to: LogIndex): readonly Entry[] {
    return this.#entries.slice(from - this.#first, to - this.#first)
  }

  /** Forgets everything; the next entry is `first`. */
  reset(first: LogIndex): void {
    this.#entries.clear()
    this.#first = first
  }
}
