// SPDX-License-Identifier: Apache-2.0
// Protects a range of a group's log from compaction while a backup reads it.
import type { Entry, GroupId, LogIndex } from '../core/message.ts'
import type { ReadLog } from '../log-store.ts'

const PAGE_BYTES = 256 * 1024

export interface PinnedLog {
  /** The pinned entries up to `last`. Rejects with a PlatformError if the log has been removed or replaced by a snapshot. */
  entries(last: LogIndex): AsyncIterable<readonly Entry[]>
  release(): void
}

export class LogPins {
  #pins: readonly { readonly from: LogIndex }[] = []

  /** The first pinned index; infinite if there is none. */
  get first(): LogIndex {
    return Math.min(...this.#pins.map(({ from }) => from))
  }

  add(store: ReadLog, group: GroupId, from: LogIndex): PinnedLog {
    const pin = { from }
    this.#pins = [...this.#pins, pin]
    return {
      entries: (last) => entryPages(store, group, from, last),
      release: () => {
        this.#pins = this.#pins.filter((other) => other !== pin)
      },
    }
  }
}

/** Reads the entries from `first` to `last`, inclusive. */
export async function* entryPages(store: ReadLog, group: GroupId, first: LogIndex, last: LogIndex): AsyncGenerator<readonly Entry[], void> {
  for (let from = first; from <= last; ) {
    const entries = await store.read(group, from, last + 1, PAGE_BYTES)
    from += entries.length
    yield entries
  }
}
