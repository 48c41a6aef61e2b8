// SPDX-License-Identifier: Apache-2.0
// Creates a secret file safely when several processes race to do so.
import { randomBytes } from 'node:crypto'
import { constants } from 'node:fs'
import { access, link, open, rm } from 'node:fs/promises'
import { fileError } from './file-error.ts'

/** 43 characters of base64url. */
const SECRET_BYTES = 32

/**
 * Atomically creates an owner-only file with `secret`, random by default. Returns false if the file exists, so all racing processes
 * end up with the same secret.
 */
export async function createSecretFile(path: string, secret = randomBytes(SECRET_BYTES).toString('base64url')): Promise<boolean> {
  // A pid is not unique across containers.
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
