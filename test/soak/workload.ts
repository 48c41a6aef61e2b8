// SPDX-License-Identifier: Apache-2.0
// Who writes and reads what. Both tenants use the same names, so a message that crosses between them is a foreign one in some ledger.

import { matches } from '#base/topic-filter'
import type { SimRandom } from '../sim/world/random.ts'
import { amqpConsumer, amqpPublisher } from './client/amqp.ts'
import type { Consume, Produce } from './client/client.ts'
import { kafkaConsumer, kafkaProducer, kafkaReplay } from './client/kafka.ts'
import { mqttCleanPublisher, mqttPublisher, mqttSubscriber } from './client/mqtt.ts'
import { rocketmqConsumer, rocketmqProducer } from './client/rocketmq.ts'
import { shareConsumer } from './client/share-group.ts'
import { sinkTableReader } from './client/sink-table.ts'
import { RETENTION_MINUTES, RULE, SINK_FILTERS, TENANTS, type Tenant, VIEW } from './configuration.ts'
import { type Loss, type Route, Series } from './ledger.ts'

export type Namespace = Tenant | 'edge'

export interface ProducerPlan {
  readonly name: string
  readonly namespace: Namespace
  readonly routes: readonly Route[]
  readonly produce: Produce
}

export interface ConsumerPlan {
  readonly name: string
  readonly namespace: Namespace
  readonly routes: readonly Route[]
  readonly consume: Consume
  readonly isOrdered: boolean
  /**
   * - `live`: always connected.
   * - `resumable`: sometimes offline. The cluster keeps its position, so it can also continue on a restored backup.
   * - `history`, `compacted`, `retained`: started for one check, and reads what is stored.
   */
  readonly kind: 'live' | 'resumable' | 'history' | 'compacted' | 'retained'
}

export interface Workload {
  readonly producers: ProducerPlan[]
  readonly consumers: ConsumerPlan[]
}

const matching = (routes: readonly Route[], filters: readonly string[]): readonly Route[] =>
  routes.filter(({ topic }) => filters.some((filter) => matches(filter, topic)))

const renamed = (routes: readonly Route[], rename: (topic: string) => string): readonly Route[] =>
  routes.map(({ topic, series }) => ({ topic: rename(topic), series }))

export function planWorkload(random: SimRandom, storeUrl: string): Workload {
  const workload: Workload = { producers: [], consumers: [] }
  const edge = planner(workload, 'edge', random)
  const fromEdge = renamed(edge.mqtt('plant', 2), (topic) => `site/${topic}`)
  for (const tenant of TENANTS) {
    const { mqtt, producer, consumer } = planner(workload, tenant, random)
    // Only `default` has archives and external storage.
    const isDefault = tenant === 'default'
    const kafka = [
      ...producer('orders', 2, kafkaProducer('orders')),
      ...producer('devices', 2, kafkaProducer()),
      ...(isDefault ? producer('logs', 1, kafkaProducer()) : []),
    ]
    const retained = mqtt('rocksdb', 3, true)
    const published = [
      ...mqtt('segment', 4),
      ...retained,
      ...mqtt('independent', 1),
      ...mqtt('one-copy', 2),
      ...mqtt('moving', 2),
      ...(isDefault ? [...mqtt('kept', 1), ...mqtt('archived', 2), ...mqtt('external', 3), ...fromEdge] : []),
      ...kafka,
      ...producer('amqp/+', 1, amqpPublisher('amq.topic')),
      ...producer('payments', 1, rocketmqProducer),
    ]
    const derived = renamed(matching(published, RULE.filter), (topic) => `derived/${topic}`)
    const stored = [...published, ...derived]
    const filters = [...new Set(stored.map(({ topic }) => topic.replace(/\/.*/, '/#')))]

    consumer('live', 'MQTT subscriber', stored, true, mqttSubscriber({ clientId: 'live', filters, qos: 2 }))
    consumer('resumable', 'MQTT session', stored, true, mqttSubscriber({ clientId: 'session', filters, qos: 2 }))
    consumer('history', 'MQTT replay', stored, true, mqttSubscriber({ filters, qos: 1, start: 'earliest' }))
    consumer('retained', 'retained messages', retained, false, mqttSubscriber({ filters: ['rocksdb/#'], qos: 1, start: 'retained' }))
    const volatile = producer('memory/+', 1, mqttCleanPublisher, 'volatile')
    consumer('live', 'memory subscriber', volatile, false, mqttSubscriber({ filters: ['memory/#'], qos: 0 }))

    // Readers that do not keep the order across a redelivery or a forced split.
    const sample = matching(stored, [VIEW.filter])
    const view = renamed(sample, () => VIEW.name)
    const member = mqttSubscriber({ clientId: 'member', filters: [`$share/group/${VIEW.filter}`], qos: 1 })
    consumer('resumable', 'shared subscription', sample, false, member)
    consumer('resumable', 'Kafka view', view, false, kafkaConsumer('view', [VIEW.name]))
    consumer('resumable', 'RocketMQ view', view, false, rocketmqConsumer(VIEW.name))
    consumer('resumable', 'RocketMQ group', matching(stored, ['payments']), false, rocketmqConsumer('payments'))
    const queue = { name: 'jobs', arguments: { 'x-queue-type': 'quorum' }, filters: [VIEW.filter, 'orders', 'amqp/+'] }
    const queued = [...producer(queue.name, 1, amqpPublisher('')), ...matching(stored, queue.filters)]
    consumer('resumable', 'AMQP queue', queued, false, amqpConsumer(queue))

    const stream = { name: 'events', arguments: { 'x-queue-type': 'stream', 'x-max-age': `${RETENTION_MINUTES}m` } }
    consumer('resumable', 'AMQP stream', producer(stream.name, 1, amqpPublisher('')), true, amqpConsumer(stream))
    consumer('resumable', 'Kafka group', kafka, true, kafkaConsumer('group', [...new Set(kafka.map(({ topic }) => topic))]))
    consumer('resumable', 'share group', matching(kafka, ['orders']), false, shareConsumer('orders'))
    consumer('compacted', 'compacted topic', producer('states', 1, kafkaProducer(), 'compacted'), true, kafkaReplay(['states']))
    if (!isDefault) continue
    consumer('live', 'PostgreSQL sink', matching(stored, SINK_FILTERS), false, sinkTableReader(storeUrl))
    edge.consumer('history', 'MQTT replay', derived, true, mqttSubscriber({ filters: ['derived/#'], qos: 1, start: 'earliest' }))
    edge.consumer('live', 'MQTT subscriber', derived, true, mqttSubscriber({ clientId: 'live', filters: ['derived/#'], qos: 2 }))
  }
  return workload
}

function planner({ producers, consumers }: Workload, namespace: Namespace, random: SimRandom) {
  /** Plans `count` series: one per topic if `pattern` has a wildcard, and otherwise one per partition. */
  const producer = (pattern: string, count: number, produce: Produce, loss?: Loss): readonly Route[] => {
    const name = `${namespace}/${pattern.replace('/+', '')}`
    const routes = Array.from({ length: count }, (_, at) => ({
      topic: pattern.replace('+', String(at)),
      series: new Series(`${name}/${at}`, loss),
    }))
    producers.push({ name, namespace, routes, produce })
    return routes
  }
  return {
    producer,
    mqtt: (name: string, count: number, retain = false) =>
      producer(`${name}/+`, count, mqttPublisher(name, { version: random.pick([4, 5] as const), retain })),
    consumer(kind: ConsumerPlan['kind'], name: string, routes: readonly Route[], isOrdered: boolean, consume: Consume): void {
      consumers.push({ kind, name: `${name} of ${namespace}`, namespace, routes, isOrdered, consume })
    },
  }
}
