// SPDX-License-Identifier: Apache-2.0
// An archive in a directory, with one file per object. Each is written to a temporary file, synced and renamed.
import { ignoreFailure, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ExternalDirectory } from '#base/port/backends'
import type { ByteRange, StoredObject } from '#contract/client/pack-store'
import { type ArchiveLocation, type Backend, type BackendDeps, misconfigured, type Transfer } from '../backend.ts'
import { Listing } from './listing.ts'
import { MountGuard } from './mount-guard.ts'

/** Holds the files that are being written, by any node. */
const INCOMING = '+incoming'
/** A temporary file of this age was left by a crash, even allowing for hours of clock skew with a NAS. */
const LEFTOVER_AGE_MS = 86_400_000
const CLEANING_INTERVAL_MS = 3_600_000
/** System errors that retrying cannot fix. */
const PERMANENT_CODES: readonly unknown[] = ['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EISDIR', 'EXDEV']

export class DirectoryBackend implements Backend {
  readonly #deps: BackendDeps
  readonly #directory: ExternalDirectory
  readonly #root: MountGuard
  readonly #listing: Listing
  #cleansAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: BackendDeps, { path = '' }: ArchiveLocation) {
    this.#deps = deps
    this.#directory = deps.backends.directory(path)
    this.#root = new MountGuard(deps, this.#directory, path)
    this.#listing = new Listing(this.#directory)
  }

  put(name: string, parts: readonly Buffer[], transfer: Transfer): Promise<void> {
    return this.#put(name, parts, transfer).catch(rethrowClassified)
  }

  read(name: string, ranges: readonly ByteRange[], transfer: Transfer): Promise<readonly Buffer[] | undefined> {
    return this.#read(name, ranges, transfer)
      .then((buffers) => buffers ?? this.#whileMounted(transfer.signal, () => this.#read(name, ranges, transfer)))
      .catch(rethrowClassified)
  }

  list(prefix: string, after: string, transfer: Transfer): Promise<readonly StoredObject[]> {
    return this.#whileMounted(transfer.signal, () => this.#listing.page(prefix, after, transfer)).catch(rethrowClassified)
  }

  remove(names: readonly string[], transfer: Transfer): Promise<void> {
    return this.#remove(names, transfer).catch(rethrowClassified)
  }

  close(): void {}

  /** An object's absence counts only between two checks, because the share may be unmounted or mounted again at any moment. */
  async #whileMounted<Result>(signal: AbortSignal, look: () => Promise<Result>): Promise<Result> {
    await this.#root.requireMounted(signal)
    const result = await look()
    await this.#root.requireMounted(signal)
    return result
  }

  async #read(name: string, ranges: readonly ByteRange[], { signal, progressed }: Transfer): Promise<readonly Buffer[] | undefined> {
    try {
      const buffers = await this.#directory.read(name, ranges, signal, progressed)
      await this.#root.recordSeen()
      return buffers
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.notFound)) return undefined
      throw error
    }
  }

  async #put(name: string, parts: readonly Buffer[], { signal, progressed }: Transfer): Promise<void> {
    const directory = this.#directory
    await this.#root.prepareWrite(signal)
    await directory.makeDirectory(INCOMING, signal)
    await this.#removeLeftovers(signal).catch(ignoreFailure)
    const temporary = `${INCOMING}/${this.#deps.random.bytes(12).toString('hex')}`
    const parents = parentsOf(name)
    try {
      await directory.write(temporary, parts, signal, progressed)
      for (const parent of parents) await directory.makeDirectory(parent, signal)
      await directory.rename(temporary, name, signal)
    } catch (error) {
      // Clean up even after an abort, or a slow or full disk would collect one file per attempt.
      await directory.remove(temporary, new AbortController().signal).catch(ignoreFailure)
      throw error
    }
    // Sync every level: its creator may have crashed before syncing it.
    for (const parent of ['', ...parents]) await directory.syncDirectory(parent, signal)
  }

  /** Not synced: an object that is back after a power loss is an orphan like any other. */
  async #remove(names: readonly string[], { signal, progressed }: Transfer): Promise<void> {
    await this.#root.requireMounted(signal)
    for (const name of names) {
      await this.#directory.remove(name, signal)
      progressed()
    }
    for (const parents of new Map(names.map(parentsOf).map((all) => [all.at(-1), all])).values())
      for (const parent of parents.toReversed()) if (!(await this.#directory.removeDirectory(parent, signal))) break
  }

  async #removeLeftovers(signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps
    if (clock.monotonic() < this.#cleansAtMs) return
    this.#cleansAtMs = clock.monotonic() + CLEANING_INTERVAL_MS
    for (const name of await this.#directory.entries(INCOMING, signal)) {
      const facts = await this.#directory.stat(`${INCOMING}/${name}`, signal)
      if (facts !== undefined && facts.modifiedMs < clock.realtime() - LEFTOVER_AGE_MS)
        await this.#directory.remove(`${INCOMING}/${name}`, signal)
    }
  }
}

/** Returns 'a' and 'a/b' for 'a/b/c'. */
const parentsOf = (name: string): readonly string[] => [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index))

function rethrowClassified(error: unknown): never {
  throw isPlatformError(error) && PERMANENT_CODES.includes(error.detail['errno']) ? misconfigured(error.message) : error
}
