// SPDX-License-Identifier: Apache-2.0
// The in-memory suffix of a log: contiguous entries that can be removed at either end.
import { must } from '#base/assert'
import { Ring } from '#base/collection/ring'
import type { Entry, LogIndex } from './message.ts'

export class EntryWindow {
  readonly #entries = new Ring<Entry>()
  /** Index of the oldest entry, or of the next one if the window is empty. */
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

  /** Entries [from, to), which must be in the window. */
  slice(from: LogIndex, to: LogIndex): readonly Entry[] {
    return this.#entries.slice(from - this.#first, to - this.#first)
  }

  /** Empties the window. The next entry has index `first`. */
  reset(first: LogIndex): void {
    this.#entries.clear()
    this.#first = first
  }
}
