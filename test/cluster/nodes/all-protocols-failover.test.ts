// SPDX-License-Identifier: Apache-2.0
// All four protocols on split roles, while a node of each role is killed.
import { test } from 'node:test'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { type Broker, chooseListeners, listenerSettings, ProtocolTraffic } from '../protocol-traffic.ts'

const META = 1
const LEADING_ENGINE = 2

/** Makes the engine lead every log, so that every protocol fails over when it is killed. */
const leadAllLogs = (cluster: MetaCluster, engine: number): Promise<unknown> =>
  until(async () => {
    const others = (await cluster.status(engine)).filter(({ votesMax, leader }) => votesMax > 0 && leader !== engine)
    await Promise.allSettled(others.map(({ group, leader }) => cluster.admin(leader).transferLeadership(group, engine)))
    return others.length === 0
  })

test('MQTT, Kafka, AMQP and RocketMQ deliver every acknowledged value after kill -9 of an engine, a broker and the meta node', async (context) => {
  const settings = ['engine.stripes=2']
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }, { settings })
  const startBroker = async (name: string): Promise<Broker> => {
    const listeners = await chooseListeners()
    const process = await cluster.spawnBroker(name, { settings: [...settings, ...listenerSettings(listeners)] })
    await process.untilReady()
    return { ...listeners, process }
  }
  const brokers = await Promise.all([startBroker('first'), startBroker('second')])
  const traffic = new ProtocolTraffic(context, 'split', () => brokers)
  await traffic.progress()

  await traffic.during(async () => {
    await leadAllLogs(cluster, LEADING_ENGINE)
    await cluster.process(LEADING_ENGINE).kill()
  })
  await traffic.during(() => brokers[0].process.kill())
  await traffic.during(async () => {
    await cluster.process(META).kill()
    await (await cluster.spawn(META)).untilReady()
  })

  await traffic.verify()
})
