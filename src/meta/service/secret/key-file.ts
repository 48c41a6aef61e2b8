// SPDX-License-Identifier: Apache-2.0
// The file in the data directory that holds the keys of stored secrets, one per line in base64url. Other lines are ignored.
import type { Disk } from '#base/port/disk'
import type { Hashing } from '#base/port/hashing'
import { replaceFile } from '#base/replace-file'
import { KEY_FILE } from '#contract/client/cluster/stored-secrets'

export const KEY_BYTES = 32
const KEY_TEXT = /^[\w-]{43}$/

/** A ciphertext begins with the id of its key and a dot. */
export const idOfKey = (hashing: Hashing, key: string): string => hashing.hash('sha256', Buffer.from(key)).toString('hex', 0, 8)

export const keyIdOf = (ciphertext: string): string => ciphertext.slice(0, ciphertext.indexOf('.'))

export async function readKeyFile(disk: Disk): Promise<readonly string[]> {
  if (!(await disk.exists(KEY_FILE))) return []
  const file = await disk.open(KEY_FILE, 'read')
  try {
    const words = (await file.read(0, await file.size())).toString().split(/\s+/)
    return words.filter((word) => KEY_TEXT.test(word))
  } finally {
    await file.close()
  }
}

export const writeKeyFile = (disk: Disk, keys: Iterable<string>): Promise<void> =>
  replaceFile(disk, KEY_FILE, Buffer.from(Array.from(keys, (key) => `${key}\n`).join('')))
