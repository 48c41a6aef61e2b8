// SPDX-License-Identifier: Apache-2.0
// Checks the packs and intake objects that restored data refers to. A backup has only their names.
import { logDirectories, type PointReader } from '#backup'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { ReferencedObjects } from '#engine'
import { entryPages } from '#raft'
import { GROUP } from '../wiring/group-ids.ts'
import type { DataPorts } from './input.ts'
import { withLogStore } from './raft-logs.ts'

const PROBLEMS_SHOWN = 10
const ADVICE = 'complete the copy of the archive, or pass --allow-partial to accept the loss of those messages'

/** The references of a data directory that has just been loaded. */
export async function loadedReferences(ports: DataPorts): Promise<ReferencedObjects> {
  const references = new ReferencedObjects()
  for (const directory of await logDirectories(ports.disk))
    await withLogStore(ports, directory, async (store, groups) => {
      for (const { group, start, lastIndex } of groups)
        if (group >= GROUP.log)
          await references.takeStored(ports.kv, group - GROUP.log, (index) =>
            entryPages(store, group, Math.max(index, start.index) + 1, lastIndex),
          )
    })
  return references
}

/** Reads all objects of a recovery point. Rejects like `PointReader.verify`. */
export async function verifyPoint(reader: PointReader): Promise<{ readonly bytes: number; readonly references: ReferencedObjects }> {
  const references = new ReferencedObjects()
  const bytes = await reader.verify({
    pairs: (pairs) => {
      for (const pair of pairs) references.takePair(pair)
    },
    entries: (group, entries) => {
      if (group >= GROUP.log) references.takeEntries(group - GROUP.log, entries)
    },
  })
  return { bytes, references }
}

/** Returns the problems as warnings if their loss is accepted. Otherwise throws notFound. */
export function requireArchived(problems: readonly string[], acceptsLoss: boolean): readonly string[] {
  const more = problems.length - PROBLEMS_SHOWN
  const lines = [...problems.slice(0, PROBLEMS_SHOWN), ...(more > 0 ? [`and ${more} more objects`] : [])]
  if (lines.length === 0 || acceptsLoss) return lines
  throw new PlatformError(ERROR_CODES.notFound, `archived messages cannot be read: ${ADVICE}${lines.map((line) => `\n  ${line}`).join('')}`)
}
