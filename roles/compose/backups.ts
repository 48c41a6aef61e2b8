// SPDX-License-Identifier: Apache-2.0
// Composes disaster recovery: backups, metadata snapshots in archives, and the archive routes of the admin API.
import { type ArchivesOfNode, archiveRoutes, reportArchiveAlarms, Snapshots } from '#backup'
import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { ApiRoute } from '#contract/http/route'
import { type EngineService, logTablePairs } from '#engine'
import { MetaObjectCounter, metaPairs } from '#meta'
import type { RaftHost } from '#raft'
import { aboutNode, backupsOf } from '../wiring/backup-source.ts'
import { GROUP } from '../wiring/group-ids.ts'
import type { NodeArchives } from './archives.ts'

export interface BackupComponents {
  readonly components: readonly Component[]
  readonly routes: readonly ApiRoute[]
}

/**
 * Every node serves the archive routes. An engine holds the metadata and the tables of all logs, and writes snapshots while it leads
 * log 0.
 */
export function composeBackups(
  ports: Ports,
  config: Config,
  host: RaftHost,
  engine: EngineService | undefined,
  archives: NodeArchives,
  nodes: ClusterQueries,
): BackupComponents {
  const archiving = engine?.archives
  if (archiving === undefined) return { components: [], routes: archiveRoutes(nodes, undefined) }
  const snapshots = new Snapshots({ ...ports, random: ports.random.stream('snapshots'), logger: ports.logger.scope('archive') }, archives, {
    about: aboutNode(config),
    isWriter: () => host.isLeader(GROUP.log),
    owner: () => archiving.owner(),
    seriesMark: (archive) => archiving.seriesMark(archive),
    pairs: () => pairsOf(ports, host),
    inventory: () => new MetaObjectCounter(),
  })
  const local: ArchivesOfNode = {
    list: () =>
      Promise.all(
        archiving.report().map(async (report) => ({
          ...report,
          description: archives.describe(report.name),
          oldestMs: await archiving.oldestMs(report.name),
          failures: report.failures.map(({ work, reason }) => `${work} fails: ${reason}`),
          snapshots: snapshots.report(report.name),
        })),
      ),
    pack: (withinMs) => archiving.packNow(withinMs),
    snapshot: () => snapshots.writeNow(),
  }
  let isStarted = false
  const start = async (): Promise<void> => {
    isStarted = true
  }
  const reportAlarms = (alarms: Alarms): void => {
    if (!isStarted) return
    const failures = [...archiving.warnings(), ...snapshots.warnings()]
    reportArchiveAlarms(alarms, archives, { failures, backlogs: archiving.report() }, ports.clock.realtime())
  }
  return {
    components: [snapshots, { name: 'backups', start, reportAlarms, stop: async () => {} }],
    routes: [...backupsOf(ports, config, host, engine, () => isStarted), ...archiveRoutes(nodes, local)],
  }
}

/** The logs are read last, so that they extend past every cursor, committed offset and retained message in the metadata. */
async function* pairsOf({ kv }: Ports, host: RaftHost): AsyncGenerator<readonly KvPair[], void> {
  yield* metaPairs(kv, GROUP, (from, to) => host.catchUp((id) => id >= from && id < to))
  const logs = host.groups().flatMap(({ id }) => (id >= GROUP.log ? [id - GROUP.log] : []))
  yield* logTablePairs(kv, logs, (some) => host.catchUp((id) => some.has(id - GROUP.log)))
}
