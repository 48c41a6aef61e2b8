// SPDX-License-Identifier: Apache-2.0
// A file with a drawn secret, which several processes may want to create at the same moment.
import { randomBytes } from 'node:crypto'
import { constants } from 'node:fs'
import { access, link, open, rm } from 'node:fs/promises'
import { fileError } from './file-error.ts'

/** 43 characters of base64url. */
const SECRET_BYTES = 32

/**
 * Writes a secret, by default a new one, to `path`, readable by this user only, unless there is a file already. Returns whether it did. The file appears whole, so
 * of several processes one creates it, and all of them read the same secret afterwards.
 */
export async function createSecretFile(path: string, secret = randomBytes(SECRET_BYTES).toString('base64url')): Promise<boolean> {
  // Processes in different containers may have the same id.
  const written = `${path}.${randomBytes(8).toString('hex')}`
  try {
    if (await exists(path)) return false
    try {
      const file = await open(written, 'wx', 0o600)
      try {
        await file.writeFile(`${secret}\n`)
        await file.sync()
      } finally {
        await file.close()
      }
      // Unlike a rename, a link never replaces a file that another process has put there.
      await link(written, path)
      return true
    } finally {
      await rm(written, { force: true })
    }
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'EEXIST') return false
    throw fileError('create', path, cause as NodeJS.ErrnoException)
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await access(path, constants.F_OK)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
