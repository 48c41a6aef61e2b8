// SPDX-License-Identifier: Apache-2.0
// A point-in-time view of a log's segments. Pinning keeps them readable even after they are reclaimed, so no data is copied.
import type { DiskFile } from '#base/port/disk'
import type { CopiedFile, LogCopy } from '../../log-store.ts'
import type { Segment } from './segment.ts'

export function copySegments(segments: readonly Segment[]): LogCopy {
  const copied = [...segments]
  for (const segment of copied) segment.pin()
  return {
    files: copied.flatMap(({ path, file, size, indexPath, index, indexSize }) => [
      copyOf(path, file, size),
      ...(index === undefined ? [] : [copyOf(indexPath, index, indexSize)]),
    ]),
    close: async () => {
      for (const segment of copied.splice(0)) await segment.unpin()
    },
  }
}

const copyOf = (path: string, file: DiskFile, size: number): CopiedFile => ({
  path,
  size,
  read: (offset, length) => file.read(offset, Math.min(length, size - offset)),
})
