// SPDX-License-Identifier: Apache-2.0
// Verifies the tables that a database currently uses.
//
// The binding's iterators do not verify block checksums. Value checksums (rocksdb-value.ts) cannot make up for that: a corrupt key drops out
// of the scanned range, and hides the keys after it. So each iterator's blocks are read once more, usually from the page cache (D-112).
import type level from 'level-rocksdb'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { type ScrubCursor, unpacedCursor } from '#base/port/scrub'
import type { BlockRange } from './block-map.ts'
import { type KeySpan, TableFile, type TableFlaw } from './table-file.ts'
import { TableReader } from './table-reader.ts'

/** A line of the property `rocksdb.sstables`: number, size, sequence numbers, and the smallest and largest key in hexadecimal. */
const LISTING = /^ (\d+):(\d+)\[[^\]]*\]\['([\dA-F]*)' [^']*'([\dA-F]*)' /gm

/** Verifies a span in each table of one snapshot, and resolves with a flaw, if any. Each span must adjoin or overlap the earlier ones. */
export type SpanCheck = (span: KeySpan) => Promise<TableFlaw | undefined>

export class LiveTables {
  readonly #reader: TableReader
  readonly #handle: level.Handle
  /** In the order of their creation. */
  #tables: readonly TableFile[] = []
  #version = ''

  constructor(directory: string, clock: Pick<Clock, 'after'>, handle: level.Handle) {
    this.#reader = new TableReader(directory, clock)
    this.#handle = handle
  }

  /** The database must be open. */
  list(): readonly TableFile[] {
    const version = this.#handle.getProperty('rocksdb.current-super-version-number')
    if (version === this.#version) return this.#tables
    const known = new Map(this.#tables.map((table) => [table.number, table]))
    const tables = Array.from(this.#handle.getProperty('rocksdb.sstables').matchAll(LISTING), ([, number, size, smallest, largest]) => {
      const keys = { smallest: Buffer.from(smallest ?? '', 'hex'), largest: Buffer.from(largest ?? '', 'hex') }
      return known.get(Number(number)) ?? new TableFile({ number: Number(number), size: Number(size), ...keys }, this.#reader)
    })
    this.#version = version
    this.#tables = tables.sort((a, b) => a.number - b.number)
    return this.#tables
  }

  /** For an iterator over [gte, lt) that is created in the same turn. Undefined if no table has such keys. */
  checkOf(gte: Buffer, lt: Buffer): SpanCheck | undefined {
    const tables = this.list().filter(({ smallest, largest }) => largest.compare(gte) >= 0 && smallest.compare(lt) < 0)
    if (tables.length === 0) return undefined
    const verified = new Map<TableFile, BlockRange>()
    const verify = async (table: TableFile, span: KeySpan): Promise<TableFlaw | undefined> => {
      if (table.largest.compare(span.low) < 0 || table.smallest.compare(span.high) > 0) return undefined
      const outcome = await table.verifySpan(span, verified.get(table)).catch(ignoreDeleted)
      if (outcome === undefined || 'text' in outcome) return outcome
      verified.set(table, outcome)
      return undefined
    }
    return async (span) => (await Promise.all(tables.map((table) => verify(table, span)))).find((flaw) => flaw !== undefined)
  }

  /** Verifies whole tables, from the one whose number is the cursor's position. Tables that are created meanwhile are left for later. */
  async scrub(cursor: ScrubCursor, tables = this.list()): Promise<readonly TableFlaw[]> {
    const flaws: TableFlaw[] = []
    for (const table of tables) {
      if (table.number < cursor.position) continue
      flaws.push(...((await table.verifyAll(cursor.pace).catch(ignoreDeleted)) ?? []))
      if (flaws.length === 0) cursor.position = table.number + 1
    }
    return flaws
  }

  /** Verifies the newest tables that together have at most this size. */
  scrubNewest(bytesMax: number): Promise<readonly TableFlaw[]> {
    let bytes = 0
    const fits = ({ size }: TableFile): boolean => {
      bytes += size
      return bytes <= bytesMax
    }
    return this.scrub(unpacedCursor(), this.list().toReversed().filter(fits).reverse())
  }

  close(): Promise<void> {
    return this.#reader.closeFiles()
  }
}

/** A table disappears only after a compaction has read it, and compactions verify checksums. */
function ignoreDeleted(error: unknown): undefined {
  if (!isPlatformError(error, ERROR_CODES.notFound)) throw error
  return undefined
}
