// SPDX-License-Identifier: Apache-2.0
// Summarizes a backup's contents while it is written. Each layer implements this for its own keys.
import type { KvPair } from '#base/port/kv'

export interface Inventory {
  count(pair: KvPair): void
  /** Counts by name, and lists of named objects. */
  result(): Readonly<Record<string, unknown>>
}
