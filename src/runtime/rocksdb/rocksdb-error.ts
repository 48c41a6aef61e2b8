// SPDX-License-Identifier: Apache-2.0
// Maps RocksDB errors, which have only a message, to catalogued error codes.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

const ADVICE =
  'keep a copy of the directory, check the disk, and restore the data of this node from a backup, or in a cluster replace its data with robustmq ctl cluster rejoin'
const SALVAGE_ADVICE = 'Without a backup, robustmq recover rebuilds a stopped standalone node from everything else'

/** `found` describes the corruption. */
export function storeCorrupt(directory: string, found: string, cause?: Error): PlatformError {
  const message = `the stored data in ${directory} is corrupt (${found}): ${ADVICE}`
  return new PlatformError(ERROR_CODES.dataDamaged, message, { detail: { directory }, cause })
}

/** `found` describes a corrupt part of a table file. */
export function tableCorrupt(directory: string, found: string, cause?: Error): PlatformError {
  const message = `${storeCorrupt(directory, found).message}. ${SALVAGE_ADVICE}`
  return new PlatformError(ERROR_CODES.dataDamaged, message, { detail: { directory, isTable: true, found }, cause })
}

export function storeClosed(): PlatformError {
  return new PlatformError(ERROR_CODES.stopping, 'the store is closed: this node is stopping')
}

/** `operation` completes 'cannot …'. */
export function storeError(directory: string, operation: string, cause: Error): PlatformError {
  if (isPlatformError(cause)) return cause
  const message = cause.message
  const options = { detail: { directory }, cause }
  if (/^IO error:.*(lock hold by current process|LOCK: )/s.test(message)) {
    return new PlatformError(
      ERROR_CODES.dataLocked,
      `another process uses the data in ${directory}: stop it, or give this node a data_path of its own`,
      options,
    )
  }
  if (/no space left|disk quota exceeded/i.test(message)) {
    return new PlatformError(ERROR_CODES.diskFull, `cannot ${operation} ${directory}: the disk is full, free space or enlarge it`, options)
  }
  // A file that the manifest lists can only be missing if something else deleted it.
  if (/^Corruption:.*(block|compressed)/is.test(message)) return tableCorrupt(directory, message, cause)
  if (/^Corruption/i.test(message) || /^IO error:.*No such file or directory/s.test(message)) return storeCorrupt(directory, message, cause)
  return new PlatformError(ERROR_CODES.diskFailed, `cannot ${operation} ${directory}: ${message}`, options)
}

/** Runs a call of the binding, and converts its error. */
export function promised(directory: string, operation: string, call: (done: (error?: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    call((error) => (error ? reject(storeError(directory, operation, error)) : resolve()))
  })
}
