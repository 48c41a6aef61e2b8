// SPDX-License-Identifier: Apache-2.0
// A watchdog that stops the process when the store returns corrupt data or hangs.
//
// RocksDB retries a failed flush forever and stalls writes without reporting an error, so every call has a deadline. The deadline is
// extended while a full or hanging disk explains the stall, since RocksDB recovers together with the disk.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import { storeCorrupt, storeError } from './rocksdb-error.ts'
import { unsealValue } from './rocksdb-value.ts'

/** Writes may legitimately wait for flushes on a slow disk: two 64 MiB memtables at 5 MB/s take 27 s. */
const TIMEOUT_MS = 30_000
/** Timer ticks per deadline. A late call is detected within one more tick. */
const TICKS = 4
const KEY_BYTES_SHOWN = 32

export const hexOfKey = (key: Buffer): string => `key ${key.toString('hex', 0, KEY_BYTES_SHOWN)}`

export interface StoreGuardOptions {
  readonly clock: Pick<Clock, 'after'>
  /** Stops the process. */
  readonly crash: (reason: Error) => void
  /** Deadline per call; 30 s by default. */
  readonly timeoutMs?: number
  /** Selects keys on which no other data depends. Their corruption fails only the read. None by default. */
  readonly isolates?: (key: Buffer) => boolean
}

/** The tick in which a call started. */
export type CallSlot = number

export class StoreGuard {
  readonly directory: string
  readonly isolates: (key: Buffer) => boolean
  readonly #clock: Pick<Clock, 'after'>
  readonly #crash: (reason: Error) => void
  readonly #timeoutMs: number
  readonly #isHeldUpByDisk: (() => Promise<boolean>) | undefined
  /** Ticks that must pass with a working disk before a late call is fatal. */
  #graceTicks = 0
  /**
   * A ring of in-flight call counts by start tick. Counting ticks instead of time means that a suspended process does not time out on
   * resume.
   */
  readonly #calls = new Array<number>(TICKS + 1).fill(0)
  #slot: CallSlot = 0
  #timer: Timer | undefined
  #failure: PlatformError | undefined

  constructor(
    directory: string,
    { clock, crash, timeoutMs = TIMEOUT_MS, isolates = () => false }: StoreGuardOptions,
    isHeldUpByDisk?: () => Promise<boolean>,
  ) {
    this.#isHeldUpByDisk = isHeldUpByDisk
    this.directory = directory
    this.#clock = clock
    this.#crash = crash
    this.#timeoutMs = timeoutMs
    this.isolates = isolates
    this.#arm()
  }

  /** A failed store serves nothing while the process exits. */
  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  begin(): CallSlot {
    this.#calls[this.#slot]!++
    return this.#slot
  }

  end(slot: CallSlot): void {
    this.#calls[slot]!--
  }

  close(): void {
    this.#timer?.cancel()
  }

  /** Converts a call's error. Corruption is never retried, and is fatal unless all `keys` are isolated. */
  error(operation: string, cause: Error, keys: readonly Buffer[] = []): PlatformError {
    const error = storeError(this.directory, operation, cause)
    if (error.code !== ERROR_CODES.dataDamaged || (keys.length > 0 && keys.every(this.isolates))) return error
    return this.fail(error)
  }

  /** Verifies and strips the checksum. A mismatch throws dataDamaged, and is fatal unless the key is isolated. */
  unseal(key: Buffer, stored: Buffer): Buffer {
    const value = unsealValue(key, stored)
    if (value !== undefined) return value
    const error = storeCorrupt(this.directory, `the value of ${hexOfKey(key)} does not match its checksum`)
    throw this.isolates(key) ? error : this.fail(error)
  }

  #arm(): void {
    this.#timer = this.#clock.after(this.#timeoutMs / TICKS, () => this.#onTick())
  }

  #onTick(): void {
    this.#arm()
    if (this.#calls.some((count) => count > 0)) void this.#extendIfHeldUp()
    const next = (this.#slot + 1) % this.#calls.length
    if (this.#calls[next] === 0) this.#slot = next
    else if (this.#graceTicks === 0) this.fail(this.#timeoutError())
    this.#graceTicks = Math.max(0, this.#graceTicks - 1)
  }

  async #extendIfHeldUp(): Promise<void> {
    // No extension if free space cannot be measured.
    if (await this.#isHeldUpByDisk?.().catch(() => false)) this.#graceTicks = TICKS
  }

  #timeoutError(): PlatformError {
    const text =
      `the store in ${this.directory} has not answered for ${this.#timeoutMs / 1000} s: the disk is far too slow, or it failed a flush of the store, ` +
      'which blocks all writes; check the disk and the system log for I/O errors, then restart. A corrupt table does the same: then restore a backup, or rejoin the node'
    return new PlatformError(ERROR_CODES.diskFailed, text, { detail: { directory: this.directory } })
  }

  /** Ends the process, and refuses all further calls. */
  fail(error: PlatformError): PlatformError {
    if (this.#failure === undefined) {
      this.#failure = error
      this.close()
      this.#crash(error)
    }
    return error
  }
}
