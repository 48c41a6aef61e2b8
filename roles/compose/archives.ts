// SPDX-License-Identifier: Apache-2.0
// Builds the engine's archive options, and each tenant's view of the archives.

import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Disk } from '#base/port/disk'
import type { Random } from '#base/port/random'
import { grantProblem } from '#broker'
import type { RecoveryPoints } from '#contract/client/kept-points'
import type { Archive, Archives } from '#contract/client/pack-store'
import type { Tenant } from '#contract/client/tenant-directory'
import type { ArchiveOptions } from '#engine'
import type { MetaService } from '#meta'
import { type ConfiguredArchives, guardArchives } from '#storage'
import type { Migration } from '../migration/migration.ts'

/** The configured archives, which the simulator replaces. */
export type NodeArchives = Archives & Component & Pick<ConfiguredArchives, 'describe' | 'conflictOf'>

/** What a messaging stack knows of the archives. It has no access to their stores. */
export interface StackArchives extends Pick<NodeArchives, 'conflictOf'> {
  all(): readonly Pick<Archive, 'name' | 'maxAgeMs'>[]
}

/** Leaves out the archives that the tenant was never granted, also in errors. */
export const tenantArchives = (archives: NodeArchives, tenant: () => Tenant): StackArchives => ({
  all: () => archives.all().flatMap(({ name, maxAgeMs }) => (tenant().knownArchives?.includes(name) ? { name, maxAgeMs } : [])),
  conflictOf: (row) => {
    if (row.archive === undefined) return undefined
    const conflict = archives.conflictOf(row)
    const isMissing = conflict !== undefined && archives.get(row.archive) === undefined
    return grantProblem(tenant(), row.archive) ?? (isMissing ? `this node lacks the archive '${row.archive}'` : conflict)
  },
})

export interface ArchiveDeps {
  readonly archives: NodeArchives
  /** Fails writes when the disk is full, unlike the logs' disk, which waits for space. */
  readonly cacheDisk: Disk
  readonly random: Random
}

export const archiveOptions = (
  { archives, cacheDisk, random }: ArchiveDeps,
  config: Config,
  meta: MetaService,
  points: RecoveryPoints,
  migration: Pick<Migration, 'wholePacksBeforeMs'>,
): ArchiveOptions => ({
  archives: guardArchives(archives, meta.restoration),
  restoration: meta.restoration,
  points,
  cacheDisk,
  random: random.stream('archives'),
  close: () => archives.stop(),
  kv: meta.kv,
  clusterName: config.clusterName,
  intakeEpochMs: config.engine.intakeEpoch,
  wholePacksBeforeMs: () => migration.wholePacksBeforeMs,
  cacheBytes: () => config.engine.archiveCacheBytes,
})
