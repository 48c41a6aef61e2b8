// SPDX-License-Identifier: Apache-2.0
// Iterates over a snapshot of a key range. No pair is returned before the table blocks up to it are verified.
import type level from 'level-rocksdb'
import { assert } from '#base/assert'
import type { KvIterator, KvPair } from '#base/port/kv'
import { storeError } from './rocksdb-error.ts'
import type { StoreGuard } from './rocksdb-guard.ts'
import type { SpanCheck } from './table/live-tables.ts'
import type { TableFlaw } from './table/table-file.ts'

/** Decides how checksum mismatches and read errors are handled. */
export interface PairValidator {
  unseal(key: Buffer, stored: Buffer): Buffer
  /** `cause` is RocksDB's error, or a corrupt block. */
  error(cause: Error | TableFlaw): Error
}

export interface IteratorOptions {
  readonly range: level.RangeOptions
  readonly validator: PairValidator
  /** Undefined if the range is in no table. */
  readonly check: SpanCheck | undefined
}

const LIKELY_PAIR_BYTES = 256
/** A smaller final page is left to the garbage collector. */
const PAGE_BYTES_LEFT_MAX = 16 * 1024

export class RocksdbIterator implements KvIterator {
  readonly #guard: StoreGuard
  readonly #validator: PairValidator
  readonly #source: level.HandleIterator
  readonly #siblings: Set<RocksdbIterator>
  readonly #range: level.RangeOptions
  readonly #check: SpanCheck | undefined
  /** The blocks from the start of the range through this key are verified. */
  #verifiedTo: Buffer
  /** Pairs still to come before the limit, if there is one. */
  #pairsLeft: number
  /** The range has no more pairs. */
  #isExhausted = false
  /** Bytes consumed from the current page. */
  #pageBytes = 0
  #reading: Promise<readonly KvPair[]> | undefined
  /** After a failure the position is unknown, so reading on could skip pairs. */
  #failure: Error | undefined
  #closed: Promise<void> | undefined

  /** Stays in `siblings` until closed. */
  constructor(guard: StoreGuard, handle: level.Handle, siblings: Set<RocksdbIterator>, { range, validator, check }: IteratorOptions) {
    this.#guard = guard
    this.#validator = validator
    this.#source = handle.iterator(range)
    this.#siblings = siblings
    this.#range = range
    this.#check = check
    this.#verifiedTo = range.reverse ? range.lt : range.gte
    this.#pairsLeft = range.limit
    siblings.add(this)
  }

  next(count: number): Promise<readonly KvPair[]> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    assert(this.#closed === undefined, 'an iterator is not used after it is closed')
    assert(this.#reading === undefined, 'an iterator serves one call at a time')
    this.#reading = this.#read(count)
      .catch((error: Error) => {
        this.#failure = error
        throw error
      })
      .finally(() => {
        this.#reading = undefined
      })
    return this.#reading
  }

  close(): Promise<void> {
    this.#closed ??= this.#end()
    return this.#closed
  }

  /** Closes an iterator that its reader may still use. A read in flight completes, and later ones reject with `reason`. */
  abort(reason: Error): Promise<void> {
    this.#failure ??= reason
    return this.close()
  }

  async #read(count: number): Promise<readonly KvPair[]> {
    this.#guard.throwIfFailed()
    const pairs: KvPair[] = []
    this.#drain(pairs, count)
    while (pairs.length < count && (await this.#fetch(pairs))) this.#drain(pairs, count)
    return pairs
  }

  async #end(): Promise<void> {
    // The read's own caller handles its failure.
    if (this.#reading !== undefined) await Promise.allSettled([this.#reading])
    if (this.#pageBytes > PAGE_BYTES_LEFT_MAX && (this.#pairsLeft === 0 || this.#isExhausted)) await this.#dropPage()
    await new Promise<void>((resolve, reject) => {
      this.#source.end((error) => (error ? reject(storeError(this.#guard.directory, 'close', error)) : resolve()))
    })
    this.#siblings.delete(this)
  }

  /** Takes prefetched pairs directly from the binding's cache, which avoids a tick per pair. */
  #drain(pairs: KvPair[], count: number): void {
    const cache = this.#source.cache
    if (cache === null) return
    while (pairs.length < count && cache.length > 0) {
      const key = cache.pop() as Buffer
      pairs.push(this.#taken(key, cache.pop() as Buffer))
    }
  }

  async #fetch(pairs: KvPair[]): Promise<boolean> {
    const { gte, lt, reverse, highWaterMark } = this.#range
    const end = reverse ? gte : lt
    const check = this.#pairsLeft === 0 ? undefined : this.#check
    // RocksDB aborts the process on some corrupt blocks, so those that the page is likely to need are verified first.
    const likelyBytes = this.#pairsLeft < 0 ? highWaterMark : Math.min(highWaterMark, this.#pairsLeft * LIKELY_PAIR_BYTES)
    if (check !== undefined && !this.#source.finished) await this.#verify(check, end, likelyBytes)
    const pair = await this.#nextStored()
    // The cache ends with the page's last pair. Without a pair, the iterator has passed over the rest of the range.
    const last = pair === undefined ? end : (this.#source.cache?.[1] ?? pair.key)
    if (check !== undefined) await this.#verify(check, last, Number.POSITIVE_INFINITY)
    this.#verifiedTo = last
    if (pair === undefined) {
      this.#isExhausted = true
      return false
    }
    this.#pageBytes = 0
    pairs.push(this.#taken(pair.key, pair.value))
    return true
  }

  /** Verifies up to `bytes` of each table, from the iterator's position towards `key`. */
  async #verify(check: SpanCheck, key: Buffer, bytes: number): Promise<void> {
    const span = this.#range.reverse ? { low: key, high: this.#verifiedTo, bytes: -bytes } : { low: this.#verifiedTo, high: key, bytes }
    const slot = this.#guard.begin()
    const flaw = await check(span).finally(() => this.#guard.end(slot))
    if (flaw !== undefined) throw this.#validator.error(flaw)
  }

  #taken(key: Buffer, stored: Buffer): KvPair {
    this.#pairsLeft--
    this.#pageBytes += stored.length
    return { key, value: this.#validator.unseal(key, stored) }
  }

  /**
   * Frees the binding's native copy of the last page by reading past the end. V8 does not account for that memory, so hundreds of MiB
   * could otherwise accumulate between collections.
   *
   * Clearing `finished` forces the wrapper to call the binding. That is safe only forwards, where the chain key always follows;
   * backwards there may be no key, which the binding does not check.
   */
  async #dropPage(): Promise<void> {
    if (!this.#range.reverse) this.#source.finished = false
    await Promise.allSettled([this.#nextStored()])
  }

  #nextStored(): Promise<KvPair | undefined> {
    const slot = this.#guard.begin()
    return new Promise((resolve, reject) => {
      this.#source.next((error, key, value) => {
        this.#guard.end(slot)
        if (error) reject(this.#validator.error(error))
        else resolve(key && { key, value: value as Buffer })
      })
    })
  }
}
