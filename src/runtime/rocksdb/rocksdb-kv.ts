// SPDX-License-Identifier: Apache-2.0
// The `Kv` port on RocksDB. level-rocksdb only opens the store, since its wrapper would encode every key and copy every operation. A
// write chain detects lost writes. Checksums of values, and of the table blocks that a scan passes, detect corruption.
//
// Compactions can fill the disk at any time, and RocksDB cannot continue its log after a failed write. The database is therefore
// reopened once there is space, and the write is retried. Reads continue meanwhile.
import { readdir } from 'node:fs/promises'
import * as path from 'node:path'
import type level from 'level-rocksdb'
import { assert, must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { isPlatformError, type PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import {
  isCorruptTable,
  type Kv,
  type KvIterator,
  type KvOperation,
  type KvPair,
  type KvRange,
  type KvVerification,
  LOCAL_PREFIX,
  type SalvageIterator,
} from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import { type ScrubCursor, unpacedCursor } from '#base/port/scrub'
import { DetachableIterator } from './detachable-iterator.ts'
import { loadRocksdb } from './rocksdb-binding.ts'
import { promised, storeClosed, storeCorrupt, storeError, tableCorrupt } from './rocksdb-error.ts'
import { requireFiles, restoreChain } from './rocksdb-format.ts'
import { hexOfKey, StoreGuard, type StoreGuardOptions } from './rocksdb-guard.ts'
import { type PairValidator, RocksdbIterator } from './rocksdb-iterator.ts'
import { truncateRepeatedRecord } from './rocksdb-manifest.ts'
import { removeSalvages, Salvage } from './rocksdb-salvage.ts'
import { deprioritizeBackgroundThreads } from './rocksdb-threads.ts'
import { PairVerifier } from './rocksdb-verifier.ts'
import { RocksdbWriter } from './rocksdb-writer.ts'
import { LiveTables } from './table/live-tables.ts'
import type { TableFlaw } from './table/table-file.ts'
import { READER_FILES_MAX } from './table/table-reader.ts'

const MIB = 1024 * 1024
const OPEN_OPTIONS = { cacheSize: 8 * MIB, compression: true } as const
const BUFFER_BYTES = 8 * MIB
/** The default when descriptors are plentiful. */
const TABLES_OPEN_MAX = 1000
/** RocksDB accepts no fewer. */
const TABLES_OPEN_MIN = 20
/**
 * Startup verifies this many bytes of the newest SST files, which are next in line for compaction. RocksDB retries the compaction of a
 * corrupt file indefinitely, which ends in a write stall.
 */
const STARTUP_SCRUB_BYTES = 64 * MIB

export interface RocksdbOptions extends StoreGuardOptions {
  readonly logger: Pick<Logger, 'log'>
  /** Names the data under a key, for messages. Hexadecimal by default. */
  readonly describeKey?: (key: Buffer) => string
  /** Opens a store despite corrupt tables, in order to salvage it. It must not be written then. */
  readonly toleratesCorruption?: boolean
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
type LoadedOptions = RocksdbOptions & { readonly level: typeof level }

interface OpenDatabase {
  readonly database: level.Database
  readonly tables: LiveTables
  readonly chainNumber: number
}

const PADDING_KEY = Buffer.concat([LOCAL_PREFIX, Buffer.from('padding')])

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
const LEVELS = 7

export class RocksdbKv implements Kv {
  readonly #directory: string
  readonly #options: LoadedOptions
  #database: level.Database
  #handle: level.Handle
  #tables: LiveTables
  readonly #guard: StoreGuard
  readonly #writer: RocksdbWriter
  /** Iterators that are not closed: they must end before the database does. */
  readonly #iterators = new Set<RocksdbIterator>()
  /** The iterators that callers hold, possibly for a long time. */
  readonly #views = new Set<DetachableIterator>()
  /** Set while the handle must not be used. Never rejects. */
  #reopening: Promise<void> | undefined
  #tableBytes = 0
  /** The store's version when its directory last had no obsolete table. Every flush and compaction makes a new one. */
  #cleanVersion: string | undefined
  #knownFlaw: string | undefined
  #compaction: Promise<void> | undefined
  #isProbing = false
  #closed: Promise<void> | undefined

  private constructor(directory: string, options: LoadedOptions, { database, tables, chainNumber }: OpenDatabase) {
    const { space } = options
    this.#directory = directory
    this.#options = options
    this.#database = database
    this.#handle = database._db.db
    this.#tables = tables
    this.#guard = new StoreGuard(directory, options, space && (() => this.#isHeldUpByDisk(space)))
    this.#writer = new RocksdbWriter(this.#handle, this.#guard, chainNumber, space && ((written) => this.#reopen(space, written)))
  }

  /**
   * Opens or creates the store; the parent directory must exist. Rejects with platformUnsupported, dataLocked, dataDamaged,
   * dataVersion, diskFull or diskFailed. Later corruption and timeouts go to `crash`.
   */
  static async open(directory: string, given: RocksdbOptions): Promise<RocksdbKv> {
    await requireFiles(directory)
    const options = { ...given, level: await loadRocksdb(path.dirname(directory)) }
    const opened = await openWhenSpace(directory, options, STARTUP_SCRUB_BYTES)
    await removeSalvages(directory)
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
    assert(this.#closed === undefined, 'the store is not written after it is closed')
    this.#requireUsable()
    if (batch.length > 0 || sync) await this.#writer.write(batch, sync)
  }

  async scan(range: KvRange): Promise<readonly KvPair[]> {
    if (this.#reopening !== undefined) await this.#reopening
    const limit = range.limit ?? SCAN_COUNT
    const iterator = this.#iterate({ ...range, limit }, this.#validator(!this.#guard.isolates(range.gte)))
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
    // Backups and snapshots read across all kinds of keys, and can be repeated elsewhere.
    const open = (): KvIterator => this.#iterate(range, this.#validator(false))
    return new DetachableIterator(this.#reopening?.then(open) ?? open(), this.#views)
  }

  async scrub(cursor: ScrubCursor): Promise<readonly string[]> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#requireUsable()
    const isWhole = cursor.position === 0
    const flaws = (await this.#tables.scrub(cursor)).map((flaw) => describeFlaw(flaw, this.#options))
    if (isWhole || flaws.length > 0) this.#knownFlaw = flaws[0]
    return flaws
  }

  knownFlaw(): string | undefined {
    return this.#knownFlaw
  }

  #noteFlaw(error: PlatformError): PlatformError {
    if (isCorruptTable(error)) this.#knownFlaw ??= String(error.detail['found'])
    return error
  }

  salvage(range: KvRange): SalvageIterator {
    this.#requireUsable()
    const { space: _, ...options } = { ...this.#options, tablesOpenMax: 0, crash: () => {} }
    const open = async (directory: string): Promise<RocksdbKv> => {
      const database = await openLevel(directory, options)
      return new RocksdbKv(directory, options, {
        database,
        tables: new LiveTables(directory, options.clock, database._db.db),
        chainNumber: 0,
      })
    }
    return new Salvage(this.#directory, {
      describe: (flaw) => describeFlaw(flaw, options),
      findFlaws: async (directory) => {
        const copy = await open(directory)
        return await copy.#tables.scrub(unpacedCursor()).finally(() => copy.close())
      },
      iterate: async (directory) => {
        const copy = await open(directory)
        const pairs = copy.iterate(range)
        return { next: (count) => pairs.next(count), close: () => copy.close() }
      },
    })
  }

  /** `isFatal`: whether a corrupt table ends the process. */
  #validator(isFatal: boolean): PairValidator {
    return {
      unseal: (key, stored) => this.#guard.unseal(key, stored),
      error: (cause) => {
        const directory = this.#directory
        const error =
          cause instanceof Error ? storeError(directory, 'read', cause) : tableCorrupt(directory, describeFlaw(cause, this.#options))
        return isFatal && error.code === ERROR_CODES.dataDamaged ? this.#guard.fail(error) : this.#noteFlaw(error)
      },
    }
  }

  #iterate(range: KvRange, validator: PairValidator): KvIterator {
    this.#requireUsable()
    // The range is empty, but the binding would treat an empty bound as unbounded.
    if (range.lt.length === 0 || range.limit === 0) return NO_PAIRS
    const { gte, lt, reverse = false, limit = LIMIT_NONE } = range
    const options = { range: { gte, lt, reverse, limit, highWaterMark: FETCH_BYTES }, validator, check: this.#tables.checkOf(gte, lt) }
    return new RocksdbIterator(this.#guard, this.#handle, this.#iterators, options)
  }

  /** Exempt from the watchdog, since it may rewrite gigabytes. */
  async compact({ gte, lt }: KvRange): Promise<void> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#requireUsable()
    this.#compaction = promised(this.#directory, 'compact', (done) => this.#handle.compactRange(gte, lt, done))
    await this.#compaction
  }

  /**
   * If a point read outlasts a compaction, RocksDB keeps the compaction's inputs until its next flush. That never comes while those files
   * make a nearly full disk pause all publishers. The binding cannot ask for a flush, so this fills the memtable with a deleted value.
   */
  async removeObsoleteFiles(): Promise<void> {
    const { space, bufferBytes = BUFFER_BYTES } = this.#options
    const isOpen = (): boolean => this.#reopening === undefined && this.#closed === undefined
    const property = (name: string): string => this.#handle.getProperty(`rocksdb.${name}`)
    const count = (name: string): number => Number(property(`num-${name}`))
    const version = isOpen() ? property('current-super-version-number') : undefined
    if (version === undefined || version === this.#cleanVersion) return
    const files = await readdir(this.#directory).catch((error: Error) => Promise.reject(storeError(this.#directory, 'read', error)))
    const hasSpace = space === undefined || (await space.freeBytes()) > 2 * bufferBytes
    if (!hasSpace || !isOpen()) return
    // A running job has files that are not live yet, and an iterator keeps an older version.
    if (count('running-compactions') + count('running-flushes') > 0 || count('live-versions') > 1) return
    const liveCount = Array.from({ length: LEVELS }, (_, level) => count(`files-at-level${level}`)).reduce((sum, files) => sum + files)
    if (files.filter((name) => /^\d+\.sst$/.test(name)).length <= liveCount) {
      this.#cleanVersion = version
      return
    }
    const deletion = { key: PADDING_KEY, value: undefined }
    const padding = this.#writer.write([{ key: PADDING_KEY, value: Buffer.alloc(bufferBytes) }, deletion], false)
    // The write after the one that fills the memtable starts the flush.
    await Promise.all([padding, this.#writer.write([deletion], false)])
  }

  tableBytes(): number {
    this.#requireUsable()
    if (this.#reopening === undefined) this.#tableBytes = Number(this.#handle.getProperty('rocksdb.total-sst-files-size')) || 0
    return this.#tableBytes
  }

  async rangeBytes({ gte, lt }: KvRange): Promise<number> {
    if (this.#reopening !== undefined) await this.#reopening
    this.#requireUsable()
    return await new Promise((resolve, reject) => {
      this.#handle.approximateSize(gte, lt, (error, bytes) => (error ? reject(this.#guard.error('measure', error)) : resolve(bytes)))
    })
  }

  /** Waits for in-flight calls. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    await this.#writer.settled()
    await Promise.allSettled([this.#compaction])
    await Promise.all(Array.from(this.#iterators, (iterator) => iterator.abort(storeClosed())))
    this.#guard.close()
    await this.#tables.close()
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
    await this.#tables.close()
    const { database, tables, chainNumber } = await openWhenSpace(this.#directory, this.#options, 0)
    this.#database = database
    this.#handle = database._db.db
    this.#cleanVersion = undefined
    this.#tables = tables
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
        if (error) reject(this.#noteFlaw(this.#guard.error('read', error, keys)))
        else resolve(found)
      })
    })
  }

  /** The binding does not check: a call on a closed database would be a segmentation fault. */
  #requireUsable(): void {
    this.#guard.throwIfFailed()
    if (this.#closed !== undefined) throw storeClosed()
  }
}

const NO_PAIRS: KvIterator = Object.freeze({ next: async () => [], close: async () => {} })

async function openWhenSpace(directory: string, options: LoadedOptions, scrubBytes: number): Promise<OpenDatabase> {
  for (;;) {
    try {
      return await openDatabase(directory, options, scrubBytes)
    } catch (error) {
      if (options.space === undefined || !isPlatformError(error, ERROR_CODES.diskFull)) throw error
      // Only the first opening scrubs, and then no salvage is running.
      if (scrubBytes > 0) await removeSalvages(directory)
      await sleep(options.clock, REOPEN_PAUSE_MS)
      await options.space.untilEnough()
    }
  }
}

/** Verifies the newest tables, up to `scrubBytes`. */
async function openDatabase(directory: string, options: LoadedOptions, scrubBytes: number): Promise<OpenDatabase> {
  const database = await openLevel(directory, options).catch(async (error: unknown) => {
    const original = isPlatformError(error, ERROR_CODES.dataDamaged) ? await truncateRepeatedRecord(directory) : undefined
    if (original === undefined) throw error
    options.logger.log('warn', 'discarded a record that RocksDB wrote twice while the disk was full; no data is lost', { original })
    return await openLevel(directory, options)
  })
  const tables = new LiveTables(directory, options.clock, database._db.db)
  try {
    const [flaw] = await tables.scrubNewest(scrubBytes)
    if (flaw === undefined) return { database, tables, chainNumber: await restoreChain(directory, database._db.db) }
    if (options.toleratesCorruption === true) return { database, tables, chainNumber: 0 }
    throw tableCorrupt(directory, describeFlaw(flaw, options))
  } catch (error) {
    await tables.close()
    await promised(directory, 'close', (done) => database.close(done))
    throw error
  }
}

async function openLevel(directory: string, options: LoadedOptions): Promise<level.Database> {
  const { tablesOpenMax = TABLES_OPEN_MAX, bufferBytes = BUFFER_BYTES } = options
  const maxOpenFiles = Math.max(TABLES_OPEN_MIN, tablesOpenMax - READER_FILES_MAX)
  let opening: level.Database | undefined
  await promised(directory, 'open', (done) => {
    opening = options.level(directory, { ...OPEN_OPTIONS, writeBufferSize: bufferBytes, maxOpenFiles }, done)
  })
  return must(opening, 'an open database has a handle')
}

function describeFlaw({ table, text, part, low, high }: TableFlaw, { describeKey = hexOfKey }: RocksdbOptions): string {
  const [first, last] = [describeKey(low), describeKey(high)]
  const affected = first === last ? first : `everything from ${first} to ${last}`
  return `${table.name}: ${text}${part === 'filter' ? '' : `, which may affect ${affected}`}`
}

/** The binding gives this error no code. */
const isNotFound = (error: Error): boolean => /^notfound/i.test(error.message)
