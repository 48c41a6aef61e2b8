// SPDX-License-Identifier: Apache-2.0
// Reads a table that is ordered by due time, merged across the data groups whose duties this node has.
import { keyAfter } from '#base/binary/bytes'
import type { KvPair } from '#base/port/kv'
import type { DueQueue } from '#contract/client/duty-client'
import { dueOfKey, firstKeyDueAt, type TableSummary } from '../../codec/index-codec.ts'
import { compareSuffix, type KeyRange } from '../../codec/key.ts'
import type { IndexedGroup } from './indexed-group.ts'

const PAGE = 256

interface DueTable<Entry> {
  summary(group: IndexedGroup): TableSummary
  rows(group: IndexedGroup): KeyRange
  decode(row: KvPair): Entry
}

export class DueScan<Entry> implements DueQueue<Entry> {
  readonly #groups: readonly IndexedGroup[]
  readonly #table: DueTable<Entry>

  constructor(groups: readonly IndexedGroup[], table: DueTable<Entry>) {
    this.#groups = groups
    this.#table = table
  }

  version(): string {
    let version = ''
    for (const group of this.#groups)
      if (this.#isActive(group)) version += `${group.client.keys.group}@${this.#table.summary(group).changedAt},`
    return version
  }

  async *due(nowMs: number): AsyncGenerator<readonly Entry[], void> {
    let last: Buffer | undefined
    const pageOf = async (group: IndexedGroup): Promise<readonly KvPair[]> => {
      const rows = this.#table.rows(group)
      const gte = last === undefined ? rows.gte : keyAfter(Buffer.concat([rows.gte, last.subarray(rows.gte.length)]))
      await group.client.barrier()
      return group.client.kv.scan({ gte, lt: firstKeyDueAt(rows, nowMs + 1), limit: PAGE })
    }
    for (;;) {
      const merged = (await Promise.all(this.#active().map(pageOf))).flat().sort((a, b) => compareSuffix(a.key, b.key))
      if (merged.length > 0) yield merged.slice(0, PAGE).map(this.#table.decode)
      last = merged[PAGE - 1]?.key
      if (last === undefined) return
    }
  }

  async nextAfter(nowMs: number): Promise<number> {
    const firstOf = (group: IndexedGroup): Promise<readonly KvPair[]> => {
      const rows = this.#table.rows(group)
      return group.client.kv.scan({ gte: firstKeyDueAt(rows, nowMs + 1), lt: rows.lt, limit: 1 })
    }
    return Math.min(...(await Promise.all(this.#active().map(firstOf))).flat().map(({ key }) => dueOfKey(key)))
  }

  #active(): readonly IndexedGroup[] {
    return this.#groups.filter((group) => this.#isActive(group))
  }

  #isActive(group: IndexedGroup): boolean {
    return this.#table.summary(group).count > 0 && group.hasDuties()
  }
}
