// SPDX-License-Identifier: Apache-2.0
// An archive in a directory: an object is the file of its name. It is written elsewhere in the same file system, synced, and renamed.
import { ignoreFailure, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { OutsideDirectory } from '#base/port/backends'
import type { ByteRange, StoredObject } from '#contract/client/pack-store'
import { type Backend, type BackendGround, misconfigured, type Place } from '../backend.ts'
import { Listing } from './listing.ts'
import { Root } from './root.ts'

/** Holds the files that are being written, by any node. */
const INCOMING = '+incoming'
/** A file there of this age was left by a crash, even if the clocks of node and NAS differ by hours. */
const LEFTOVER_AGE_MS = 86_400_000
const CLEANING_INTERVAL_MS = 3_600_000
/** Codes of the system that waiting does not mend. */
const LASTING: readonly unknown[] = ['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EISDIR', 'EXDEV']

export class DirectoryBackend implements Backend {
  readonly #ground: BackendGround
  readonly #directory: OutsideDirectory
  readonly #root: Root
  readonly #listing: Listing
  #cleansAtMs = Number.NEGATIVE_INFINITY

  constructor(ground: BackendGround, { path = '' }: Place) {
    this.#ground = ground
    this.#directory = ground.backends.directory(path)
    this.#root = new Root(ground, this.#directory, path)
    this.#listing = new Listing(this.#directory)
  }

  put(name: string, parts: readonly Buffer[], signal: AbortSignal): Promise<void> {
    return this.#put(name, parts, signal).catch(judge)
  }

  async read(name: string, ranges: readonly ByteRange[], signal: AbortSignal): Promise<readonly Buffer[] | undefined> {
    try {
      const buffers = await this.#directory.read(name, ranges, signal)
      await this.#root.noteSeen()
      return buffers
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.notFound)) return judge(error)
      await this.#root.demand(signal).catch(judge)
      return undefined
    }
  }

  async list(prefix: string, after: string, signal: AbortSignal): Promise<readonly StoredObject[]> {
    const objects = await this.#listing.page(prefix, after, signal).catch(judge)
    // Afterwards: the share may have gone in the middle of the page.
    await this.#root.demand(signal).catch(judge)
    return objects
  }

  remove(names: readonly string[], signal: AbortSignal): Promise<void> {
    return this.#remove(names, signal).catch(judge)
  }

  close(): void {}

  async #put(name: string, parts: readonly Buffer[], signal: AbortSignal): Promise<void> {
    const directory = this.#directory
    await this.#root.claim(signal)
    await directory.makeDirectory(INCOMING, signal)
    await this.#removeLeftovers(signal).catch(ignoreFailure)
    const temporary = `${INCOMING}/${this.#ground.random.bytes(12).toString('hex')}`
    const parents = parentsOf(name)
    try {
      await directory.write(temporary, parts, signal)
      for (const parent of parents) await directory.makeDirectory(parent, signal)
      await directory.rename(temporary, name, signal)
    } catch (error) {
      // Also when the call was given up: a slow or full disk must not collect a file for each attempt.
      await directory.remove(temporary, new AbortController().signal).catch(ignoreFailure)
      throw error
    }
    // All levels: whoever has made one may not have lived to sync it.
    for (const parent of ['', ...parents]) await directory.syncDirectory(parent, signal)
  }

  /** Not synced: an object that is back after a power loss is an orphan like any other. */
  async #remove(names: readonly string[], signal: AbortSignal): Promise<void> {
    await this.#root.demand(signal)
    for (const name of names) await this.#directory.remove(name, signal)
    for (const parents of new Map(names.map(parentsOf).map((all) => [all.at(-1), all])).values())
      for (const parent of parents.toReversed()) if (!(await this.#directory.removeDirectory(parent, signal))) break
  }

  async #removeLeftovers(signal: AbortSignal): Promise<void> {
    const { clock } = this.#ground
    if (clock.monotonic() < this.#cleansAtMs) return
    this.#cleansAtMs = clock.monotonic() + CLEANING_INTERVAL_MS
    for (const { name } of await this.#directory.entries(INCOMING, signal)) {
      const facts = await this.#directory.facts(`${INCOMING}/${name}`, signal)
      if (facts !== undefined && facts.modifiedMs < clock.realtime() - LEFTOVER_AGE_MS)
        await this.#directory.remove(`${INCOMING}/${name}`, signal)
    }
  }
}

/** 'a' and 'a/b' of 'a/b/c'. */
const parentsOf = (name: string): readonly string[] => [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index))

function judge(error: unknown): never {
  throw isPlatformError(error) && LASTING.includes(error.detail['errno']) ? misconfigured(error.message) : error
}
