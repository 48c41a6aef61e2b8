// SPDX-License-Identifier: Apache-2.0
// Draws topics of every class that some release routes, hashes or stores in a way of its own, and the settings that select the classes.
import type { Seeded } from '../../../fuzz/seeded.ts'
import { tomlTable } from '../../archives/real-stores.ts'

export interface Topic {
  readonly name: string
  /** A filter for the topics with the same ordering key, which counts once the installation has moved the topic's root to ordered stripes. */
  readonly key?: string
  /** Its messages stay in memory, because of their QoS or the topic's storage. No reader that would store them may cover it. */
  readonly volatile?: 'qos0' | 'memory'
  readonly isRetained?: boolean
}

export interface Topics {
  readonly mqtt: readonly Topic[]
  /** The target of `$delayed`. */
  readonly delayed: string
  /** Published through `amq.topic`. */
  readonly amqp: readonly string[]
  readonly kafka: readonly { readonly name: string; readonly model: string }[]
}

export const TENANT = 'acme'
export const SPARKPLUG_ROOT = 'spBv1.0'
/** Gets `order_by = [2]` once the cluster version allows it. */
export const ORDERED_ROOT = 'plant'
export const ARCHIVED_ROOT = 'archived'
export const ROCKETMQ_TOPIC = 'rocket'
export const KAFKA_PARTITIONS = 2
const KAFKA_TOPICS = [
  { name: 'shop.orders', model: 'independent' },
  { name: 'devices', model: 'shared' },
  { name: 'clicks', model: 'independent' },
] as const

interface View {
  readonly name: string
  readonly filter: string
}

/**
 * Each is a Kafka view and a RocketMQ topic. A view keeps Sparkplug topics in their stripes after finalizing, so the default tenant has
 * none over them, and moves them.
 */
export const viewsOf = (tenant: string | undefined): readonly View[] =>
  tenant === undefined
    ? [
        { name: 'viewed', filter: 'viewed/#' },
        { name: 'single', filter: 'status' },
      ]
    : [{ name: 'sparkplug', filter: `${SPARKPLUG_ROOT}/#` }]

const ROCKSDB_GROUP = 'rocks'
const STORAGE_TABLES = [
  ...['segment', 'rocksdb', 'memory'].flatMap((storage) =>
    ['shared', 'independent'].map((model) => ({ filter: `${storage}/${model}/#`, storage, model })),
  ),
  { filter: `${SPARKPLUG_ROOT}/${ROCKSDB_GROUP}/#`, storage: 'rocksdb' },
  { filter: `${ARCHIVED_ROOT}/#`, storage: 'rocksdb', archive: 'cold', keep_local: '1s' },
  { filter: 'external/#', storage: 'external', archive: 'cold' },
  { filter: 'clicks', storage: 'external', archive: 'cold' },
]

/** Every release accepts it. The tenant's topics have the default storage. */
export const configWith = (archivePath: string): string =>
  [
    tomlTable('archive', { name: 'cold', type: 'directory', path: archivePath, pack_age: '1s' }),
    ...STORAGE_TABLES.map((table) => tomlTable('topic', table)),
    tomlTable('tenant', { name: TENANT }),
    ...[undefined, TENANT].flatMap((tenant) =>
      viewsOf(tenant).flatMap((view) =>
        ['kafka.topic', 'rocketmq.topic'].map((list) => tomlTable(list, { ...view, ...(tenant && { tenant }) })),
      ),
    ),
  ].join('')

const WORDS = ['line', 'Pump 7', 'v1.2', 'Größe', '温度', '🔧', 'a-b_c', '%20', '$x']

const drawLevel = (random: Seeded): string => `${random.pick(WORDS)}${random.below(1000)}`

/** The topics of one edge node. */
export function drawEdgeNode(random: Seeded, group = drawLevel(random)): readonly Topic[] {
  const node = drawLevel(random)
  const device = drawLevel(random)
  const suffixes = [
    ...['NBIRTH', 'NDATA', 'NCMD', 'NDEATH'].map((type) => `${type}/${node}`),
    ...['DBIRTH', 'DDATA', 'DCMD'].map((type) => `${type}/${node}/${device}`),
  ]
  return suffixes.map((suffix) => ({ name: `${SPARKPLUG_ROOT}/${group}/${suffix}`, key: `${SPARKPLUG_ROOT}/${group}/+/${node}/#` }))
}

export function drawTopics(random: Seeded): Topics {
  const level = (): string => drawLevel(random)
  const line = `${ORDERED_ROOT}/${level()}`
  const mqtt: readonly Topic[] = [
    ...drawEdgeNode(random),
    ...drawEdgeNode(random, ROCKSDB_GROUP),
    { name: `${SPARKPLUG_ROOT}/STATE/${level()}`, isRetained: true },
    ...[level(), level(), level()].map((name) => ({ name: `${line}/${name}`, key: `${line}/#` })),
    { name: `retained/${level()}`, isRetained: true },
    { name: `live/${level()}`, volatile: 'qos0' },
    ...['shared', 'independent'].map((model): Topic => ({ name: `memory/${model}/${level()}`, volatile: 'memory' })),
    ...[
      // Sparkplug without the levels of its key, behind a link's prefix, and a name that only begins like it.
      SPARKPLUG_ROOT,
      `${SPARKPLUG_ROOT}//DDATA//${level()}`,
      `site7/${SPARKPLUG_ROOT}/${level()}/NBIRTH/${level()}`,
      `${SPARKPLUG_ROOT}1/${level()}/NDATA/${level()}`,
      ...['segment', 'rocksdb'].flatMap((storage) => ['shared', 'independent'].map((model) => `${storage}/${model}/${level()}`)),
      ...[ARCHIVED_ROOT, 'external', 'viewed', 'viewed', '$SYSTEM', '$shared'].map((root) => `${root}/${level()}`),
      `$SYS/broker/connection/bridge${random.below(1000)}/state`,
      `/${level()}//${level()}/`,
      // Names of one level, which the other protocols use too.
      'status',
      ROCKETMQ_TOPIC,
      KAFKA_TOPICS[0].name,
    ].map((name) => ({ name })),
  ]
  return {
    mqtt,
    delayed: `later/${level()}`,
    amqp: [`viewed/amqp/${level()}`, `${SPARKPLUG_ROOT}/amqp/NCMD/${level()}`],
    kafka: KAFKA_TOPICS,
  }
}

/** The tenant uses some of the same names. It needs none of those that only select a storage. */
export const tenantTopics = (topics: Topics): Topics => ({
  ...topics,
  mqtt: topics.mqtt.filter(
    ({ name, isRetained }) => isRetained || (name.startsWith(SPARKPLUG_ROOT) && !name.includes(`/${ROCKSDB_GROUP}/`)),
  ),
  kafka: topics.kafka.slice(0, 1),
})
