// SPDX-License-Identifier: Apache-2.0
// A local copy of the cluster's runtime settings, which a node starts with before it can reach the cluster. The file has two lines:
// the JSON of `RuntimeValues`, and its CRC-32C in hexadecimal.

import { NO_RUNTIME_VALUES, type RuntimeValues } from '#base/config/runtime-keys'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { FileReader } from '#base/port/file-reader'
import { replaceFile } from '#base/replace-file'
import { encodeCheckedJson, lineChecksum } from '#base/text/checked-json'

const FILE = 'runtime-values'

/** Rejects with dataDamaged for a corrupt file: ignoring it could admit clients that a runtime setting keeps out. */
export async function readRuntimeValues(files: FileReader, dataPath: string): Promise<RuntimeValues> {
  let bytes: Buffer
  try {
    bytes = await files.read(`${dataPath}/${FILE}`)
  } catch (error) {
    if (isPlatformError(error, ERROR_CODES.notFound)) return NO_RUNTIME_VALUES
    throw error
  }
  const [line = '', sum] = bytes.toString().split('\n')
  if (sum === lineChecksum(line)) return JSON.parse(line) as RuntimeValues
  const text = `${dataPath}/${FILE} is corrupt: remove it, and the node takes the values from the cluster once it has started`
  throw new PlatformError(ERROR_CODES.dataDamaged, text)
}

/** Replaces the file atomically. */
export async function writeRuntimeValues(disk: Disk, { version, values }: RuntimeValues): Promise<void> {
  await replaceFile(disk, FILE, encodeCheckedJson({ version, values }))
}
