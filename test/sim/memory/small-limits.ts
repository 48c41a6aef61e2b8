// SPDX-License-Identifier: Apache-2.0
// Three storage nodes and two brokers whose configurable limits are small, so that what they bound is soon full.
import type { Archive } from '#contract/client/pack-store'
import { rowOf } from '../archive/archive-cluster.ts'
import { SimBackend } from '../archive/backend.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import type { World } from '../world/world.ts'
import { TOPIC_TABLES } from './churn.ts'

const KIB = 1024
const RETENTION_MS = 20_000

export function withSmallLimits(quiet: BrokerConfiguration, world: World): BrokerConfiguration {
  const observer = { onCall: () => 0, onRemove() {}, reached() {} }
  const backend = new SimBackend(world, world.random.stream('cold'), { delayMs: 1, lossRatio: 0, lateRatio: 0, listLagMs: 0 }, observer)
  const packs = { packBytes: 64 * KIB, packAgeMs: 5_000, flushBytes: 64 * KIB, flushIntervalMs: 5, deleteAfterMs: 1_000 }
  const sizes = { segmentBytes: 16 * KIB, walBytes: 64 * KIB, tailBytes: 16 * KIB, memoryBytes: 16 * KIB, topicCacheBytes: 4 * KIB }
  const hostLimits = { segmentBytes: sizes.walBytes / 4, walBytesMax: sizes.walBytes, memoryLogBytesMax: 256 * KIB }
  return {
    ...quiet,
    brokers: 2,
    votersServe: false,
    settings: [...quiet.settings, 'engine.stripes=1', 'engine.intake_epoch=5s'],
    host: { ...quiet.host, tickMs: 300, ...hostLimits },
    adjust: (given) => {
      const config = quiet.adjust?.(given) ?? given
      const retention = { ...config.engine.retention, maxAge: RETENTION_MS, checkInterval: RETENTION_MS / 4 }
      return { ...config, topic: TOPIC_TABLES.map(rowOf), engine: { ...config.engine, ...sizes, archiveCacheBytes: 16 * KIB, retention } }
    },
    archivesOf: (incarnation) => {
      const ages = { maxAgeMs: RETENTION_MS, snapshotIntervalMs: RETENTION_MS }
      const store = backend.storeFor(incarnation)
      const cold: Archive = { name: 'cold', store, ...packs, ...ages }
      const lookups = { get: () => cold, all: () => [cold], describe: () => undefined, conflictOf: () => undefined }
      return { name: 'archives', start: async () => {}, stop: async () => store.close(), ...lookups }
    },
  }
}
