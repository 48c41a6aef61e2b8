// SPDX-License-Identifier: Apache-2.0
// Tells operators which log holds a queue or stream.
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Locator } from '#contract/client/cluster/replica-directory'
import type { Topology } from '../topology/topology.ts'

export const queueLocator =
  (topology: Topology): Locator =>
  async ({ name, vhost }) => {
    if (topology.catalog.queue(vhost, name) === undefined) await topology.upToDate().catch(ignoreFailure)
    const queue = topology.catalog.queue(vhost, name)
    if (queue === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no queue '${name}' in the virtual host '${vhost}'`)
    const { log, home } = queue.id
    return [home === undefined ? { log, isCurrent: true } : { log: undefined, isCurrent: true, isInMemory: true, home: home.node }]
  }
