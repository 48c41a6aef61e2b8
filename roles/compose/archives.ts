// SPDX-License-Identifier: Apache-2.0
// Builds the engine's archive options.
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Disk } from '#base/port/disk'
import type { Random } from '#base/port/random'
import type { RecoveryPoints } from '#contract/client/kept-points'
import type { Archives } from '#contract/client/pack-store'
import type { ArchiveOptions } from '#engine'
import type { MetaService } from '#meta'
import { type ConfiguredArchives, guardArchives } from '#storage'
import type { Migration } from '../migration/migration.ts'

/** The configured archives, which the simulator replaces. */
export type NodeArchives = Archives & Component & Pick<ConfiguredArchives, 'describe' | 'conflictOf'>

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
