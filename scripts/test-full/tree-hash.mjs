// SPDX-License-Identifier: Apache-2.0
// Identifies the working tree by the contents of all files that git does not ignore. Documents count, because tests follow the manual.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { lstatSync, readFileSync } from 'node:fs'
import path from 'node:path'

const HASH_DIGITS = 16

/** Returns a function that computes the current hash. Later calls read only the files that were modified. */
export function treeHasher(root) {
  const digests = new Map()
  return () => {
    const listed = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], { cwd: root, encoding: 'utf8' })
    const hash = createHash('sha256')
    for (const file of listed.split('\0').sort()) {
      const status = lstatSync(path.join(root, file), { throwIfNoEntry: false })
      if (!status?.isFile()) continue
      const version = `${file} ${status.size} ${status.ctimeMs}`
      if (!digests.has(version)) digests.set(version, digestOf(path.join(root, file)))
      hash.update(`${file}\0${digests.get(version)}`)
    }
    return hash.digest('hex').slice(0, HASH_DIGITS)
  }
}

const digestOf = (file) => createHash('sha256').update(readFileSync(file)).digest('hex')
