// SPDX-License-Identifier: Apache-2.0
// Transfers a configuration between threads or processes in chunks, so that receiving a large one does not block the event loop.
import type { LoadedConfig } from '#base/config/load'
import { isSame } from '#base/config/same-value'
import { buildConfig } from '#base/config/schema'
import type { Setting } from '#base/config/setting'
import type { ConfigResult } from './configuration.ts'

const ROWS_PER_CHUNK = 50

export type ConfigChunk =
  | Exclude<ConfigResult, { readonly kind: 'loaded' }>
  /** One setting. For an array of tables, the rows follow in separate chunks. */
  | { readonly kind: 'setting'; readonly path: string; readonly setting: Setting }
  | { readonly kind: 'rows'; readonly path: string; readonly rows: readonly object[] }

export function* configChunks(reading: ConfigResult): Iterable<ConfigChunk> {
  if (reading.kind === 'refused') return yield reading
  for (const [path, setting] of reading.settings) {
    const rows = isRows(setting.value) ? setting.value : []
    yield { kind: 'setting', path, setting: rows.length === 0 ? setting : { ...setting, value: [] } }
    for (let from = 0; from < rows.length; from += ROWS_PER_CHUNK)
      yield { kind: 'rows', path, rows: rows.slice(from, from + ROWS_PER_CHUNK) }
  }
}

const isRows = (value: unknown): value is readonly object[] => Array.isArray(value) && typeof value[0] === 'object'

/**
 * Reassembles the chunks. Unchanged rows reuse the running configuration's objects, which saves memory and makes comparing the two
 * fast.
 */
export class ConfigAssembler {
  readonly #running: LoadedConfig
  readonly #settings = new Map<string, Setting>()
  readonly #lists = new Map<string, object[]>()
  #refused: ConfigResult | undefined

  constructor(running: LoadedConfig) {
    this.#running = running
  }

  add(piece: ConfigChunk): void {
    if (piece.kind === 'refused') this.#refused = piece
    else if (piece.kind === 'setting') this.#settings.set(piece.path, piece.setting)
    else {
      const list = this.#lists.get(piece.path) ?? []
      this.#lists.set(piece.path, list)
      const known = this.#runningRows(piece.path)
      for (const row of piece.rows) {
        const before = known[list.length]
        list.push(before !== undefined && isSame(before, row) ? before : Object.freeze(row))
      }
    }
  }

  finish(): ConfigResult {
    if (this.#refused !== undefined) return this.#refused
    for (const [path, rows] of this.#lists) {
      const [setting, known] = [this.#settings.get(path), this.#runningRows(path)]
      const isKnown = rows.length === known.length && rows.every((row, index) => row === known[index])
      if (setting !== undefined) this.#settings.set(path, { ...setting, value: isKnown ? known : Object.freeze(rows) })
    }
    const settings = this.#settings
    return { kind: 'loaded', settings, config: buildConfig((path) => settings.get(path)?.value) }
  }

  #runningRows(path: string): readonly object[] {
    const value = this.#running.settings.get(path)?.value
    return isRows(value) ? value : []
  }
}
