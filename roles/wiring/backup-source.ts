// SPDX-License-Identifier: Apache-2.0
// Connects the backup service to the node's store and Raft logs.

import { type BackupSource, Backups, backupRoutes, closedLogFiles, dedicatedLogDirectories, type Inventory } from '#backup'
import { groupCountsOf } from '#base/config/group-counts'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { VERSION } from '#base/version'
import type { ApiRoute } from '#contract/http/route'
import { type EngineService, LogInventory } from '#engine'
import { MetaObjectCounter } from '#meta'
import type { NodeCopy, RaftHost } from '#raft'

/** Returns the backup routes. Only engines serve them; other nodes forward the request. */
export function backupsOf(
  ports: Ports,
  config: Config,
  host: RaftHost,
  engine: Pick<EngineService, 'partialLogs' | 'appliedEnds'> | undefined,
  isStarted: () => boolean,
  cluster: Pick<BackupSource, 'collector' | 'barrier' | 'clusterId' | 'splits' | 'clusterVersion'>,
): readonly ApiRoute[] {
  if (!config.roles.includes('engine') || engine === undefined) return []
  const backups = new Backups(
    { ...ports, logger: ports.logger.scope('backup') },
    {
      ...cluster,
      about: aboutNode(config),
      catchUp: () => (isStarted() ? host.catchUp() : Promise.reject(starting())),
      copy: (view) => (isStarted() ? host.copy(view) : copyWhileWaiting(ports, host, view)),
      appliedEnds: () => (isStarted() ? engine.appliedEnds() : []),
      missingData: () => describeMissing(engine.partialLogs().length),
      inventory: openCensus,
    },
  )
  return backupRoutes(backups)
}

const starting = (): PlatformError => new PlatformError(ERROR_CODES.notReady, 'the node is starting: try again in a moment')

/** A node waiting for a quorum has not opened the logs of dedicated topics and Kafka partitions, so their files are read directly. */
async function copyWhileWaiting<View>({ disk }: Ports, host: RaftHost, view: () => View): Promise<NodeCopy<View>> {
  const requireWaiting = (): void => {
    if (!host.isWaitingForQuorum) throw starting()
  }
  requireWaiting()
  const files = await closedLogFiles(disk, await dedicatedLogDirectories(disk), requireWaiting)
  const copy = await host.copy(view)
  return { view: copy.view, logs: [...copy.logs, { files, close: async () => {} }] }
}

export const aboutNode = (config: Config): BackupSource['about'] => ({
  version: VERSION,
  clusterName: config.clusterName,
  nodeId: config.nodeId,
  numbers: Object.fromEntries(groupCountsOf(config)),
})

const describeMissing = (partialLogs: number): string | undefined =>
  partialLogs === 0
    ? undefined
    : `other nodes have the older messages of ${partialLogs} logs: upgrade all nodes, ask a node with engine.keep_all = true, or back up the local data with asItIs=true`

export function openCensus(): Inventory {
  const parts = [new MetaObjectCounter(), new LogInventory()]
  return {
    count: (pair: KvPair) => {
      for (const part of parts) part.count(pair)
    },
    result: () => Object.assign({}, ...parts.map((part) => part.result())),
  }
}
