// SPDX-License-Identifier: Apache-2.0
// Tracks the logs whose cursors have unsaved changes, so that the cost of a save does not depend on the total number of logs.
import { LazyMap } from '#base/collection/lazy-map'
import type { LogId } from '#contract/client/engine-client'

export class DirtyLogs {
  /** Version of the last change in each log. */
  readonly #versions = new LazyMap<LogId, number>()
  #count = 0
  /** Version of the last `markAll`; 0 for none. */
  #all = 0

  /** The current version. */
  get count(): number {
    return this.#count
  }

  mark(log: LogId): void {
    this.#versions.set(log, ++this.#count)
  }

  markAll(): void {
    this.#all = ++this.#count
  }

  logs(): Iterable<LogId> {
    return this.#versions.keys()
  }

  /** Whether every log is dirty, not only those in `logs`. */
  get all(): boolean {
    return this.#all > 0
  }

  /** Clears changes up to version `count` once they are committed. Until then every save includes them, so a failed save loses nothing. */
  saved(count: number): void {
    if (this.#all <= count) this.#all = 0
    if (count >= this.#count) this.#versions.clear()
    else for (const [log, version] of this.#versions) if (version <= count) this.#versions.delete(log)
  }
}
