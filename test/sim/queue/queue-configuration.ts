// SPDX-License-Identifier: Apache-2.0
// The seeded configuration of a run with queues: a cluster as for MQTT clients, with small files, and the arguments of the queues.
import type { Config } from '#base/config/schema'
import type { FieldTable, FieldValue } from '../../../src/protocol/amqp/codec/field-table.ts'
import type { ArchiveSetup } from '../archive/archive-configuration.ts'
import { type BrokerConfiguration, DISK_FREE_MIN_BYTES, withSettings } from '../cluster/broker/broker-configuration.ts'
import { drawWorkloadCluster, HEARTBEAT_MS } from '../cluster/broker/workload-run.ts'
import type { SimRandom } from '../world/random.ts'
import type { QueueName } from './queue-ledger.ts'

/** A node's AMQP port is this far above its MQTT port. */
export const AMQP_PORT_OFFSET = 30_000
export const LATE_EXCHANGE = 'amq.direct'
const KIB = 1024
const FULL_DISK_MS = 5_000
/** Free space on a disk of 4 GiB. Below 128 MiB, the logs accept no messages either. */
export const FREE_BYTES = { publishersPause: 2048 * KIB * KIB, appendsPause: 112 * KIB * KIB } as const
const FREE_MIN = { alarm: DISK_FREE_MIN_BYTES, small: 'auto', exhausted: 0 } as const

export interface QueueConfiguration {
  readonly cluster: BrokerConfiguration
  /**
   * How disks fill up. 'alarm': below `limits.disk_free_min`, with space left. 'small': almost completely, so that nodes purge their
   * logs. 'exhausted': to the last byte, without any limit.
   */
  readonly disks: keyof typeof FREE_MIN
  readonly durationMs: number
  readonly bodyBytesMax: number
  readonly priorityMax: number
  readonly deliveryLimit: number | undefined
  readonly hasSingleActiveConsumer: boolean
  /** Rare, because an interrupted deletion takes two minutes to be cleaned up. */
  readonly hasExclusiveQueues: boolean
  readonly ttlMs: number
  readonly overflow: string
  /** One entry per consumer. */
  readonly consumed: readonly QueueName[]
  /** The dead letters of 'expiring' have no route until a binding is made during the run. */
  readonly hasLateRoute: boolean
  /** One consumer without a prefetch limit is the only one of 'expiring', and stays as long as it can. */
  readonly hasWatcher: boolean
  /** At the end, a consumer must get its messages while all disks have only this much free space. Undefined if they do not fill up then. */
  readonly drainsAtFreeBytes: number | undefined
  /** The consumers start after this time, so that backlogs build up. */
  readonly consumersFromMs?: number
  /** Set if a policy gives the queues an archive. */
  readonly archives?: Omit<ArchiveSetup, 'cluster'>
}

export function drawQueueConfiguration(random: SimRandom, fixedDisks?: QueueConfiguration['disks']): QueueConfiguration {
  const disks = fixedDisks ?? random.pick(['alarm', 'alarm', 'small', 'exhausted'] as const)
  return {
    cluster: drawCluster(random.stream('cluster'), disks),
    disks,
    durationMs: 8_000,
    bodyBytesMax: random.pick([100, 2 * KIB, 12 * KIB]),
    priorityMax: random.pick([0, 2]),
    deliveryLimit: random.chance(0.3) ? 2 : undefined,
    hasSingleActiveConsumer: random.chance(0.2),
    hasExclusiveQueues: random.chance(0.2),
    ttlMs: random.pick([0, 100, 2_000]),
    overflow: random.pick(['drop-head', 'reject-publish']),
    consumed: ['work', 'work', random.pick(['work', 'expiring', 'bounded', 'topic', 'dead'] as const)],
    hasLateRoute: random.chance(0.3),
    hasWatcher: random.chance(0.3),
    drainsAtFreeBytes: disks === 'alarm' && random.chance(0.3) ? random.pick(Object.values(FREE_BYTES)) : undefined,
  }
}

function drawCluster(random: SimRandom, disks: QueueConfiguration['disks']): BrokerConfiguration {
  const drawn = drawWorkloadCluster(random)
  const settings = [
    `engine.stripes=${random.pick([1, 1, 2])}`,
    'engine.default_replicas=3',
    'engine.retention.check_interval=2s',
    `limits.disk_free_min=${FREE_MIN[disks]}`,
  ]
  const sizes = { segmentBytes: random.pick([8, 8, 64, 512]) * KIB, tailBytes: random.pick([4, 4096]) * KIB }
  return {
    ...drawn,
    faults: { ...drawn.faults, ...(disks !== 'alarm' && { fullDisk: FULL_DISK_MS }) },
    settings: withSettings(drawn.settings, settings),
    adjust: (config): Config => ({
      ...config,
      engine: { ...config.engine, ...sizes },
      meta: { ...config.meta, heartbeatInterval: HEARTBEAT_MS },
      amqp: config.roles.includes('broker') ? { ...config.amqp, port: config.mqtt.tcpPort + AMQP_PORT_OFFSET } : config.amqp,
    }),
  }
}

/** 'stalled' has no consumer until the end, 'topic' is bound to amq.topic, and 'dead' gets all dead letters. */
export function argumentsOf(queue: QueueName, configuration: QueueConfiguration): FieldTable {
  const { priorityMax, deliveryLimit, hasSingleActiveConsumer, ttlMs, overflow, hasLateRoute } = configuration
  const deadLetters = { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': 'dead' }
  const priorities = priorityMax > 0 && { 'x-max-priority': priorityMax }
  const limit = deliveryLimit !== undefined && { 'x-queue-type': 'quorum', 'x-delivery-limit': deliveryLimit }
  const held = hasLateRoute && {
    'x-queue-type': 'quorum',
    'x-dead-letter-strategy': 'at-least-once',
    'x-dead-letter-exchange': LATE_EXCHANGE,
  }
  const all: Partial<Record<QueueName, Record<string, string | number | boolean>>> = {
    work: { ...deadLetters, ...(limit || priorities), 'x-single-active-consumer': hasSingleActiveConsumer },
    stalled: { ...priorities },
    expiring: { ...deadLetters, ...held, 'x-message-ttl': ttlMs },
    bounded: { ...deadLetters, 'x-max-length': 3, 'x-overflow': overflow },
  }
  return new Map(Object.entries(all[queue] ?? {}).map(([key, value]) => [key, fieldOf(value)]))
}

export function fieldOf(value: string | number | boolean): FieldValue {
  if (typeof value === 'string') return { type: 'string', value: Buffer.from(value) }
  return typeof value === 'number' ? { type: 'int32', value } : { type: 'boolean', value }
}
