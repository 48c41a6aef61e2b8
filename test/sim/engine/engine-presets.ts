// SPDX-License-Identifier: Apache-2.0
// Scenarios of `--engine`: combinations of settings, workload and faults that are rarely drawn together.
import type { FaultPeriods } from '../configuration.ts'
import type { EngineSimConfiguration } from './engine-configuration.ts'

export type EnginePreset = (drawn: EngineSimConfiguration) => EngineSimConfiguration

const KIB = 1024
const NO_FAULTS: FaultPeriods = { killMs: undefined, crashMs: undefined, stopMs: undefined, pauseMs: undefined, syncFailureMs: undefined }

/** One stripe on a fast disk, whose records stay, and a steady workload of small records. */
const plain = ({ node, engine, retain, workload }: EngineSimConfiguration): EngineSimConfiguration => ({
  node: { ...node, kv: { ...node.kv, syncDelayMs: 2 }, disk: { ...node.disk, syncDelayMs: 2 } },
  engine: { ...engine, stripes: 1, maxAgeMs: 0, maxBytes: 0, independentLogsMax: 0, topics: [] },
  retain: { ...retain, outageMs: undefined, slowRatio: 0 },
  faults: NO_FAULTS,
  indexDamageRatio: 0,
  workload: {
    ...workload,
    actionMs: 50,
    batchRecordsMax: 4,
    payloadBytesMax: 400,
    recordsPerProducer: 400,
    removalMs: undefined,
    durationMs: 8_000,
  },
  packers: 0,
})

const from =
  (change: (base: EngineSimConfiguration) => Partial<EngineSimConfiguration>): EnginePreset =>
  (drawn) => ({ ...plain(drawn), ...change(plain(drawn)) })

export const ENGINE_PRESETS: Readonly<Record<string, EnginePreset>> = {
  'the engine stops while meta is down': from(({ node, engine, retain, workload }) => ({
    // A slow stop outlasts the wait before the next attempt to write retained values.
    node: { ...node, disk: { ...node.disk, syncDelayMs: 80 } },
    engine: { ...engine, uncommittedBytesMax: 1024 * KIB },
    retain: { ...retain, outageMs: 1_500 },
    faults: { ...NO_FAULTS, stopMs: 800 },
    workload: { ...workload, storages: ['rocksdb', 'segment'], topics: 400, retainRatio: 0.5 },
  })),
  'records expire while meta is down, and the engine dies': from(({ engine, retain, workload }) => ({
    engine: { ...engine, maxAgeMs: 200, retentionIntervalMs: 100, segmentBytes: 4 * KIB, tailBytes: 4 * KIB },
    retain: { ...retain, outageMs: 1_000 },
    faults: { ...NO_FAULTS, killMs: 1_500 },
    workload: { ...workload, storages: ['rocksdb', 'segment'], topics: 400, retainRatio: 0.5 },
  })),
  'readers search more topics than the cache holds': from(({ engine, workload }) => ({
    engine: { ...engine, topicCacheBytes: KIB, tailBytes: 4 * KIB },
    workload: { ...workload, storages: ['rocksdb'], topics: 12, readers: 20 },
  })),
  'idempotent producers outlast restarts': from(({ engine }) => ({
    engine: { ...engine, walBytes: 32 * KIB, walSegmentBytes: 8 * KIB },
    faults: { ...NO_FAULTS, killMs: 2_500, stopMs: 1_500 },
    packers: 3,
  })),
  'busy topics are removed': from(({ workload }) => ({
    workload: { ...workload, storages: ['rocksdb'], topics: 3, retainRatio: 0.1, removalMs: 100 },
  })),
  'indexes of segments are corrupt at every start': from(({ engine, workload }) => ({
    engine: { ...engine, segmentBytes: 16 * KIB, tailBytes: 4 * KIB, scrubRate: 0 },
    faults: { ...NO_FAULTS, killMs: 800 },
    indexDamageRatio: 1,
    workload: { ...workload, storages: ['segment'], readers: 5 },
  })),
}
