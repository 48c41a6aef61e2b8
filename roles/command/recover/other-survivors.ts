// SPDX-License-Identifier: Apache-2.0
// Reads the backups of other surviving engines, which the operator has put into `data_path/survivors`. A directory is used instead of
// arguments, because a starting node may have to finish the recovery.

import { headOf, readBackup, removeRestored, unpackBackup } from '#backup'
import { findCountMismatch, groupCountsOf } from '#base/config/group-counts'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { NodeDisk, readChunks } from '#runtime'
import { PeerFile } from '#server'
import { openStore } from '../../ports.ts'
import type { Survivor } from '../../restore/load/surviving-replicas.ts'
import { droppedDirectoryOf } from '../../restore/log-directory.ts'
import { SILENT } from '../../wiring/silent-logger.ts'

export const SURVIVORS_DIRECTORY = 'survivors'

export interface SurvivorBackup {
  readonly file: string
  readonly node: number
}

/** Rejects with configInvalid or dataDamaged for a file that is not a survivor's backup of this cluster. */
export async function listSurvivorBackups(
  { disk, clock }: Pick<Ports, 'disk' | 'clock'>,
  config: Config,
): Promise<readonly SurvivorBackup[]> {
  const backups: SurvivorBackup[] = []
  for (const name of await disk.list(SURVIVORS_DIRECTORY)) {
    const file = disk.fullPath(`${SURVIVORS_DIRECTORY}/${name}`)
    const refused = (reason: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, `${file} ${reason}`)
    const { isAsItIs, clusterId, numbers, nodeId } = await namingFile(file, headOf(readChunks(file)))
    if (isAsItIs !== true) throw refused('was not taken with --as-it-is: remove it, or use robustmq restore')
    if (clusterId !== (await PeerFile.inspect(disk, clock)).lineage.clusterId)
      throw refused('is from another cluster or an older release: remove it')
    const different = findCountMismatch(groupCountsOf(config), new Map(Object.entries(numbers)))
    if (different !== undefined) throw refused(`has ${different.path} = ${different.others}: set the same`)
    backups.push({ file, node: nodeId })
  }
  return backups
}

/** Unpacks one backup at a time into `path`. Each survivor is valid until the next is requested. */
export async function* unpackSurvivors(
  { clock, crash }: Pick<Ports, 'clock' | 'crash'>,
  backups: readonly SurvivorBackup[],
  path: string,
): AsyncGenerator<Survivor, void> {
  for (const { file, node } of backups) {
    const disk = await NodeDisk.open(path)
    await removeRestored(disk)
    const kv = await openStore({ clock, disk, logger: SILENT, crash }, path)
    try {
      const options = { nodeId: node, keeps: () => true, droppedDirectoryOf }
      await namingFile(file, unpackBackup({ disk, clock, kv }, options, readBackup(readChunks(file))))
      yield { disk, clock, kv, node }
    } finally {
      await kv.close()
      await removeRestored(disk)
    }
  }
}

const namingFile = <Result>(file: string, work: Promise<Result>): Promise<Result> =>
  work.catch((cause: unknown) => {
    throw isPlatformError(cause) ? new PlatformError(cause.code, `${file}: ${cause.message}`, { cause }) : cause
  })
