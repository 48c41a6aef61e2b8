// SPDX-License-Identifier: Apache-2.0
// A small per-user file of the CLI, readable only by its owner.
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { fileError } from './file-error.ts'

export class PrivateFile {
  readonly #name: string
  /** Undefined for a user without a home. */
  readonly #path: string | undefined

  /** The file lives in the XDG configuration directory. */
  constructor(environment: Readonly<Record<string, string | undefined>>, name: string) {
    const home = homeOfUser()
    const folder = environment['XDG_CONFIG_HOME'] || (home && join(home, '.config'))
    this.#name = name
    this.#path = folder ? join(folder, 'robustmq', name) : undefined
  }

  /** Undefined if missing or not accessible. */
  async read(): Promise<string | undefined> {
    if (this.#path === undefined) return undefined
    try {
      return await readFile(this.#path, 'utf8')
    } catch (error) {
      if (['ENOENT', 'ENOTDIR', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
      throw fileError('read', this.#path, error as NodeJS.ErrnoException)
    }
  }

  /** Replaces the file atomically and resets its mode. */
  async write(text: string): Promise<void> {
    const path = this.#path
    if (path === undefined)
      throw new PlatformError(ERROR_CODES.notFound, `cannot write ${this.#name}: this user has no home; set HOME or XDG_CONFIG_HOME`)
    const written = `${path}.${process.pid}`
    try {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 })
      await rm(written, { force: true })
      await writeFile(written, text, { mode: 0o600, flag: 'wx' })
      await rename(written, path)
    } catch (error) {
      throw fileError('write', path, error as NodeJS.ErrnoException)
    }
  }
}

/** In a container a user may have neither HOME nor an entry in /etc/passwd. */
function homeOfUser(): string | undefined {
  try {
    return homedir()
  } catch {
    return undefined
  }
}
