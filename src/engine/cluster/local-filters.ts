// SPDX-License-Identifier: Apache-2.0
// The reference-counted, qualified filters that have subscribers on this node. Peers are told the changes of one tick together.

/** A listener may be given a filter that it already has, or be told to drop one that it never had. */
export type FiltersListener = (kind: 'adds' | 'drops', filters: readonly string[]) => void

export class LocalFilters {
  readonly #counts = new Map<string, number>()
  readonly #listeners: FiltersListener[] = []
  #changed = new Set<string>()

  all(): Iterable<string> {
    return this.#counts.keys()
  }

  watch(listener: FiltersListener): void {
    this.#listeners.push(listener)
  }

  add(filter: string): void {
    const count = this.#counts.get(filter) ?? 0
    this.#counts.set(filter, count + 1)
    if (count === 0) this.#change(filter)
  }

  drop(filter: string): void {
    const left = (this.#counts.get(filter) ?? 0) - 1
    if (left > 0) this.#counts.set(filter, left)
    else if (this.#counts.delete(filter)) this.#change(filter)
  }

  /** Drops every reference to the filters with a prefix. */
  dropAll(prefix: string): void {
    for (const filter of this.#counts.keys()) if (filter.startsWith(prefix) && this.#counts.delete(filter)) this.#change(filter)
  }

  /** Reports the pending changes now. */
  flush(): void {
    if (this.#changed.size === 0) return
    const changed = [...this.#changed]
    this.#changed = new Set()
    const adds = changed.filter((filter) => this.#counts.has(filter))
    const drops = changed.filter((filter) => !this.#counts.has(filter))
    for (const listener of this.#listeners) {
      listener('adds', adds)
      listener('drops', drops)
    }
  }

  #change(filter: string): void {
    if (this.#changed.size === 0) queueMicrotask(() => this.flush())
    this.#changed.add(filter)
  }
}
