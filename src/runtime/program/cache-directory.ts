// SPDX-License-Identifier: Apache-2.0
// A directory of code cache entries. They are executable code, so whatever another user could have written is ignored (D-3201).
import {
  closeSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  type Stats,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { CacheStore, Distrust } from './code-cache.ts'

const WRITABLE_BY_OTHERS = 0o022

export class CacheDirectory implements CacheStore {
  readonly #path: string
  readonly #owner: number
  #isReadable: boolean
  #isWritable: boolean
  #distrust: Distrust | undefined

  /** Only the user `owner` is trusted, and only that user's processes write. */
  constructor(path: string, owner: number) {
    this.#path = path
    this.#owner = owner
    this.#isReadable = this.#isTrustedDirectory()
    this.#isWritable = owner === process.geteuid?.()
  }

  get distrust(): Distrust | undefined {
    return this.#distrust
  }

  read(key: string): Buffer | undefined {
    if (!this.#isReadable) return undefined
    const path = join(this.#path, key)
    // The open file is checked too, because the directory may have been replaced since its own check.
    return withFile(path, 'r', (file) => (this.#accept(path, this.#flawOf(fstatSync(file))) ? readFileSync(file) : undefined))
  }

  /** Gives up for good after one failure. */
  write(key: string, encode: () => Buffer): boolean {
    this.#isWritable &&= this.#create() && replaceEntry(join(this.#path, key), encode)
    return this.#isWritable
  }

  #create(): boolean {
    if (!this.#isReadable) attempt(() => mkdirSync(this.#path, 0o755))
    this.#isReadable = this.#isTrustedDirectory()
    return this.#isReadable
  }

  #isTrustedDirectory(): boolean {
    const status = attempt(() => lstatSync(this.#path, { throwIfNoEntry: false }))
    return status !== undefined && this.#accept(this.#path, status.isDirectory() ? this.#flawOf(status) : 'it is not a directory')
  }

  #flawOf({ uid, mode }: Stats): string | undefined {
    if (uid !== this.#owner) return `its owner is user ${uid}, not ${this.#owner}`
    return (mode & WRITABLE_BY_OTHERS) === 0 ? undefined : 'its group or others can write to it'
  }

  #accept(path: string, flaw: string | undefined): boolean {
    if (flaw !== undefined) this.#distrust ??= { path, reason: flaw }
    return flaw === undefined
  }
}

/** Atomic, because processes start concurrently. Not synced: the checksum reveals a torn entry. */
function replaceEntry(path: string, encode: () => Buffer): boolean {
  const draft = `${path}.${process.pid}.draft`
  const isReplaced = withFile(draft, 'wx', (file) => {
    writeFileSync(file, encode())
    renameSync(draft, path)
    return true
  })
  if (!isReplaced) attempt(() => unlinkSync(draft))
  return isReplaced ?? false
}

function withFile<Result>(path: string, flags: string, use: (file: number) => Result): Result | undefined {
  return attempt(() => {
    const file = openSync(path, flags, 0o644)
    try {
      return use(file)
    } finally {
      closeSync(file)
    }
  })
}

/** Undefined on failure, since the program runs without a cache. */
function attempt<Result>(operation: () => Result): Result | undefined {
  try {
    return operation()
  } catch {
    return undefined
  }
}
