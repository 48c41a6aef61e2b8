// SPDX-License-Identifier: Apache-2.0
// Maps file system errors to catalogued error codes.
import { PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'

const CODES: Readonly<Record<string, ErrorCode>> = {
  ENOSPC: ERROR_CODES.diskFull,
  EDQUOT: ERROR_CODES.diskFull,
  ENOENT: ERROR_CODES.notFound,
}

const ADVICE: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  ENOSPC: 'free space or enlarge the disk',
  EDQUOT: 'raise the disk quota of this user',
  EACCES: 'this user needs read and write permission',
  EPERM: 'this user needs read and write permission',
  EROFS:
    'the file system is mounted read-only; under systemd, run systemctl edit robustmq and add the directory to ReadWritePaths= below [Service]',
  EMFILE: 'raise the limit on open files (ulimit -n)',
  ENFILE: 'raise the limit on open files of the system',
}

/** `operation` completes 'cannot …'. Pass the full path, so that the operator can find the file. */
export function fileError(operation: string, path: string, cause: NodeJS.ErrnoException): PlatformError {
  const errno = cause.code ?? 'unknown'
  const advice = ADVICE[errno]
  const message = `cannot ${operation} ${path}: ${errno}${advice === undefined ? '' : `, ${advice}`}`
  return new PlatformError(CODES[errno] ?? ERROR_CODES.diskFailed, message, { detail: { path, errno }, cause })
}
