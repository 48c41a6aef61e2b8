// SPDX-License-Identifier: Apache-2.0
// Answers health checks while a starting node waits for its cluster, before the admin server exists.

import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { nobodyListens } from '#runtime'
import { createAdminApp, HttpServer } from '#server'
import { adminPortOf } from './admin-port.ts'

/** Runs `wait` while the HTTP port reports the node as live but not ready, with the reason that `wait` last set. */
export async function withHealth<T>(
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  config: Config,
  wait: (tell: (reason: string) => void) => Promise<T>,
): Promise<T> {
  let reason = 'starting'
  const tell = (told: string): void => {
    reason = told
  }
  if (config.httpPort === 0) return await wait(tell)
  const app = createAdminApp({ logger, unready: () => [`node: ${reason}`], metrics: undefined })
  const server = new HttpServer(clock, { ...adminPortOf({ clock, logger }, config), whenHeld: { logger, nobodyListens } }, app.fetch)
  await server.start()
  try {
    return await wait(tell)
  } finally {
    await server.stop()
  }
}
