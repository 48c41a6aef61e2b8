// SPDX-License-Identifier: Apache-2.0
// The seeded configuration of an archive run: that of a broker cluster, plus archives, topics and backend faults.
import type { StorageModel } from '#contract/client/engine-client'
import type { TopicTable } from '#contract/client/topic-settings-client'
import { type BrokerConfiguration, drawBrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import type { SimRandom } from '../world/random.ts'
import type { BackendConditions } from './backend.ts'
import { ARCHIVE_NAMES, BRIEF_MS, TOPIC_KINDS } from './topics.ts'

export interface PlacedTopic {
  readonly name: string
  readonly storage: 'segment' | 'rocksdb'
  readonly model: StorageModel
}

/** Node settings. The sizes are far below the configurable minimums, so that a short run has many packs and files. */
export interface NodeSizes {
  readonly packBytes: number
  readonly packAgeMs: number
  readonly deleteAfterMs: number
  /** Only external topics use these. */
  readonly flush?: { readonly flushBytes: number; readonly flushIntervalMs: number }
  readonly segmentBytes: number
  readonly walBytes: number
  readonly tailBytes: number
  readonly cacheBytes: number
  /** `engine.retention.max_age`; 0 for none. */
  readonly retentionMs: number
  /** The capacity for files and the key-value store together. Undefined means ample. */
  readonly diskBytes: number | undefined
  /** The disk size of the last node, if it is smaller than the others'. */
  readonly lastDiskBytes?: number
}

export interface ArchiveFaultRates {
  /** Mean time between two periods in which a backend is slow, down or read-only; undefined for none. */
  readonly outagePeriodMs: number | undefined
  /** The probability that a node dies at an archiving step. */
  readonly deathRatio: number
  /** The probability that a node is isolated during a put, so that the next leader packs the same records. */
  readonly isolationRatio: number
}

/** The nodes and their archives, without a workload. */
export interface ArchiveSetup {
  readonly cluster: BrokerConfiguration
  readonly sizes: NodeSizes
  readonly tables: readonly TopicTable[]
  readonly backend: BackendConditions
  readonly faults: ArchiveFaultRates
}

export interface ArchiveConfiguration extends ArchiveSetup {
  /** MQTT clients are the workload. Otherwise records are appended to the engines and read there. */
  readonly hasSessions: boolean
  readonly topics: readonly PlacedTopic[]
  /** Mean time between two operator commands; undefined for none. */
  readonly orderMs: number | undefined
  /** Mean time between two appends. */
  readonly appendMs: number
  readonly payloadBytesMax: number
  readonly durationMs: number
}

const KIB = 1024
const SESSIONS_RATIO = 0.2

/** Whether retention or a small disk removes unarchived records. */
export const isUnderPressure = ({ retentionMs, diskBytes }: NodeSizes): boolean => retentionMs > 0 || diskBytes !== undefined

export function drawArchiveConfiguration(random: SimRandom): ArchiveConfiguration {
  const hasSessions = random.stream('sessions').chance(SESSIONS_RATIO)
  const cluster = drawCluster(random.stream('cluster'))
  const sizes = drawSizes(random.stream('sizes'), hasSessions)
  const own = random.stream('workload')
  const isFaulty = own.chance(0.85)
  const ratio = (...ratios: readonly number[]): number => (isFaulty ? own.pick([0, ...ratios]) : 0)
  return {
    cluster,
    hasSessions,
    sizes,
    tables: hasSessions ? [{ filter: '#', archive: 'first', keep_local: '1s' }] : drawTables(random.stream('tables'), sizes),
    topics: hasSessions ? [] : drawTopics(random.stream('topics')),
    backend: { delayMs: own.pick([1, 10, 60]), lossRatio: ratio(0.05, 0.3), lateRatio: ratio(0.05, 0.3), listLagMs: ratio(500, 5_000) },
    faults: { outagePeriodMs: ratio(4_000, 12_000) || undefined, deathRatio: ratio(0.005, 0.03), isolationRatio: ratio(0.03, 0.15) },
    orderMs: own.pick([0, 2_000, 5_000]) || undefined,
    appendMs: own.pick([40, 100]),
    payloadBytesMax: sizes.diskBytes === undefined ? own.pick([40, 400]) : 2_500,
    durationMs: hasSessions ? cluster.workload.durationMs : own.pick([15_000, 25_000]),
  }
}

/** One node; three; or four, between which replicas move. */
function drawCluster(random: SimRandom): BrokerConfiguration {
  const drawn = drawBrokerConfiguration(random.stream('brokers'))
  const voters = random.pick([1, 1, 3, 3, 3, 4, 4])
  const brokers = voters === 1 ? 0 : random.pick([0, 0, 1])
  const { frozen: _, ...faults } = drawn.faults
  const own = [`engine.stripes=${random.pick([1, 1, 2])}`, `engine.default_replicas=${voters === 1 ? 1 : random.pick([3, 3, 3, 1])}`]
  return { ...drawn, voters, brokers, moves: voters === 4, votersServe: true, faults, settings: withSettings(drawn.settings, own) }
}

function drawSizes(random: SimRandom, hasSessions: boolean): NodeSizes {
  const pressure = hasSessions ? 'none' : random.pick(['none', 'none', 'retention', 'disk'])
  return {
    packBytes: random.pick(hasSessions ? [512, 4 * KIB] : [2 * KIB, 8 * KIB, 32 * KIB]),
    packAgeMs: random.pick([1_000, 3_000]),
    deleteAfterMs: random.pick([30, 100]),
    segmentBytes: random.pick([8 * KIB, 32 * KIB]),
    walBytes: 64 * KIB,
    tailBytes: random.pick([2 * KIB, 32 * KIB]),
    cacheBytes: random.pick([0, 64 * KIB]),
    retentionMs: pressure === 'retention' ? random.pick([500, 3_000]) : 0,
    diskBytes: pressure === 'disk' ? 1024 * KIB : undefined,
  }
}

/** Under retention or disk pressure, local copies may be kept until that pressure removes them. */
function drawTables(random: SimRandom, sizes: NodeSizes): readonly TopicTable[] {
  const archived = (): TopicTable => {
    const keepLocal = random.pick(['1s', '1s', '3s', ...(isUnderPressure(sizes) ? ['never', 'never'] : [])])
    return { archive: random.pick(ARCHIVE_NAMES), ...(keepLocal !== 'never' && { keep_local: keepLocal }) }
  }
  return [
    { filter: 'kept/#', ...archived() },
    { filter: 'brief/#', ...archived(), max_age: `${BRIEF_MS}ms` },
    { filter: 'gone/#', ...archived() },
  ]
}

function drawTopics(random: SimRandom): readonly PlacedTopic[] {
  const storages = random.pick<readonly PlacedTopic['storage'][]>([['segment'], ['rocksdb'], ['segment', 'rocksdb']])
  const independentRatio = random.pick([0, 0, 0.3])
  return TOPIC_KINDS.filter((kind) => kind === 'kept' || random.chance(0.6)).flatMap((kind) =>
    Array.from({ length: random.range(1, 3) }, (_, at) => ({
      name: `${kind}/${at}`,
      storage: random.pick(storages),
      model: random.chance(independentRatio) ? 'independent' : 'shared',
    })),
  )
}
