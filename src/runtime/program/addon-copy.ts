// SPDX-License-Identifier: Apache-2.0
// Loads a native addon from memory through a temporary file. The file is deleted immediately, so no stale or tamperable copy remains.
import { chmodSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import * as path from 'node:path'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { readProgramFile } from './program-files.ts'

/** Writes the library into a fresh directory under the first usable one of `candidates`, and passes that directory to `load`. */
export function loadCopy<T>(library: Buffer, file: string, candidates: readonly string[], load: (directory: string) => T): T {
  const failures: string[] = []
  for (const candidate of candidates) {
    let directory: string | undefined
    try {
      directory = mkdtempSync(path.join(candidate, 'robustmq-library-'))
      writeLibrary(directory, file, library)
      return load(directory)
    } catch (error) {
      failures.push(`${candidate}: ${messageOf(error)}`)
    } finally {
      // A loaded library stays mapped after its file is deleted.
      if (directory !== undefined) rmSync(directory, { recursive: true, force: true })
    }
  }
  const text = `${path.basename(file)} cannot be loaded: ${failures.join('; ')}. Choose a writable directory that is not mounted noexec: TMPDIR=/path robustmq ...`
  throw new PlatformError(ERROR_CODES.platformUnsupported, text)
}

/** Loads an addon embedded in the single binary, where it replaces the packages' own loaders. */
export const loadPackedLibrary = (name: string): unknown =>
  loadCopy(readProgramFile(name), name, [tmpdir()], (directory) => createRequire(path.join(directory, name))(`./${name}`))

/** Writes atomically, since installations and starts may race. The result is world-readable regardless of the umask. */
export function writeLibrary(root: string, file: string, library: Buffer): void {
  let directory = root
  for (const part of path.dirname(file).split(path.sep)) {
    directory = path.join(directory, part)
    mkdirSync(directory, { recursive: true })
    if (directory !== root) chmodSync(directory, 0o755)
  }
  const draft = path.join(directory, `${process.pid}.draft`)
  writeFileSync(draft, library)
  chmodSync(draft, 0o755)
  renameSync(draft, path.join(root, file))
}
