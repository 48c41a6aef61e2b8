// SPDX-License-Identifier: Apache-2.0
// Counts sessions, users and other metadata objects in a stream of stored pairs, for a backup's summary.
import type { KvPair } from '#base/port/kv'
import { COUNTED_NAMES, countedAs } from './codec/key.ts'

export class MetaObjectCounter {
  readonly #counts = new Map(COUNTED_NAMES.map((name) => [name, 0]))

  count({ key }: KvPair): void {
    const name = countedAs(key)
    if (name !== undefined) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
  }

  result(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts)
  }
}
