// SPDX-License-Identifier: Apache-2.0
// `robustmq restore`: restores a backup into an empty data directory, or only verifies it.

import { type BackupContents, type BackupHead, fillEmpty, requireEmpty, verifyBackup } from '#backup'
import { findCountMismatch, groupCountsOf, withGroupCounts } from '#base/config/group-counts'
import type { LoadedConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { printable, recordText } from '#cli'
import type { Archives } from '#contract/client/pack-store'
import { CryptoRandom, NodeBackends, NodeClock, NodeDisk, NodeFileReader, NodeHashing, readChunks, sizeOfFile } from '#runtime'
import { ConfiguredArchives, patientArchives } from '#storage'
import type { FileRestoreOptions } from '../arguments.ts'
import { withAssignedId } from '../cluster/assigned-id.ts'
import { openStore } from '../ports.ts'
import { restoreBackup } from '../restore/backup-input.ts'
import type { RestoredPart, RestorePorts, RestorePurpose } from '../restore/input.ts'
import type { Survivor } from '../restore/load/surviving-replicas.ts'
import { survivorText } from '../restore/load/survivor-report.ts'
import { outcomeOf, partOf } from '../restore/part.ts'
import { SILENT } from '../wiring/silent-logger.ts'

export type Environment = Readonly<Record<string, string | undefined>>

export interface RestoreShell {
  readonly environment: Environment
  readonly crash: (reason: Error) => void
  /** Prints a line of progress. */
  readonly say: (line: string) => void
}

export async function checkBackup(file: string): Promise<string> {
  const contents = await verifyBackup(readChunks(file))
  return formatContents(contents) + formatWarnings(contents.warnings)
}

/**
 * Returns the report to print. Rejects with configInvalid if the configuration does not match the backup, with diskFull, or with an
 * error of `restoreBackup`.
 */
export async function restoreNode(
  { backup: file, purpose, allowsPartial }: FileRestoreOptions,
  given: LoadedConfig,
  shell: RestoreShell,
): Promise<string> {
  const loaded = await withAssignedId(new NodeFileReader(), given)
  const { dataPath } = loaded.config
  const part = partOf(loaded.config)
  const disk = await NodeDisk.open(dataPath)
  await requireEmpty(disk)
  const bytes = await sizeOfFile(file)
  // The remains of an interrupted restore are removed first, so that their space counts as free.
  const { freeBytes } = await fillEmpty(disk, () => disk.space())
  if (part !== 'metadata' && freeBytes < bytes)
    throw new PlatformError(ERROR_CODES.diskFull, `the backup takes ${bytes} bytes, and ${dataPath} has ${freeBytes} free`)
  const archives = openArchives(loaded.config, shell.environment, shell.say)
  try {
    const options = { part, purpose, keyDisk: disk, archived: { archives, allowsPartial } }
    return `${outcomeOf(part, dataPath)}\n${await restoreInto(disk, readChunks(file), loaded, shell.crash, options)}`
  } finally {
    await archives.stop()
  }
}

/** Resolves with a description of what was restored. Rejects as `restoreBackup` does. */
export async function restoreInto(
  disk: NodeDisk,
  chunks: AsyncIterable<Buffer>,
  loaded: LoadedConfig,
  crash: (reason: Error) => void,
  {
    part,
    purpose,
    otherSurvivors,
    keyDisk,
    archived,
  }: Pick<RestorePorts, 'keyDisk' | 'archived'> & {
    readonly part: RestoredPart
    readonly purpose: RestorePurpose
    readonly otherSurvivors?: AsyncIterable<Survivor>
  },
): Promise<string> {
  const ports = { ...restorePorts(disk, crash), keyDisk, archived }
  const { report, warnings, notices } = await restoreBackup(
    ports,
    chunks,
    (head) => withBackupCounts(head, loaded),
    part,
    purpose,
    otherSurvivors,
  )
  const summary = report.survivor === undefined ? formatContents(report.contents) : survivorText(report.survivor, ports.clock.realtime())
  return summary + formatWarnings(report.contents.warnings) + formatWarnings(warnings) + formatNotices(notices)
}

/** They wait for a store that fails. The caller stops them. */
export function openArchives(
  config: Config,
  environment: Environment,
  say: RestoreShell['say'] = () => {},
): Archives & { stop(): Promise<void> } {
  const outside = { hashing: new NodeHashing(1), files: new NodeFileReader(), backends: new NodeBackends(), environment }
  const ports = { clock: new NodeClock(), random: new CryptoRandom(), logger: SILENT, disk: undefined, ...outside }
  const archives = new ConfiguredArchives(ports, config)
  return { ...patientArchives(ports, archives, say), stop: () => archives.stop() }
}

export const inheritedPacksNotice = (owner: string): string =>
  `archived and external messages stay in the objects of ${owner}. If that cluster still runs, what it deletes is gone for the copy too`

export function restorePorts(disk: NodeDisk, crash: (reason: Error) => void): RestorePorts {
  const clock = new NodeClock()
  return {
    disk,
    keyDisk: disk,
    archived: undefined,
    clock,
    random: new CryptoRandom(),
    hashing: new NodeHashing(1),
    openKv: () => openStore({ clock, disk, logger: SILENT, crash }, disk.fullPath('')),
  }
}

export const formatNotices = (notices: readonly string[]): string => notices.map((notice) => `note: ${printable(notice)}\n`).join('')

export const formatWarnings = (warnings: readonly string[] = []): string => warnings.map((warning) => `warning: ${warning}\n`).join('')

export const formatContents = ({ warnings: _, ...contents }: BackupContents): string => recordText(contents, new NodeClock().realtime())

export function withBackupCounts({ numbers }: BackupHead, loaded: LoadedConfig): Config {
  const given = new Map(Object.entries(numbers))
  const { config } = withGroupCounts(loaded, given, 'the backup')
  const different = findCountMismatch(groupCountsOf({ ...config, roles: ['engine'] }), given)
  if (different === undefined) return config
  const { path, own, others } = different
  throw new PlatformError(
    ERROR_CODES.configInvalid,
    `${path} = ${own}, but the backup has ${path} = ${others}: leave it out, or set the same`,
  )
}
