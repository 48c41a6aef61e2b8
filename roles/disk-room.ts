// SPDX-License-Identifier: Apache-2.0
// Opens the data directory once its disk has the room that a start takes. A node that ended on a full disk would only be started again, for ever: it waits, says why in the log and to whoever asks for its
// health, and goes on by itself.

import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { roomToStart } from '#raft'
import { NodeDisk } from '#runtime'
import { createAdminApp, HttpServer } from '#server'
import { adminPortOf } from './wiring/admin-port.ts'

/** Lines in the log are so many checks apart. */
const CHECKS_PER_LINE = 30

export async function openDisk(clock: Clock, logger: Logger, config: Config): Promise<NodeDisk> {
  const disk = await NodeDisk.open(config.dataPath)
  let checks = 0
  let reason = ''
  let health: HttpServer | undefined
  await roomToStart({ disk, clock }, (waitsFor) => {
    reason = waitsFor
    if (checks++ % CHECKS_PER_LINE === 0) logger.log('error', reason)
    if (health !== undefined || config.httpPort === 0) return
    const app = createAdminApp({ logger, unready: () => [`disk: ${reason}`], metrics: undefined })
    health = new HttpServer(clock, adminPortOf({ clock, logger }, config), app.fetch)
    // Whoever has the port is told of by the start itself.
    health.start().catch(() => undefined)
  })
  if (checks > 0) logger.log('info', 'the disk has room: starting')
  await health?.stop()
  return disk
}

/** How the store of a running node waits for a full disk. */
export const storeSpace = (disk: NodeDisk, clock: Clock, logger: Logger) => ({
  freeBytes: async () => (await disk.space()).freeBytes,
  untilEnough: () => {
    logger.log('warn', 'the store met a full disk: it is reopened when there is space', { path: disk.fullPath('') })
    return roomToStart({ disk, clock }, () => undefined)
  },
})
