// SPDX-License-Identifier: Apache-2.0
// The only files that a connector may read: those directly in the directory 'secrets' of the data.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import { SECRETS_DIRECTORY } from '#base/secret/reference'

export const SECRET_FILE_NAME = /^\w[\w.-]{0,127}$/
const FILE_BYTES_MAX = 1024 * 1024

/** `name` must match SECRET_FILE_NAME. Rejects with configInvalid. */
export async function readSecretFile(disk: Pick<Disk, 'open'>, name: string): Promise<Buffer> {
  const path = `${SECRETS_DIRECTORY}/${name}`
  let content: Buffer
  try {
    const file = await disk.open(path, 'read')
    content = await file.read(0, FILE_BYTES_MAX + 1).finally(() => file.close())
  } catch (error) {
    if (!isPlatformError(error)) throw error
    throw new PlatformError(ERROR_CODES.configInvalid, `the data directory of this node has no file '${path}' that can be read`)
  }
  if (content.length > FILE_BYTES_MAX)
    throw new PlatformError(ERROR_CODES.configInvalid, `the file '${path}' exceeds the limit of ${FILE_BYTES_MAX} bytes for a secret`)
  return content
}
