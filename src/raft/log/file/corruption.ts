// SPDX-License-Identifier: Apache-2.0
// The error for a corrupt log. There is no automatic repair: a replica that lost acknowledged entries must not keep its identity, or
// it would vote and count towards quorums as if it had them.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

export const corruptLogError = (path: string, offset: number, text: string): PlatformError =>
  new PlatformError(
    ERROR_CODES.dataDamaged,
    `log file ${path} is corrupt at byte ${offset}: ${text}. Nothing was changed. Restore the file from a copy made after the node last ran, ` +
      'or remove this node from the cluster, clear its data directory and let it join as a new member.',
    { detail: { path, offset } },
  )
