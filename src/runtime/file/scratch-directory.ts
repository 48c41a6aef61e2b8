// SPDX-License-Identifier: Apache-2.0
// Prepares and removes a scratch directory.
import { mkdir, readdir, rm } from 'node:fs/promises'
import { fileError } from './file-error.ts'

/** Creates the directory, or deletes all of its entries but `kept`. Rejects like `Disk`. */
export async function emptyDirectory(path: string, kept?: string): Promise<void> {
  try {
    await mkdir(path, { recursive: true })
    for (const name of await readdir(path)) if (name !== kept) await rm(`${path}/${name}`, { recursive: true, force: true })
  } catch (error) {
    throw fileError('empty', path, error as NodeJS.ErrnoException)
  }
}

/** Succeeds if there is no such directory. Rejects like `Disk`. */
export const removeTree = (path: string): Promise<void> =>
  rm(path, { recursive: true, force: true, maxRetries: 3 }).catch((error) => Promise.reject(fileError('empty', path, error)))
