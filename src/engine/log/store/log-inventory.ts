// SPDX-License-Identifier: Apache-2.0
// Lists the logs and their offset ranges from a stream of store pairs, for the summary of a backup.
import type { KvPair } from '#base/port/kv'
import { decodeState, isStateKey, logOfKey } from './key-layout.ts'

/** As in `GET /logs`. */
export interface LogOffsets {
  readonly log: number
  readonly firstOffset: number
  readonly endOffset: number
}

/** Undefined unless the pair holds the applied index of a log. */
export const logIndexOf = ({ key, value }: KvPair): number | undefined => (isStateKey(key) ? decodeState(value).appliedIndex : undefined)

export class LogInventory {
  readonly #logs: LogOffsets[] = []

  count({ key, value }: KvPair): void {
    if (!isStateKey(key)) return
    const { start, end } = decodeState(value)
    if (end > 0) this.#logs.push({ log: logOfKey(key), firstOffset: start, endOffset: end })
  }

  /** Logs that nothing was ever written to are left out. */
  result(): { readonly logs: readonly LogOffsets[] } {
    return { logs: this.#logs.toSorted((a, b) => a.log - b.log) }
  }
}
