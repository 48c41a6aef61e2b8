// SPDX-License-Identifier: Apache-2.0
// The `Kv` port on RocksDB. level-rocksdb only opens the store, since its wrapper would encode every key and copy every operation. A
// write chain detects lost writes, and per-value checksums detect corruption.
//
// Compactions can fill the disk at any time, and RocksDB cannot continue its log after a failed write. The database is therefore
// reopened once there is space, and the write is retried. Reads continue meanwhile.
import * as path from 'node:path'
import type level from 'level-rocksdb'
import { assert, must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Kv, KvIterator, KvOperation, KvPair, KvRange, KvVerification } from '#base/port/kv'
import { DetachableIterator } from './detachable-iterator.ts'
import { loadRocksdb } from './rocksdb-binding.ts'
import { storeCorrupt, storeError } from './rocksdb-error.ts'
import { requireFiles, restoreChain } from './rocksdb-format.ts'
import { StoreGuard, type StoreGuardOptions } from './rocksdb-guard.ts'
import { type PairValidator, RocksdbIterator } from './rocksdb-iterator.ts'
import { checkTables, listTables } from './rocksdb-table.ts'
import { deprioritizeBackgroundThreads } from './rocksdb-threads.ts'
import { PairVerifier } from './rocksdb-verifier.ts'
import { RocksdbWriter } from './rocksdb-writer.ts'

const MIB = 1024 * 1024
const OPEN_OPTIONS = { cacheSize: 8 * MIB, compression: true } as const
const BUFFER_BYTES = 8 * MIB
/** The default when descriptors are plentiful. */
const TABLES_OPEN_MAX = 1000

export interface RocksdbOptions extends StoreGuardOptions {
  /** Tables that stay open; others are opened when they are read. */
  readonly tablesOpenMax?: number
  /** Memtable size, which also determines the size of new tables and log files. */
  readonly bufferBytes?: number
  /** With this, writes wait on a full disk instead of failing. */
  readonly space?: StoreSpace
}

interface StoreSpace {
  freeBytes(): Promise<number>
  /** Resolves when the disk has the space that opening the store takes. */
  untilEnough(): Promise<void>
  /** Syncs a small file on the same disk. Never rejects. */
  probe?(): Promise<void>
}

/** The library is loaded once, since loading may write a copy of it to the disk. */
type LoadedOptions = RocksdbOptions & { readonly openLevel: typeof level }

interface OpenDatabase {
  readonly database: level.Database
  readonly chainNumber: number
}

const REOPEN_PAUSE_MS = 250
const SCAN_POLL_MS = 5
/** Space that flushes need, and the most that one compaction is expected to. */
const FLUSH_BYTES = 4 * BUFFER_BYTES
const COMPACTION_BYTES_MAX = 2048 * MIB

/** Default scan limit. */
const SCAN_COUNT = 1000
/** Bytes that one trip to the thread pool brings back. */
const FETCH_BYTES = 64 * 1024
const LIMIT_NONE = -1

export class RocksdbKv implements Kv {
  readonly #directory: string
  readonly #options: LoadedOptions
  #database: level.Database
  #handle: level.Handle
  readonly #guard: StoreGuard
  readonly #writer: RocksdbWriter
  /** Iterators that are not closed: they must end before the database does. */
  readonly #iterators = new Set<RocksdbIterator>()
  /** The iterators that callers hold, possibly for a long time. */
  readonly #views = new Set<DetachableIterator>()
  /** Set while the handle must not be used. Never rejects. */
  #reopening: Promise<void> | undefined
  #tableBytes = 0
  #compaction: Promise<void> | undefined
  #isProbing = false
  #closed: Promise<void> | undefined

  private constructor(directory: string, options: LoadedOptions, { database, chainNumber }: OpenDatabase) {
    const { space } = options
    this.#directory = directory
    this.#options = options
    this.#database = database
    this.#handle = database._db.db
    this.#guard = new StoreGuard(directory, options, space && (() => this.#isHeldUpByDisk(space)))
    this.#writer = new RocksdbWriter(this.#handle, this.#guard, chainNumber, space && ((written) => this.#reopen(space, written)))
  }

  /**
   * Opens or creates the store; the parent directory must exist. Rejects with platformUnsupported, dataLocked, dataDamaged,
   * dataVersion, diskFull or diskFailed. Later corruption and timeouts go to `crash`.
   */
  static async open(directory: string, given: RocksdbOptions): Promise<RocksdbKv> {
    await requireFiles(directory)
    const options = { ...given, openLevel: await loadRocksdb(path.dirname(directory)) }
    const opened = await openWhenSpace(directory, options, await listTables(directory))
    deprioritizeBackgroundThreads()
    return new RocksdbKv(directory, options, opened)
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#requireUsable()
    const stored = await this.#getStored(key)
    return stored && this.#guard.unseal(key, stored)
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#requireUsable()
    if (keys.length === 0) return []
    const found = await this.#getManyStored(keys)
    return found.map((stored, at) => (stored ? this.#guard.unseal(keys[at]!, stored) : undefined))
  }

  async write(batch: readonly KvOperation[], { sync }: { readonly sync: boolean }): Promise<void> {
    this.#requireUsable()
    if (batch.length > 0 || sync) await this.#writer.write(batch, sync)
  }

  async scan(range: KvRange): Promise<readonly KvPair[]> {
    if (this.#reopening !== undefined) await this.#reopening
    const limit = range.limit ?? SCAN_COUNT
    const iterator = this.#iterate({ ...range, limit })
    try {
      return await iterator.next(limit)
    } finally {
      await iterator.close()
    }
  }

  async verify(range: KvRange): Promise<KvVerification> {
    if (this.#reopening !== undefined) await this.#reopening
    const limit = range.limit ?? SCAN_COUNT
    const verifier = new PairVerifier(this.#directory)
    const iterator = this.#iterate({ ...range, limit }, verifier)
    try {
      const pairs = await iterator.next(limit)
      return verifier.result(pairs.length < limit ? undefined : pairs.at(-1)?.key)
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
      return verifier.cutShort(range.gte)
    } finally {
      await iterator.close()
    }
  }

  iterate(range: KvRange): KvIterator {
    return new DetachableIterator(this.#reopening?.then(() => this.#iterate(range)) ?? this.#iterate(range), this.#views)
  }

  #iterate(range: KvRange, validator?: PairValidator): KvIterator {
    this.#requireUsable()
    // The range is empty, but the binding would treat an empty bound as unbounded.
    if (range.lt.length === 0 || range.limit === 0) return NO_PAIRS
    const { gte, lt, reverse = false, limit = LIMIT_NONE } = range
    const source = this.#handle.iterator({ gte, lt, reverse, limit, highWaterMark: FETCH_BYTES })
    return new RocksdbIterator(this.#guard, source, this.#iterators, limit, reverse, validator)
  }

  /** Exempt from the watchdog, since it may rewrite gigabytes. */
  async compact({ gte, lt }: KvRange): Promise<void> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#requireUsable()
    this.#compaction = promised(this.#directory, 'compact', (done) => this.#handle.compactRange(gte, lt, done))
    await this.#compaction
  }

  tableBytes(): number {
    this.#requireUsable()
    if (this.#reopening === undefined) this.#tableBytes = Number(this.#handle.getProperty('rocksdb.total-sst-files-size')) || 0
    return this.#tableBytes
  }

  /** Waits for in-flight calls. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    await this.#writer.settled()
    await Promise.allSettled([this.#compaction])
    await Promise.all(Array.from(this.#iterators, (iterator) => iterator.close()))
    this.#guard.close()
    await promised(this.#directory, 'close', (done) => this.#database.close(done))
  }

  /**
   * Whether the disk explains a stall: the probe that the previous call started still hangs, or flushes and compactions may be failing for
   * lack of space.
   */
  async #isHeldUpByDisk(space: StoreSpace): Promise<boolean> {
    if (this.#isProbing) return true
    this.#isProbing = space.probe !== undefined
    void space.probe?.().then(() => {
      this.#isProbing = false
    })
    return FLUSH_BYTES + Math.min(this.tableBytes(), COMPACTION_BYTES_MAX) > (await space.freeBytes())
  }

  async #reopen(space: StoreSpace, written: number): Promise<level.Handle> {
    await sleep(this.#options.clock, REOPEN_PAUSE_MS)
    await space.untilEnough()
    this.#reopening = this.#replaceDatabase(written)
      .catch((error: Error) => void this.#guard.fail(storeError(this.#directory, 'reopen', error)))
      .then(() => {
        this.#reopening = undefined
      })
    await this.#reopening
    this.#guard.throwIfFailed()
    return this.#handle
  }

  async #replaceDatabase(written: number): Promise<void> {
    await Promise.all(Array.from(this.#views, (view) => view.detach()))
    while (this.#iterators.size > 0) await sleep(this.#options.clock, SCAN_POLL_MS)
    // The binding itself waits for in-flight gets and compactions.
    await promised(this.#directory, 'close', (done) => this.#database.close(done))
    const { database, chainNumber } = await openWhenSpace(this.#directory, this.#options, [])
    this.#database = database
    this.#handle = database._db.db
    if (chainNumber < written) throw storeCorrupt(this.#directory, `writes after number ${chainNumber} were lost on a full disk`)
  }

  #getStored(key: Buffer): Promise<Buffer | undefined> {
    const slot = this.#guard.begin()
    return new Promise((resolve, reject) => {
      this.#handle.get(key, (error, stored) => {
        this.#guard.end(slot)
        if (!error) resolve(stored)
        else if (isNotFound(error)) resolve(undefined)
        else reject(this.#guard.error('read', error))
      })
    })
  }

  #getManyStored(keys: readonly Buffer[]): Promise<readonly (Buffer | null | undefined)[]> {
    const slot = this.#guard.begin()
    return new Promise((resolve, reject) => {
      this.#handle.getMany(keys, (error, found) => {
        this.#guard.end(slot)
        if (error) reject(this.#guard.error('read', error, keys))
        else resolve(found)
      })
    })
  }

  /** The binding does not check: a call on a closed database would be a segmentation fault. */
  #requireUsable(): void {
    this.#guard.throwIfFailed()
    assert(this.#closed === undefined, 'the store is not used after it is closed')
  }
}

const NO_PAIRS: KvIterator = Object.freeze({ next: async () => [], close: async () => {} })

async function openWhenSpace(directory: string, options: LoadedOptions, tables: readonly string[]): Promise<OpenDatabase> {
  for (;;) {
    try {
      return await openDatabase(directory, options, tables)
    } catch (error) {
      if (options.space === undefined || !isPlatformError(error, ERROR_CODES.diskFull)) throw error
      await sleep(options.clock, REOPEN_PAUSE_MS)
      await options.space.untilEnough()
    }
  }
}

/** `tables` are verified. */
async function openDatabase(directory: string, options: LoadedOptions, tables: readonly string[]): Promise<OpenDatabase> {
  const { openLevel, tablesOpenMax = TABLES_OPEN_MAX, bufferBytes = BUFFER_BYTES } = options
  let opening: level.Database | undefined
  await promised(directory, 'open', (done) => {
    opening = openLevel(directory, { ...OPEN_OPTIONS, writeBufferSize: bufferBytes, maxOpenFiles: tablesOpenMax }, done)
  })
  const database = must(opening, 'an open database has a handle')
  try {
    await checkTables(directory, tables)
    return { database, chainNumber: await restoreChain(directory, database._db.db) }
  } catch (error) {
    await promised(directory, 'close', (done) => database.close(done))
    throw error
  }
}

function promised(directory: string, operation: string, call: (done: level.Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    call((error) => (error ? reject(storeError(directory, operation, error)) : resolve()))
  })
}

/** The binding gives this error no code. */
const isNotFound = (error: Error): boolean => /^notfound/i.test(error.message)
