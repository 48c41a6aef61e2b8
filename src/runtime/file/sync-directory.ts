// SPDX-License-Identifier: Apache-2.0
// Makes the creation, renaming and removal of a directory's entries durable.
import { constants, promises as files } from 'node:fs'

/** Rejects with the system's error. Does nothing on Windows, where fsync of a directory fails with EPERM. */
export async function fsyncDirectory(directory: string): Promise<void> {
  if (process.platform === 'win32') return
  const handle = await files.open(directory, constants.O_RDONLY | constants.O_DIRECTORY)
  await handle.sync().finally(() => handle.close())
}
