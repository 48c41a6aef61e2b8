// SPDX-License-Identifier: Apache-2.0
// `robustmq restore --archive`: restores a recovery point into an empty data directory, or only verifies it. The archive is only read.

import { type ChosenPoint, choosePoint, fillEmpty, PointReader, pointIdOf, requireEmpty } from '#backup'
import type { LoadedConfig } from '#base/config/load'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { parseTime } from '#base/text/time-text'
import type { Archive, Archives } from '#contract/client/pack-store'
import { packPrefixesOf } from '#engine'
import { NodeClock, NodeDisk, NodeFileReader } from '#runtime'
import type { PointRestoreOptions } from '../arguments.ts'
import { withAssignedId } from '../cluster/assigned-id.ts'
import { requireArchived, verifyPoint } from '../restore/archived-objects.ts'
import { rowsOfPart } from '../restore/load/point-records.ts'
import { outcomeOf, partOf } from '../restore/part.ts'
import { pointInput } from '../restore/point-input.ts'
import { restore } from '../restore/restore.ts'
import {
  formatContents,
  formatNotices,
  formatWarnings,
  inheritedPacksNotice,
  openArchives,
  type RestoreShell,
  restorePorts,
  withBackupCounts,
} from './restore.ts'

const PROGRESS_MS = 2_000
const MB = 1e6
const TRY_EARLIER = 'an earlier point may be intact: find one with --at and --check'

/** Returns the report to print. Rejects with configInvalid, conflict, notFound, diskFull, dataDamaged, or the archive's error. */
export async function restorePoint(options: PointRestoreOptions, given: LoadedConfig, shell: RestoreShell): Promise<string> {
  const loaded = await withAssignedId(new NodeFileReader(), given)
  const { dataPath } = loaded.config
  const part = options.isCheck ? 'all' : partOf(loaded.config)
  const archives = openArchives(loaded.config, shell.environment, shell.say)
  try {
    const archive = archiveNamed(archives, options.archive)
    const query = { ...options, id: options.point, atMs: timeOf(options.at) }
    const disk = options.isCheck ? undefined : await NodeDisk.open(dataPath)
    if (disk !== undefined) await requireEmpty(disk)
    const chosen = await choosePoint(archive, query)
    const { objects, point } = chosen
    const summary = { point: pointIdOf(point), cluster: objects.owner, completedAt: formatRfc3339(point.completedMs) }
    shell.say(
      `${disk === undefined ? 'checking' : 'restoring'} point ${summary.point} of ${summary.cluster}, completed at ${summary.completedAt}`,
    )
    const reader = await PointReader.open(objects, point)
    reader.onProgress = progressOf(shell)
    const about = { ...summary, beganAt: reader.head.createdAt, version: reader.head.version }
    const warnings = warningsOf(chosen, reader)
    if (disk === undefined) {
      const { bytes, references } = await verifyPoint(reader)
      const { objects: archivedObjects, problems, unchecked } = await references.check(archives, 'contents')
      const losses = requireArchived(problems, options.allowsPartial)
      const outcome = losses.length === 0 ? 'the point is intact' : 'the point lacks archived messages'
      const contents = { ...about, bytes, ...(archivedObjects > 0 && { archivedObjects }) }
      return `${outcome}\n${formatContents(contents)}${formatWarnings([...warnings, ...losses, ...unchecked])}`
    }
    const neededBytes = PointReader.spaceFor(rowsOfPart(reader, part))
    // The remains of an interrupted restore are removed first, so that their space counts as free.
    const { freeBytes } = await fillEmpty(disk, () => disk.space())
    if (freeBytes < neededBytes)
      throw new PlatformError(ERROR_CODES.diskFull, `the restore needs ${neededBytes} bytes, and ${dataPath} has ${freeBytes} free`)
    const input = pointInput(reader, about, withBackupCounts(reader.head, loaded))
    const isInherited = options.purpose !== 'take-over' && (await hasPacks(archives, objects.owner))
    const ports = { ...restorePorts(disk, shell.crash), archived: { archives, allowsPartial: options.allowsPartial } }
    const restored = await restore(ports, input, part, options.purpose)
    const notices = [...restored.notices, ...(isInherited ? [inheritedPacksNotice(objects.owner)] : [])]
    const report = formatContents(restored.report.contents) + formatWarnings([...warnings, ...restored.warnings]) + formatNotices(notices)
    return `${outcomeOf(part, dataPath)}\n${report}`
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
    throw new PlatformError(ERROR_CODES.dataDamaged, `${error.message}; ${TRY_EARLIER}`, { cause: error })
  } finally {
    await archives.stop()
  }
}

function archiveNamed(archives: Archives, name: string): Archive {
  const archive = archives.get(name)
  if (archive !== undefined) return archive
  const others = archives.all().map((other) => `'${other.name}'`)
  const hint = others.length === 0 ? 'pass the configuration of the new node' : `it has ${others.join(', ')}`
  throw new PlatformError(ERROR_CODES.configInvalid, `the configuration has no [[archive]] table named '${name}': ${hint}`)
}

function timeOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const nowMs = new NodeClock().realtime()
  const timeMs = parseTime(text, nowMs)
  if (timeMs === undefined)
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `--at ${text}: expected a time with its zone, such as 2026-01-31T09:30:00Z, or now-1h`,
    )
  if (timeMs <= nowMs) return timeMs
  throw new PlatformError(ERROR_CODES.configInvalid, `--at ${text} is in the future: it is now ${formatRfc3339(nowMs)}`)
}

function progressOf({ say }: RestoreShell): PointReader['onProgress'] {
  const clock = new NodeClock()
  let saidMs = clock.monotonic()
  return (bytes, totalBytes) => {
    if (clock.monotonic() - saidMs < PROGRESS_MS) return
    saidMs = clock.monotonic()
    say(`read ${Math.floor(bytes / MB)} of ${Math.ceil(totalBytes / MB)} MB`)
  }
}

const warningsOf = ({ skipped }: ChosenPoint, { lacking }: PointReader): readonly string[] => [
  ...Array.from(lacking.values(), (log) => `${log} was unavailable: the point has only its earlier messages, if any`),
  ...(skipped === undefined
    ? []
    : [`point ${pointIdOf(skipped)} of ${formatRfc3339(skipped.completedMs)} is later, but partial: --allow-partial takes it`]),
]

/** An archive that cannot be listed now is reported by the node. */
async function hasPacks(archives: Archives, owner: string): Promise<boolean> {
  const listings = await Promise.allSettled(
    archives.all().flatMap(({ store }) => packPrefixesOf(owner).map((prefix) => store.list(prefix))),
  )
  return listings.some((listing) => listing.status === 'fulfilled' && listing.value.length > 0)
}
