// SPDX-License-Identifier: Apache-2.0
// What a seed or a scenario decides: the nodes, the limit that history meets, the readers and the faults. Sizes are scaled down.
import { asStandalone, type BrokerConfiguration, withSettings } from '../../cluster/broker/broker-configuration.ts'
import { drawWorkloadCluster, HEARTBEAT_MS } from '../../cluster/broker/workload-run.ts'
import type { SimRandom } from '../../world/random.ts'

const KIB = 1024
export const DISK_BYTES = 2048 * KIB
export const FILE_BYTES = DISK_BYTES / 64
export const AGE_MS = 3_000
export const SIZE_BYTES = 64 * KIB

export interface UnreadPlan {
  readonly nodes: 'one' | 'drawn' | 'split roles'
  readonly tenant: string | undefined
  /** The default limits that are short. */
  readonly limit: 'age' | 'size' | 'none'
  readonly hasSmallDisks: boolean
  /** Otherwise there are only the readers that subscribe late, so that nothing asks for a newer survey before they do. */
  readonly hasEarlyReaders: boolean
  readonly hasFaults: boolean
  readonly hasSplits: boolean
  readonly hasMetadataOutage: boolean
  /** One engine is down while the backlog fills the disks of the others. */
  readonly hasEngineOutage: boolean
  /** How the backlog of the forgotten session ends. */
  readonly release: 'drain' | 'delete'
}

const CALM = {
  hasEarlyReaders: true,
  hasSmallDisks: false,
  hasFaults: false,
  hasSplits: false,
  hasMetadataOutage: false,
  hasEngineOutage: false,
} as const

export const UNREAD_SCENARIOS: Readonly<Record<string, Partial<UnreadPlan>>> = {
  'backlogs outlive the default age': { ...CALM, nodes: 'one', limit: 'age', release: 'drain' },
  'backlogs exceed the default size': { ...CALM, nodes: 'one', limit: 'size', release: 'drain' },
  'a forgotten session fills the disk': { ...CALM, nodes: 'one', limit: 'none', hasSmallDisks: true },
  'an engine misses the backlog': { ...CALM, nodes: 'split roles', limit: 'none', hasSmallDisks: true, hasEngineOutage: true },
  'sessions subscribe after the last survey': { ...CALM, nodes: 'one', limit: 'age', hasEarlyReaders: false },
  'engines lose the metadata': { ...CALM, nodes: 'split roles', limit: 'age', hasMetadataOutage: true },
}

export function drawPlan(random: SimRandom): UnreadPlan {
  const hasSmallDisks = random.chance(0.5)
  const nodes = random.pick(['one', 'one', 'drawn', 'drawn', 'split roles'] as const)
  return {
    nodes,
    tenant: random.chance(0.25) ? 'acme' : undefined,
    limit: random.pick(hasSmallDisks ? ['none', 'none', 'age', 'size'] : ['age', 'size']),
    hasSmallDisks,
    hasEarlyReaders: hasSmallDisks || random.chance(0.8),
    hasFaults: random.chance(0.75),
    hasSplits: random.chance(0.3),
    hasMetadataOutage: random.chance(0.4),
    release: random.pick(['drain', 'drain', 'delete']),
    hasEngineOutage: random.chance(0.5) && hasSmallDisks && nodes === 'split roles',
  }
}

const LIMITS = { age: { maxAge: AGE_MS }, size: { maxBytes: SIZE_BYTES }, none: {} }
const SPLIT_ROLES = [['meta'], ['meta'], ['meta'], ['engine'], ['engine'], ['engine']]

export function configurationOf(plan: UnreadPlan, random: SimRandom): BrokerConfiguration {
  const drawn = drawWorkloadCluster(random)
  const split = { ...drawn, voters: 3, brokers: 1, moves: false, layout: SPLIT_ROLES }
  const nodes = { one: asStandalone(drawn), drawn, 'split roles': split }[plan.nodes]
  return {
    ...nodes,
    faults: plan.hasFaults ? nodes.faults : {},
    // A slow line to the clients would not fill the disks.
    network: { ...nodes.network, delayMs: 1, splitRatio: 0, stallRatio: 0, windowBytes: 64 * KIB },
    host: { ...nodes.host, segmentBytes: FILE_BYTES / 2, walBytesMax: 2 * FILE_BYTES, trailingBytes: 4 * KIB },
    settings: withSettings(nodes.settings, [
      'engine.default_replicas=3',
      'engine.retention.check_interval=1s',
      'limits.disk_free_min=auto',
      'mqtt.inflight_max=20',
      'mqtt.receive_maximum=20',
    ]),
    adjust: ({ engine, meta, ...config }) => ({
      ...config,
      meta: { ...meta, heartbeatInterval: HEARTBEAT_MS },
      engine: {
        ...engine,
        ...{ segmentBytes: FILE_BYTES, walBytes: 2 * FILE_BYTES, tailBytes: 16 * KIB },
        retention: { ...engine.retention, ...LIMITS[plan.limit] },
      },
    }),
  }
}
