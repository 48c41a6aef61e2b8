// SPDX-License-Identifier: Apache-2.0
// The seeded configuration of a run with external topics. Epochs and packs last about a second, so that a short run deletes many.

import type { Config } from '#base/config/schema'
import type { TopicTable } from '#contract/client/topic-settings-client'
import type { ArchiveSetup, NodeSizes } from '../archive/archive-configuration.ts'
import { ARCHIVE_NAMES } from '../archive/topics.ts'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { withRoleLayout } from '../cluster/broker/role-layout.ts'
import { drawWorkloadCluster, HEARTBEAT_MS } from '../cluster/broker/workload-run.ts'
import type { WorkloadConfiguration } from '../configuration.ts'
import { drawKafkaConfiguration, type KafkaConfiguration } from '../kafka/kafka-configuration.ts'
import { type OperationPlan, withPlan } from '../operation/operator.ts'
import { rootOf } from '../workload/message-source.ts'
import type { SimRandom } from '../world/random.ts'

export interface ExternalFaultRates {
  /** The probability that a node dies at a step of external storage that it has rarely reached so far. */
  readonly deathRatio: number
  /** Likewise, the probability that it is partitioned from the other nodes there. */
  readonly partitionRatio: number
  /** The probability that a node pauses during an upload, and returns with pointers of an old epoch. */
  readonly zombieRatio: number
  /** The probability that a new object cannot be read for several epochs, which delays a pack's confirmation or live delivery. */
  readonly slowReadRatio: number
  /** The range of the time that each upload takes in addition. */
  readonly uploadMs?: { readonly min: number; readonly max: number }
  /** How the stores fail for a minute; undefined if they do not. */
  readonly longOutage: 'refuses' | 'hangs' | undefined
}

export interface ExternalConfiguration extends ArchiveSetup {
  /** Undefined if MQTT clients are the workload. */
  readonly kafka: Omit<KafkaConfiguration, 'cluster'> | undefined
  readonly epochMs: number
  readonly durationMs: number
  readonly externalFaults: ExternalFaultRates
  /** Storage changes may also make external topics local. Otherwise they only move them between archives. */
  readonly mayLeaveStores: boolean
}

const KIB = 1024
const WEEK_MS = 7 * 24 * 3_600_000
const MESSAGES_PER_CLIENT = 60
const RETENTION_ROUND_MS = 2_000
const KAFKA_RATIO = 0.35
const LONG_OUTAGE_RATIO = 0.2
const DURATION_MS = { standalone: 20_000, cluster: 12_000 } as const

/** `adapt` changes the drawn cluster. */
export function drawExternalConfiguration(
  random: SimRandom,
  adapt: (drawn: BrokerConfiguration) => BrokerConfiguration,
  mayUseKafka: boolean,
): ExternalConfiguration {
  const kafka = mayUseKafka && random.stream('clients').chance(KAFKA_RATIO) ? drawKafkaConfiguration(random.stream('kafka')) : undefined
  const drawn = adapt(drawNodes(kafka?.cluster ?? drawWorkloadCluster(random.stream('cluster')), random.stream('nodes')))
  const root = rootOf(drawn.workload)
  const durationMs = drawn.voters === 1 ? DURATION_MS.standalone : DURATION_MS.cluster
  const own = random.stream('faults')
  const isFaulty = own.chance(0.9)
  const ratio = (...ratios: readonly number[]): number => (isFaulty ? own.pick([0, ...ratios]) : 0)
  const epochMs = random.stream('epoch').pick([500, 1_000, 2_000])
  return {
    kafka: kafka && { ...kafka, durationMs, readsPacks: true },
    epochMs,
    durationMs,
    mayLeaveStores: false,
    cluster: {
      ...drawn,
      // A long stall of a client's connection would look like a local topic that waits.
      network: { ...drawn.network, stallMsMax: 200, delayMs: Math.min(drawn.network.delayMs, 10) },
      workload: shortened(drawn.workload, durationMs),
      settings: withSettings(drawn.settings, [`engine.intake_epoch=${epochMs}ms`]),
      adjust: (config) => withFewerRounds(drawn.adjust?.(config) ?? config),
    },
    sizes: drawSizes(random.stream('sizes')),
    tables: drawTables(random.stream('tables'), kafka === undefined ? [`${root}/0/#`, `${root}/1/#`] : ['input', 'output']),
    backend: { delayMs: own.pick([1, 10, 60]), lossRatio: ratio(0.05, 0.2), lateRatio: ratio(0.05, 0.2), listLagMs: ratio(500, 5_000) },
    faults: { outagePeriodMs: ratio(3_000, 8_000) || undefined, deathRatio: ratio(0.003), isolationRatio: ratio(0.02) },
    externalFaults: {
      deathRatio: ratio(0.1, 0.3),
      partitionRatio: ratio(0.1, 0.3),
      zombieRatio: ratio(0.02, 0.1),
      longOutage: own.chance(LONG_OUTAGE_RATIO) ? own.pick(['refuses', 'hangs'] as const) : undefined,
      slowReadRatio: ratio(0, 0.3),
    },
  }
}

export const withEpoch = ({ cluster, ...drawn }: ExternalConfiguration, epochMs: number): ExternalConfiguration => ({
  ...drawn,
  epochMs,
  cluster: { ...cluster, settings: withSettings(cluster.settings, [`engine.intake_epoch=${epochMs}ms`]) },
})

export function withExternalPlan(drawn: ExternalConfiguration, plan: OperationPlan | undefined, random: SimRandom): ExternalConfiguration {
  if (plan === undefined) return drawn
  const mayLeaveStores = plan.operations.includes('changeStorage') && random.chance(0.5)
  return { ...drawn, cluster: withPlan(drawn.cluster, plan), mayLeaveStores }
}

/** The cost of a run grows with its nodes and logs. The usual node faults are rarer, because the run adds its own. */
function drawNodes(drawn: BrokerConfiguration, random: SimRandom): BrokerConfiguration {
  const nodes = drawRoles(drawn, random.stream('roles'))
  const isStandalone = nodes.voters === 1
  return {
    ...nodes,
    faults: Object.fromEntries(Object.entries(drawn.faults).map(([kind, periodMs]) => [kind, 2 * periodMs])),
    settings: withSettings(drawn.settings, [
      `engine.stripes=${isStandalone ? random.pick([1, 2]) : 1}`,
      `engine.default_replicas=${isStandalone ? 1 : random.pick([3, 3, 3, 1])}`,
      `engine.default_model=${random.chance(isStandalone ? 0.3 : 0.1) ? 'independent' : 'shared'}`,
    ]),
  }
}

/** One node; three, perhaps with a broker; three engines in a drawn role layout; or four, between which replicas move. */
function drawRoles({ layout: _, ...drawn }: BrokerConfiguration, random: SimRandom): BrokerConfiguration {
  const three = { ...drawn, voters: 3, brokers: 0, moves: false, votersServe: true }
  const point = random.fraction()
  if (point < 0.55) return { ...three, voters: 1 }
  if (point < 0.75) return { ...three, brokers: random.pick([0, 1]) }
  return point < 0.97 ? withRoleLayout(three, random) : { ...three, voters: 4, moves: true }
}

const withFewerRounds = (config: Config): Config => ({
  ...config,
  meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS },
  engine: { ...config.engine, retention: { ...config.engine.retention, checkInterval: RETENTION_ROUND_MS } },
})

/** Few topics, because each may get a log, and messages that are spread over the whole run. */
function shortened(drawn: WorkloadConfiguration, durationMs: number): WorkloadConfiguration {
  const burstMax = Math.min(drawn.burstMax, 5)
  return {
    ...drawn,
    durationMs,
    burstMax,
    clients: 3,
    topics: Math.min(drawn.topics, 4),
    messagesPerClient: MESSAGES_PER_CLIENT,
    actionMs: (durationMs * (burstMax + 1)) / 2 / MESSAGES_PER_CLIENT,
    // Retained payloads stay in the log, and delayed messages prolong the run.
    retainRatio: Math.min(drawn.retainRatio, 0.1),
    delayedRatio: drawn.delayedRatio / 10,
  }
}

const drawSizes = (random: SimRandom): NodeSizes => ({
  packBytes: random.pick([1, 8, 256]) * KIB,
  // Packs that take several epochs are what the pins are for.
  packAgeMs: random.pick([1_000, 4_000]),
  deleteAfterMs: random.pick([30, 100]),
  flush: { flushBytes: random.pick([256, 64 * KIB]), flushIntervalMs: random.pick([5, 50]) },
  segmentBytes: random.pick([8, 32]) * KIB,
  walBytes: 64 * KIB,
  tailBytes: random.pick([2, 32]) * KIB,
  cacheBytes: random.pick([0, 64]) * KIB,
  retentionMs: WEEK_MS,
  diskBytes: undefined,
})

/** One filter may stay local. The others share an archive or have one each. */
function drawTables(random: SimRandom, [first, second]: readonly [string, string]): readonly TopicTable[] {
  const filters = random.chance(0.75) ? [first, second] : [first]
  return filters.map((filter) => ({ filter, storage: 'external', archive: random.pick(ARCHIVE_NAMES) }))
}
