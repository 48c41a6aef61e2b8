// SPDX-License-Identifier: Apache-2.0
// The values that were set at run time as this node has last heard of them: it starts with them before it can ask the cluster. Two lines, as the identity has: JSON of `RuntimeValues`, and the
// CRC-32C of the first in hexadecimal.

import { NO_RUNTIME_VALUES, type RuntimeValues } from '#base/config/runtime-keys'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { FileReader } from '#base/port/file-reader'
import { replaceFile } from '#base/replace-file'
import { encodeCheckedJson, lineChecksum } from '#base/text/checked-json'

const FILE = 'runtime-values'

/** Rejects with dataDamaged: without them a node might let in whom nobody wants to let in. */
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
  const text = `${dataPath}/${FILE} is damaged: remove it, and the node takes the values from the cluster once it has started`
  throw new PlatformError(ERROR_CODES.dataDamaged, text)
}

/** Appears whole or not at all. */
export async function writeRuntimeValues(disk: Disk, { version, values }: RuntimeValues): Promise<void> {
  await replaceFile(disk, FILE, encodeCheckedJson({ version, values }))
}
