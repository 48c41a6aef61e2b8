// SPDX-License-Identifier: Apache-2.0
// Serializes writes and chains them so that lost writes are detectable.
//
// The binding sets `paranoid_checks = false`, so recovery silently skips a corrupt WAL record and applies later ones. To detect that,
// write n atomically puts chain key n and deletes key n - 1. An intact store has exactly one chain key; a skipped write leaves two. A
// lost tail leaves no gap, but shows as a lower applied index.
//
// The chain needs one write in flight at a time. Batches that arrive meanwhile are merged into the next write.
import type level from 'level-rocksdb'
import { readUint64, writeUint64 } from '#base/binary/bytes'
import type { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type KvOperation, LOCAL_PREFIX } from '#base/port/kv'
import type { StoreGuard } from './rocksdb-guard.ts'
import { sealedSize, sealInto, sealValue } from './rocksdb-value.ts'

const CHAIN_PREFIX = Buffer.concat([LOCAL_PREFIX, Buffer.from('chain/')])
const NUMBER_BYTES = 8
export const CHAIN_RANGE = { gte: chainKey(0), lt: Buffer.concat([LOCAL_PREFIX, Buffer.from('chain0')]) } as const
/**
 * A sentinel between application keys and the chain. The binding passes no upper bound to RocksDB, so without it a scan past the last
 * application key would step over the tombstone of every recent chain key.
 */
const BORDER_KEY = Buffer.concat([LOCAL_PREFIX, Buffer.from('border')])

/** Merging stops at this size, which bounds the latency added to the next write. */
const WRITE_BYTES_MAX = 1024 * 1024
/** Larger batches get their own allocation. */
const SCRATCH_BYTES = 512 * 1024
const NOTHING = Buffer.alloc(0)

interface WaitingBatch {
  readonly operations: readonly level.Operation[]
  readonly bytes: number
  readonly sync: boolean
  readonly resolve: () => void
  readonly reject: (error: PlatformError) => void
}

/** Opens the database again once the disk has space. Rejects unless the database has all writes up to `chainNumber`. */
export type Reopen = (chainNumber: number) => Promise<level.Handle>

export class RocksdbWriter {
  #handle: level.Handle
  #chained: level.ChainedBatch
  readonly #reopen: Reopen | undefined
  readonly #guard: StoreGuard
  /** FIFO queue, bounded by the callers' in-flight limits. */
  #waiting: WaitingBatch[] = []
  #isWriting = false
  #chainNumber: number
  #chainKey: Buffer
  /** Written once after each start, because stores from older versions lack it. */
  #hasBorder = false
  /** The first write failure. That write's durability is unknown, so no write may follow it. */
  #failure: PlatformError | undefined
  /** Reusable buffer for a batch that is submitted immediately. In use until that write completes. */
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  #last: Promise<void> = Promise.resolve()

  /** `chainNumber` is that of the last write. Without `reopen`, a full disk is a failure like any other. */
  constructor(handle: level.Handle, guard: StoreGuard, chainNumber: number, reopen?: Reopen) {
    this.#reopen = reopen
    this.#handle = handle
    this.#chained = handle.batch()
    this.#guard = guard
    this.#chainNumber = chainNumber
    this.#chainKey = chainKey(chainNumber)
  }

  /** An empty batch is written too, so that it can sync earlier ones. Keys must not change until it resolves. */
  write(batch: readonly KvOperation[], sync: boolean): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    const operations: level.Operation[] = []
    let bytes = 0
    let sealedBytes = 0
    for (const { key, value } of batch) {
      bytes += key.length
      if (value !== undefined) sealedBytes += sealedSize(value)
    }
    bytes += sealedBytes
    const scratch = this.#isWriting || sealedBytes > SCRATCH_BYTES ? Buffer.allocUnsafe(sealedBytes) : this.#scratch
    let at = 0
    for (const { key, value } of batch) {
      operations.push(value === undefined ? { type: 'del', key, value } : { type: 'put', key, value: sealInto(scratch, at, key, value) })
      if (value !== undefined) at += sealedSize(value)
    }
    const done = new Promise<void>((resolve, reject) => {
      this.#waiting.push({ operations, bytes, sync, resolve, reject })
    })
    this.#last = done
    if (!this.#isWriting) this.#writeNext()
    return done
  }

  /** Resolves when all queued writes have settled. */
  async settled(): Promise<void> {
    await Promise.allSettled([this.#last])
  }

  #writeNext(): void {
    const batches = this.#take()
    const operations = batches.length === 1 ? (batches[0]!.operations as level.Operation[]) : batches.flatMap((batch) => batch.operations)
    const previous = this.#chainKey
    this.#chainNumber++
    this.#chainKey = chainKey(this.#chainNumber)
    operations.push(linkOperation(this.#chainKey), { type: 'del', key: previous, value: undefined })
    if (!this.#hasBorder) operations.push(linkOperation(BORDER_KEY))
    this.#hasBorder = true
    this.#isWriting = true
    this.#submit(batches, operations)
  }

  #submit(batches: readonly WaitingBatch[], operations: readonly level.Operation[]): void {
    const slot = this.#guard.begin()
    this.#send(batches, operations, (error) => {
      this.#guard.end(slot)
      if (error) return this.#retryOrFail(batches, operations, this.#guard.error('write', error))
      this.#isWriting = false
      for (const batch of batches) batch.resolve()
      if (this.#waiting.length > 0) this.#writeNext()
    })
  }

  /**
   * The binding takes an operation several times faster from a chained batch than from an array. A chained batch keeps the memory of
   * its largest write, however, so large writes use an array.
   */
  #send(batches: readonly WaitingBatch[], operations: readonly level.Operation[], done: level.Done): void {
    const options = { sync: batches.some(({ sync }) => sync) }
    if (batches.some(({ bytes }) => bytes > WRITE_BYTES_MAX)) {
      this.#handle._batch(operations, options, done)
      return
    }
    const chained = this.#chained
    chained._clear()
    for (const { key, value } of operations) {
      if (value === undefined) chained._del(key)
      else chained._put(key, value)
    }
    chained._write(options, done)
  }

  /** A write that hit a full disk may have left a torn record, which reopening discards. If the record is whole, writing it again changes nothing. */
  #retryOrFail(batches: readonly WaitingBatch[], operations: readonly level.Operation[], failure: PlatformError): void {
    if (failure.code !== ERROR_CODES.diskFull || this.#reopen === undefined) {
      this.#fail(batches, failure)
      return
    }
    this.#reopen(this.#chainNumber - 1).then(
      (handle) => {
        this.#handle = handle
        this.#chained = handle.batch()
        this.#submit(batches, operations)
      },
      (error: PlatformError) => this.#fail(batches, error),
    )
  }

  /** Whole batches from the front of the queue, at least one. */
  #take(): readonly WaitingBatch[] {
    let count = 0
    for (let bytes = 0; count < this.#waiting.length && bytes < WRITE_BYTES_MAX; count++) bytes += this.#waiting[count]!.bytes
    if (count < this.#waiting.length) return this.#waiting.splice(0, count)
    const all = this.#waiting
    this.#waiting = []
    return all
  }

  #fail(batches: readonly WaitingBatch[], failure: PlatformError): void {
    this.#failure = failure
    for (const batch of batches) batch.reject(failure)
    for (const batch of this.#waiting) batch.reject(failure)
    this.#waiting = []
  }
}

export function chainKey(number: number): Buffer {
  const key = Buffer.allocUnsafe(CHAIN_PREFIX.length + NUMBER_BYTES)
  CHAIN_PREFIX.copy(key)
  writeUint64(key, number, CHAIN_PREFIX.length)
  return key
}

export const chainNumberOf = (key: Buffer): number => readUint64(key, CHAIN_PREFIX.length)

export const linkOperation = (key: Buffer): level.Operation => ({ type: 'put', key, value: sealValue(key, NOTHING) })
