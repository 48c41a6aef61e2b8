// SPDX-License-Identifier: Apache-2.0
// Writes a small file so that a crash leaves either the old or the new content, never a mix.
import type { Disk } from './port/disk.ts'

/** `name` is a file at the root of the disk. It is written as `name.new`, synced and renamed. Resolves when the new content is durable. */
export async function replaceFile(disk: Disk, name: string, bytes: Buffer): Promise<void> {
  const unfinished = `${name}.new`
  if (await disk.exists(unfinished)) await disk.remove(unfinished)
  const file = await disk.open(unfinished, 'create')
  try {
    await file.write(0, [bytes])
    await file.sync()
  } finally {
    await file.close()
  }
  await disk.rename(unfinished, name)
  await disk.syncDirectory('')
}
