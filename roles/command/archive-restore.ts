// SPDX-License-Identifier: Apache-2.0
// `robustmq ctl archive restore`: rebuilds a cluster's data from its archives in an empty data directory. The archives are only read.
import { type FoundCluster, listClusterPoints, pointIdOf, requireEmpty } from '#backup'
import { GROUP_COUNT_KEYS } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { hasLogs } from '#base/node-kind'
import { formatRfc3339, parseRfc3339 } from '#base/text/rfc3339'
import type { ArchiveRestoreOptions } from '#cli'
import type { Archive } from '#contract/client/pack-store'
import { NodeClock, NodeDisk, NodeFileReader } from '#runtime'
import { withAssignedId } from '../cluster/assigned-id.ts'
import { requireArchived } from '../restore/archived-objects.ts'
import { archiveInput } from '../restore/load/archive.ts'
import { type ArchiveReport, restoreText } from '../restore/load/archive-report.ts'
import { outcomeOf, partOf } from '../restore/part.ts'
import { restore } from '../restore/restore.ts'
import { formatNotices, inheritedPacksNotice, openArchives, type RestoreShell, restorePorts, withBackupCounts } from './restore.ts'

/**
 * Returns the report to print. Rejects with configInvalid, with conflict if data_path has data, with notFound if the archives are
 * empty or a take-over lacks packs, or with an archive's error.
 */
export async function restoreFromArchives(options: ArchiveRestoreOptions, given: LoadedConfig, shell: RestoreShell): Promise<string> {
  const loaded = await withAssignedId(new NodeFileReader(), given)
  const { config } = loaded
  const part = options.isCheck ? 'all' : partOf(config)
  if (config.archive.length === 0 || (hasLogs(config.roles) && !config.roles.includes('engine'))) {
    const text = 'pass the configuration of the new engine or meta node, with its [[archive]] tables'
    throw new PlatformError(ERROR_CODES.configInvalid, text)
  }
  const disk = options.isCheck ? undefined : await NodeDisk.open(config.dataPath)
  if (disk !== undefined) await requireEmpty(disk)
  const archives = openArchives(config, shell.environment, shell.say)
  try {
    const input = await archiveInput(archives.all(), options.cluster, (cluster) =>
      cluster.newest === undefined ? withoutSnapshot(cluster, loaded) : withBackupCounts(cluster.newest.head, loaded),
    ).catch(async (error: unknown) => {
      if (!isPlatformError(error)) throw error
      const points = await newerPoints(archives.all(), { cluster: options.cluster, snapshotAt: undefined })
      throw points.length === 0 ? error : new PlatformError(error.code, [error.message, ...points].join('\n'), { cause: error })
    })
    requireArchived(input.lostPacks, disk === undefined || options.purpose !== 'take-over' || options.allowsPartial)
    const restored =
      disk === undefined
        ? { report: input.report, warnings: [], notices: [] }
        : await restore(restorePorts(disk, shell.crash), input, part, options.purpose)
    const report = { ...restored.report, missing: [...restored.report.missing, ...restored.warnings] }
    const outcome = disk === undefined ? 'nothing was written' : outcomeOf(part, config.dataPath)
    const isInherited = disk !== undefined && report.archivedMessages > 0 && options.purpose !== 'take-over'
    const points = await newerPoints(archives.all(), report)
    const notices = [...restored.notices, ...(isInherited ? [inheritedPacksNotice(report.cluster)] : []), ...points]
    if (options.isJson) return `${JSON.stringify({ ...report, ...(notices.length > 0 && { notices }) })}\n`
    return restoreText(report, new NodeClock().realtime(), outcome) + formatNotices(notices)
  } finally {
    await archives.stop()
  }
}

/** Names the complete recovery points that are newer than the snapshot. The restore itself reports an archive that cannot be listed. */
async function newerPoints(
  archives: readonly Archive[],
  { cluster, snapshotAt }: Pick<ArchiveReport, 'snapshotAt'> & { readonly cluster: string | undefined },
): Promise<readonly string[]> {
  const snapshotMs = parseRfc3339(snapshotAt ?? '') ?? 0
  const notices: string[] = []
  for (const archive of archives)
    for (const { objects, points } of await listClusterPoints(archive).catch((error: unknown) => ignoreFailure(error) ?? [])) {
      const point = points.findLast(({ kind }) => kind === 'point')
      if (point === undefined || point.completedMs <= snapshotMs || objects.owner !== (cluster ?? objects.owner)) continue
      const command = `robustmq restore CONFIG --archive ${archive.name} --point ${pointIdOf(point)}`
      notices.push(`a newer recovery point of ${formatRfc3339(point.completedMs)} also has queues and unarchived topics: ${command}`)
    }
  return notices
}

/** Packs do not record the stripe count, and a different count would map topics to the wrong logs. It must therefore be configured. */
function withoutSnapshot({ owner, damage }: FoundCluster<unknown>, { config, settings }: LoadedConfig): Config {
  if (settings.get(GROUP_COUNT_KEYS.stripes)?.source.kind !== 'default') return config
  const advice = `to restore its messages alone, without sessions, users and settings, set ${GROUP_COUNT_KEYS.stripes} to what it had`
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    [...damage, `cluster ${owner} has left no snapshot that can be used: ${advice}`].join('; '),
  )
}
