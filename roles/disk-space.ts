// SPDX-License-Identifier: Apache-2.0
// Opens the data directory once the disk has enough free space. Exiting on a full disk would cause a restart loop, so the node waits
// and reports the reason in the log and on its health endpoint.

import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { probeDisk, waitForDiskSpace } from '#raft'
import { type BlockingBudget, NodeDisk } from '#runtime'
import { createAdminApp, HttpServer } from '#server'
import { adminPortOf } from './wiring/admin-port.ts'

const CHECKS_PER_LOG_LINE = 30

export async function openDisk(clock: Clock, logger: Logger, config: Config, blockingBudget?: BlockingBudget): Promise<NodeDisk> {
  const disk = await NodeDisk.open(config.dataPath, blockingBudget)
  let checks = 0
  let reason = ''
  let health: HttpServer | undefined
  await waitForDiskSpace({ disk, clock }, (waitsFor) => {
    reason = waitsFor
    if (checks++ % CHECKS_PER_LOG_LINE === 0) logger.log('error', reason)
    if (health !== undefined || config.httpPort === 0) return
    const app = createAdminApp({ logger, unready: () => [`disk: ${reason}`], metrics: undefined })
    health = new HttpServer(clock, adminPortOf({ clock, logger }, config), app.fetch)
    // A port conflict is reported later, when the node starts.
    health.start().catch(() => undefined)
  })
  if (checks > 0) logger.log('info', 'disk space is available: starting')
  await health?.stop()
  return disk
}

/** Lets the store of a running node wait for a full or hanging disk. */
export const storeSpace = (disk: NodeDisk, clock: Clock, logger: Logger) => ({
  freeBytes: async () => (await disk.space()).freeBytes,
  probe: () => probeDisk(disk),
  untilEnough: () => {
    logger.log('warn', 'the disk is full: the store reopens when space is available', { path: disk.fullPath('') })
    return waitForDiskSpace({ disk, clock }, () => undefined)
  },
})
