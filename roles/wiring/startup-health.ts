// SPDX-License-Identifier: Apache-2.0
// Answers health checks while a starting node waits for its cluster, before the admin server exists.

import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { refusesConnections } from '#runtime'
import { createAdminApp, HttpServer } from '#server'
import { adminPortOf } from './admin-port.ts'

/** Runs `wait` while the HTTP port reports the node as live but not ready, with the reason that `wait` last set. */
export async function withHealth<T>(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  config: Config,
  wait: (setReason: (reason: string) => void) => Promise<T>,
): Promise<T> {
  let reason = 'starting'
  const setReason = (latest: string): void => {
    reason = latest
  }
  if (config.httpPort === 0) return await wait(setReason)
  const app = createAdminApp({ logger, unready: () => [`node: ${reason}`], metrics: undefined })
  const server = new HttpServer(
    clock,
    { ...adminPortOf({ clock, logger }, config), whenHeld: { logger, nobodyListens: refusesConnections } },
    app.fetch,
  )
  await server.start()
  try {
    return await wait(setReason)
  } finally {
    await server.stop()
  }
}
