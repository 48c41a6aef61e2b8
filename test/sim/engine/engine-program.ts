// SPDX-License-Identifier: Apache-2.0
// A process that is nothing but an engine: production's consensus host, file logs and engine, on the simulated ports and a fake of meta.

import type { Component } from '#base/component'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { EngineService } from '#engine'
import { FileLogStore, MemoryLogStore, RaftHost, RetryingDisk } from '#raft'
import { composeEngine } from '../../../roles/compose/engine.ts'
import { SimFailure } from '../world/world.ts'
import type { EngineSettings } from './engine-configuration.ts'
import type { FakeMeta } from './fake-meta.ts'
import { NESTED_FORMAT } from './nested-format.ts'

export interface EngineProgram {
  readonly components: readonly Component[]
  readonly engine: EngineService
}

export function composeEngineProgram(given: Ports, settings: EngineSettings, meta: FakeMeta): EngineProgram {
  const ports = { ...given, disk: new RetryingDisk(given.disk, given.clock, async () => {}) }
  const { segmentBytes, walSegmentBytes, walBytes, uncommittedBytesMax } = settings
  const wal = new FileLogStore(ports.disk, ports.clock, { directory: 'wal', segmentBytes: walSegmentBytes })
  const segments = new FileLogStore(ports.disk, ports.clock, { directory: 'segments', segmentBytes })
  const stores = { durable: wal, retained: segments, ephemeral: new MemoryLogStore() }
  const host = new RaftHost(ports, stores, {
    nodeId: 1,
    walBytesMax: walBytes,
    aheadBytesMin: 512,
    uncommittedBytesMax,
    windowBytesMax: 2 * uncommittedBytesMax,
  })
  const engine = composeEngine(ports, configOf(settings), host, meta.forProcess(ports.clock), segments, undefined, undefined)
  engine.useFormat(NESTED_FORMAT)
  const readers = { name: 'readers', start: async () => engine.defaultTenant.setHoldSource(async () => {}), stop: async () => {} }
  return { components: [host, engine, readers], engine }
}

/** Uses sizes below the configurable minimums. */
function configOf({
  stripes,
  memoryBytes,
  tailBytes,
  topicCacheBytes,
  segmentBytes,
  scrubRate,
  independentLogsMax,
  topics,
  ...settings
}: EngineSettings): Config {
  const outcome = loadConfig({ settings: [] })
  if (outcome.kind === 'refused') throw new SimFailure('the default configuration is refused')
  const { config } = outcome
  const retention = {
    ...config.engine.retention,
    // The readers are not durable. Where unread messages are kept, a restarted node does not tell them of removed history.
    unread: 'delete' as const,
    maxAge: settings.maxAgeMs,
    maxBytes: settings.maxBytes,
    checkInterval: settings.retentionIntervalMs,
  }
  return {
    ...config,
    engine: { ...config.engine, stripes, memoryBytes, tailBytes, topicCacheBytes, segmentBytes, scrubRate, independentLogsMax, retention },
    topic: topics.map(({ filter, maxAgeMs, maxBytes }) => ({ filter, maxAge: maxAgeMs, maxBytes }) as Config['topic'][number]),
  }
}
