// SPDX-License-Identifier: Apache-2.0
// What a backup of a node is made of: the store and the logs, counted by the layers that know what is in them.

import { type BackupSource, Backups, backupRoutes, type Census } from '#backup'
import type { Config } from '#base/config/schema'
import { sharedNumbersOf } from '#base/config/shared-numbers'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { VERSION } from '#base/version'
import type { ApiRoute } from '#contract/http/route'
import { type EngineService, LogCensus } from '#engine'
import { MetaCensus } from '#meta'
import type { RaftHost } from '#raft'

/** None on a node of the metadata alone, which lacks the messages. */
export function backupsOf(
  ports: Ports,
  config: Config,
  host: RaftHost,
  engine: Pick<EngineService, 'partialLogs'> | undefined,
): readonly ApiRoute[] {
  if (!config.roles.includes('engine') || engine === undefined) return []
  const backups = new Backups(
    { ...ports, logger: ports.logger.scope('backup') },
    {
      about: aboutNode(config),
      catchUp: () => host.catchUp(),
      copy: (view) => host.copy(view),
      lacks: () => lackOf(engine.partialLogs().length),
      census: openCensus,
    },
  )
  return backupRoutes(backups)
}

export const aboutNode = (config: Config): BackupSource['about'] => ({
  version: VERSION,
  clusterName: config.clusterName,
  nodeId: config.nodeId,
  numbers: Object.fromEntries(sharedNumbersOf(config)),
})

const lackOf = (partialLogs: number): string | undefined =>
  partialLogs === 0
    ? undefined
    : `other nodes have the older messages of ${partialLogs} logs: ask a node with engine.keep_all = true, or take what is here with asItIs=true`

function openCensus(): Census {
  const parts = [new MetaCensus(), new LogCensus()]
  return {
    count: (pair: KvPair) => {
      for (const part of parts) part.count(pair)
    },
    result: () => Object.assign({}, ...parts.map((part) => part.result())),
  }
}
