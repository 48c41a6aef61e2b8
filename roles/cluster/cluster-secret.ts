// SPDX-License-Identifier: Apache-2.0
// Reads the cluster secret from `cluster.secret` or `cluster.secret_file`.

import type { Config } from '#base/config/schema'
import { CLUSTER_SECRET, isClusterSecret } from '#base/config/section/cluster-schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { FileReader } from '#base/port/file-reader'
import { secretOfFile } from '#base/secret/reference'

/** Returns '' if no secret is configured. Rejects with configInvalid if the file is missing or invalid. */
export async function readClusterSecret(files: FileReader, { secret, secretFile }: Config['cluster']): Promise<string> {
  if (secretFile === '') return secret
  const written = await readFile(files, secretFile)
  if (isClusterSecret(written)) return written
  const found = written === '' ? 'is empty' : 'holds something else'
  throw new PlatformError(ERROR_CODES.configInvalid, `cluster.secret_file: ${secretFile} ${found}: expected ${CLUSTER_SECRET}`)
}

async function readFile(files: FileReader, path: string): Promise<string> {
  try {
    return secretOfFile(`cluster.secret_file: ${path}`, await files.read(path)).trim()
  } catch (cause) {
    if (!isPlatformError(cause, ERROR_CODES.notFound)) throw cause
    const advice = 'copy it from another node, or start this one with --create-secret if the cluster is new'
    throw new PlatformError(ERROR_CODES.configInvalid, `cluster.secret_file: there is no file ${path}: ${advice}`, { cause })
  }
}
