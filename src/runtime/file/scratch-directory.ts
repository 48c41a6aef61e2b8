// SPDX-License-Identifier: Apache-2.0
// Prepares a scratch directory.
import { mkdir, rm } from 'node:fs/promises'
import { fileError } from './file-error.ts'

/** Creates the directory or deletes its contents. Rejects like `Disk`. */
export async function emptyDirectory(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true, force: true })
    await mkdir(path, { recursive: true })
  } catch (error) {
    throw fileError('empty', path, error as NodeJS.ErrnoException)
  }
}
