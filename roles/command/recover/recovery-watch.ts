// SPDX-License-Identifier: Apache-2.0
// The node's part in `robustmq recover`: it completes a pending recovery before starting, and exits when a new one is requested.

import { DataReplacement } from '#backup'
import { PeriodicTask } from '#base/async/periodic-task'
import { always } from '#base/async/poller'
import type { LoadedConfig } from '#base/config/load'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerOnly } from '#base/node-kind'
import type { Ports } from '#base/port/ports'
import { NodeDisk } from '#runtime'

const CHECK_MS = 1_000

/** Must be called before the data directory is read. Rejects if the recovery fails, which also cancels it. */
export async function yieldToRecovery(
  { clock, logger, crash }: Pick<Ports, 'clock' | 'logger' | 'crash'>,
  loaded: LoadedConfig,
): Promise<void> {
  const { dataPath, roles } = loaded.config
  if (isBrokerOnly(roles)) return
  const disk = await NodeDisk.open(dataPath)
  const replacement = new DataReplacement(disk)
  if ((await replacement.stage()) !== undefined) {
    logger.log('warn', 'a recovery is in progress: the node starts when it is complete')
    const { Recovery } = await import('./recovery.ts')
    const report = await new Recovery(disk, loaded, crash).resume()
    if (report !== undefined) logger.log('warn', 'completed the recovery', { report })
  }
  const endIfRequested = async (): Promise<void> => {
    try {
      // Exits with a failure code, so that a supervisor restarts the node.
      if ((await replacement.stage()) !== undefined)
        crash(new PlatformError(ERROR_CODES.stopping, 'stopped by "robustmq recover": start the node again'))
    } catch (error) {
      // The process may be out of file descriptors; the next poll retries.
      if (!isPlatformError(error)) throw error
    }
  }
  new PeriodicTask(clock, CHECK_MS, endIfRequested, always).start()
}
