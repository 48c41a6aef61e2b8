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
import type { CacheStore } from './code-cache.ts'

const WRITABLE_BY_OTHERS = 0o022

export class CacheDirectory implements CacheStore {
  readonly #path: string
  readonly #owner: number
  #isReadable: boolean
  #isWritable: boolean

  /** Only the user `owner` is trusted, and only that user's processes write. */
  constructor(path: string, owner: number) {
    this.#path = path
    this.#owner = owner
    this.#isReadable = this.#isTrustedDirectory()
    this.#isWritable = owner === process.geteuid?.()
  }

  read(key: string): Buffer | undefined {
    if (!this.#isReadable) return undefined
    // The open file is checked too, because the directory may have been replaced since its own check.
    return withFile(join(this.#path, key), 'r', (file) => (this.#isTrusted(fstatSync(file)) ? readFileSync(file) : undefined))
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
    return status?.isDirectory() === true && this.#isTrusted(status)
  }

  #isTrusted({ uid, mode }: Stats): boolean {
    return uid === this.#owner && (mode & WRITABLE_BY_OTHERS) === 0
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
