// SPDX-License-Identifier: Apache-2.0
// Keeps the first rows of a replica's queue-like tables in memory: timers, delayed messages, their receipts, and retained expiries.
//
// Rows leave these tables at the front, where the store steps over every deleted row until a compaction has dropped it. A head has all
// rows before some key and follows the replica's writes, so a scan asks the store only for the rest. A cursor would not do, because a
// row can be inserted before it, as the timer of a will message without delay always is.
import { prefixEnd } from '#base/binary/bytes'
import type { Kv, KvOperation, KvPair, KvRange } from '#base/port/kv'
import { queuePrefixBytes } from '../codec/index-codec.ts'

/** About 100 timers. */
const HEAD_BYTES_MAX = 8 * 1024
/** Per replica. Each tenant has tables of its own. */
const HEADS_MAX = 256
/** The default limit of `Kv.scan`. */
const SCAN_PAIRS = 1000

/** Keys and values are kept as latin1 text, which sorts like the bytes and holds on to no larger buffer. */
const textOf = (bytes: Buffer): string => bytes.toString('latin1')
const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

export class TableHeads {
  /** By the prefix of the table's keys. */
  readonly #heads = new Map<string, Head>()

  /** Whether the range is an ascending part of one queue-like table. */
  static covers({ gte, lt, reverse }: KvRange): boolean {
    const length = queuePrefixBytes(gte)
    return length !== undefined && gte.length >= length && reverse !== true && lt.compare(prefixEnd(gte.subarray(0, length))) <= 0
  }

  /** Like `kv.scan`, for a range that `covers` accepts. Rows that change during the call may be seen in either state. */
  scan(kv: Pick<Kv, 'scan'>, range: KvRange): Promise<readonly KvPair[]> {
    const prefix = range.gte.toString('latin1', 0, queuePrefixBytes(range.gte))
    const head = this.#heads.get(prefix) ?? new Head(prefix)
    // The least recently used head comes first.
    this.#heads.delete(prefix)
    this.#heads.set(prefix, head)
    if (this.#heads.size > HEADS_MAX) this.#heads.delete(this.#heads.keys().next().value as string)
    return head.scan(kv, range)
  }

  /** Call with every batch that the replica has stored. */
  onWrites(writes: readonly KvOperation[]): void {
    if (this.#heads.size === 0) return
    for (const write of writes) {
      const length = queuePrefixBytes(write.key)
      if (length !== undefined) this.#heads.get(write.key.toString('latin1', 0, length))?.onWrite(write)
    }
  }

  /** Call when a snapshot has replaced the state. */
  clear(): void {
    this.#heads.clear()
  }
}

interface Row {
  readonly key: string
  readonly value: string
}

const sizeOf = ({ key, value }: Row): number => key.length + value.length

class Head {
  /** All rows before `#end`, in order. */
  readonly #rows: Row[] = []
  #end: string
  #bytes = 0
  /** While a scan extends the head: the writes that it may have missed. */
  #missed: KvOperation[] | undefined

  constructor(prefix: string) {
    this.#end = prefix
  }

  async scan(kv: Pick<Kv, 'scan'>, range: KvRange): Promise<readonly KvPair[]> {
    const { limit = SCAN_PAIRS } = range
    const [gte, lt] = [textOf(range.gte), textOf(range.lt)]
    if (gte > this.#end) return await kv.scan(range)
    const rows = this.#rows.slice(this.#indexOf(gte), this.#indexOf(lt)).slice(0, limit)
    const known = rows.map(({ key, value }) => ({ key: bytesOf(key), value: bytesOf(value) }))
    if (lt <= this.#end || known.length === limit) return known
    const rest = { gte: bytesOf(this.#end), lt: range.lt, limit: limit - known.length }
    return [...known, ...(await (this.#missed === undefined ? this.#extend(kv, rest) : kv.scan(rest)))]
  }

  onWrite(write: KvOperation): void {
    this.#missed?.push(write)
    this.#apply(write)
  }

  async #extend(kv: Pick<Kv, 'scan'>, range: KvRange): Promise<readonly KvPair[]> {
    const from = this.#end
    const missed: KvOperation[] = []
    this.#missed = missed
    try {
      const pairs = await kv.scan(range)
      // The head has overflowed meanwhile, and no longer reaches these rows.
      if (this.#end !== from) return pairs
      const last = pairs.length === range.limit ? pairs.at(-1) : undefined
      this.#end = last === undefined ? textOf(range.lt) : `${textOf(last.key)}\0`
      for (const write of [...pairs, ...missed]) this.#apply(write)
      return pairs
    } finally {
      this.#missed = undefined
    }
  }

  #apply(write: KvOperation): void {
    const key = textOf(write.key)
    if (key >= this.#end) return
    const at = this.#indexOf(key)
    const added = write.value === undefined ? [] : [{ key, value: textOf(write.value) }]
    for (const row of this.#rows.splice(at, Number(this.#rows[at]?.key === key), ...added)) this.#bytes -= sizeOf(row)
    for (const row of added) this.#bytes += sizeOf(row)
    while (this.#bytes > HEAD_BYTES_MAX) {
      const last = this.#rows.pop() as Row
      this.#bytes -= sizeOf(last)
      this.#end = last.key
    }
  }

  /** The index of the first row at or after `key`. */
  #indexOf(key: string): number {
    let low = 0
    for (let high = this.#rows.length; low < high; ) {
      const middle = (low + high) >>> 1
      if ((this.#rows[middle] as Row).key < key) low = middle + 1
      else high = middle
    }
    return low
  }
}
