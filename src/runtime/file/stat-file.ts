// SPDX-License-Identifier: Apache-2.0
// Size and ownership of files that another process may be removing meanwhile.
import { statSync } from 'node:fs'
import { fileError } from './file-error.ts'

/** Undefined when there is no such file. `isOwn`: it belongs to the user of this process. Throws diskFailed. */
export function statFile(path: string): { readonly size: number; readonly isOwn: boolean } | undefined {
  try {
    const stats = statSync(path, { throwIfNoEntry: false })
    return stats && { size: stats.size, isOwn: stats.uid === (process.geteuid?.() ?? stats.uid) }
  } catch (cause) {
    throw fileError('look up', path, cause as NodeJS.ErrnoException)
  }
}
