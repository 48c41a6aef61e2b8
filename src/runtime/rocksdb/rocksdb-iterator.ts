// SPDX-License-Identifier: Apache-2.0
// Iterates over a snapshot of a key range.
import type level from 'level-rocksdb'
import { assert } from '#base/assert'
import type { KvIterator, KvPair } from '#base/port/kv'
import { storeError } from './rocksdb-error.ts'
import type { StoreGuard } from './rocksdb-guard.ts'

/** Decides how checksum mismatches and read errors are handled. */
export interface PairValidator {
  unseal(key: Buffer, stored: Buffer): Buffer
  error(operation: string, cause: Error): Error
}

/** A smaller final page is left to the garbage collector. */
const PAGE_BYTES_LEFT_MAX = 16 * 1024

export class RocksdbIterator implements KvIterator {
  readonly #guard: StoreGuard
  readonly #validator: PairValidator
  readonly #source: level.HandleIterator
  readonly #siblings: Set<RocksdbIterator>
  readonly #reverse: boolean
  /** Pairs still to come before the limit, if there is one. */
  #pairsLeft: number
  /** The range has no more pairs. */
  #isExhausted = false
  /** Bytes consumed from the current page. */
  #pageBytes = 0
  #reading: Promise<readonly KvPair[]> | undefined
  #closed: Promise<void> | undefined

  /** Stays in `siblings` until closed. `limit` and `reverse` must match those of `source`. */
  constructor(
    guard: StoreGuard,
    source: level.HandleIterator,
    siblings: Set<RocksdbIterator>,
    limit: number,
    reverse: boolean,
    validator: PairValidator = guard,
  ) {
    this.#guard = guard
    this.#validator = validator
    this.#source = source
    this.#siblings = siblings
    this.#reverse = reverse
    this.#pairsLeft = limit
    siblings.add(this)
  }

  next(count: number): Promise<readonly KvPair[]> {
    assert(this.#closed === undefined, 'an iterator is not used after it is closed')
    assert(this.#reading === undefined, 'an iterator serves one call at a time')
    this.#reading = this.#read(count).finally(() => {
      this.#reading = undefined
    })
    return this.#reading
  }

  close(): Promise<void> {
    this.#closed ??= this.#end()
    return this.#closed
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
    const pair = await this.#nextStored()
    if (pair === undefined) {
      this.#isExhausted = true
      return false
    }
    this.#pageBytes = 0
    pairs.push(this.#taken(pair.key, pair.value))
    return true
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
    if (!this.#reverse) this.#source.finished = false
    await Promise.allSettled([this.#nextStored()])
  }

  #nextStored(): Promise<KvPair | undefined> {
    const slot = this.#guard.begin()
    return new Promise((resolve, reject) => {
      this.#source.next((error, key, value) => {
        this.#guard.end(slot)
        if (error) reject(this.#validator.error('read', error))
        else resolve(key && { key, value: value as Buffer })
      })
    })
  }
}
