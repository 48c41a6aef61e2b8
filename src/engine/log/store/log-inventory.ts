// SPDX-License-Identifier: Apache-2.0
// Lists the logs and their offset ranges from a stream of store pairs, for the summary of a backup.
import type { KvPair } from '#base/port/kv'
import { ARCHIVE_KEY_KIND, PART, parseJson, partOf } from '../archived/archive-keys.ts'
import type { SeriesDefinition } from '../archived/series.ts'
import { decodeState, isStateKey, isWithin, keysFromLog, kindOfKey, logOfKey } from './key-layout.ts'

/** As in `GET /logs`. */
export interface LogOffsets {
  readonly log: number
  readonly firstOffset: number
  readonly endOffset: number
}

/** Undefined unless the pair holds the applied index of a log. */
export const logIndexOf = ({ key, value }: KvPair): number | undefined => (isStateKey(key) ? decodeState(value).appliedIndex : undefined)

const LOG_KEYS = keysFromLog(0)

const queuePacksWarning = (archive: string): string =>
  `queues have messages in the archive '${archive}', and this file only refers to them: they are deleted when they are consumed, and cannot be restored from it then. Recovery points (backup.archive) keep them`

export class LogInventory {
  readonly #logs: LogOffsets[] = []
  readonly #queueArchives = new Set<string>()

  count({ key, value }: KvPair): void {
    if (isWithin(key, LOG_KEYS) && kindOfKey(key) === ARCHIVE_KEY_KIND && partOf(key) === PART.definition) {
      const { archive, isQueue } = parseJson<SeriesDefinition>(value)
      if (isQueue) this.#queueArchives.add(archive)
    }
    if (!isStateKey(key)) return
    const { start, end } = decodeState(value)
    if (end > 0) this.#logs.push({ log: logOfKey(key), firstOffset: start, endOffset: end })
  }

  /** Logs that nothing was ever written to are left out. */
  result(): { readonly logs: readonly LogOffsets[]; readonly warnings?: readonly string[] } {
    const warnings = Array.from(this.#queueArchives, queuePacksWarning)
    return { logs: this.#logs.toSorted((a, b) => a.log - b.log), ...(warnings.length > 0 && { warnings }) }
  }
}
