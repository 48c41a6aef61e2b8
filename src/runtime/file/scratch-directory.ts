// SPDX-License-Identifier: Apache-2.0
// A directory that holds nothing worth keeping.
import { mkdir, rm } from 'node:fs/promises'
import { fileError } from './file-error.ts'

/** Removes what an earlier process has left there. Rejects as a disk does. */
export async function emptyDirectory(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true, force: true })
    await mkdir(path, { recursive: true })
  } catch (error) {
    throw fileError('empty', path, error as NodeJS.ErrnoException)
  }
}
