// SPDX-License-Identifier: Apache-2.0
// With a link between two nodes cut, both keep serving every topic.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { GatedLinks } from '../gated-links.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { RawClient } from '../raw-client.ts'
import type { ServerProcess } from '../server-process.ts'

/** Enough to reach every log. */
const TOPICS = 16

async function untilLinkAlarm(nodes: readonly ServerProcess[], value: 0 | 1): Promise<void> {
  for (const { httpPort } of nodes) {
    const check = async (): Promise<void> => {
      const metrics = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
      assert.equal(/^robustmq_alarm\{.*alarm="link".*\} (\d)/m.exec(metrics)?.[1], String(value))
    }
    await eventually(check, { intervalMs: 1_000 })
  }
}

/** Returns the topics of the messages as they arrive. */
async function subscribe({ port }: ServerProcess, filter: string): Promise<readonly string[]> {
  const topics: string[] = []
  const { client } = await RawClient.connectPatiently(port, '')
  client.onPacket = (packet) => packet.cmd === 'publish' && topics.push(packet.topic) > 0
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: filter, qos: 0 }] })
  assert.deepEqual((await client.next('suback')).granted, [0])
  return topics
}

/** Publishes at QoS 0 to 2, with QoS 1 retained, and returns the topics. */
async function publishAll({ port }: ServerProcess, prefix: string): Promise<readonly string[]> {
  const { client } = await RawClient.connectPatiently(port, '')
  const topics: string[] = []
  for (let messageId = 1; messageId <= TOPICS; messageId++) {
    const publish = (qos: 0 | 1 | 2): void => {
      const topic = `${prefix}/${port}/${messageId}/${qos}`
      topics.push(topic)
      client.send({ cmd: 'publish', topic, payload: topic, qos, retain: qos === 1, dup: false, messageId })
    }
    publish(0)
    publish(1)
    await client.next('puback')
    publish(2)
    await client.next('pubrec')
    client.send({ cmd: 'pubrel', messageId })
    await client.next('pubcomp')
  }
  return topics
}

async function assertServed(brokers: readonly ServerProcess[], prefix: string): Promise<void> {
  const subscribers = await Promise.all(
    brokers.flatMap((broker) => [subscribe(broker, `${prefix}/#`), subscribe(broker, `$share/at${broker.port}/${prefix}/#`)]),
  )
  const topics = (await Promise.all(brokers.map((broker) => publishAll(broker, prefix)))).flat().sort()
  for (const received of subscribers) await eventually(() => assert.deepEqual(received.toSorted(), topics))
  const retained = topics.filter((topic) => topic.endsWith('/1'))
  for (const broker of brokers) {
    const received = await subscribe(broker, `${prefix}/#`)
    await eventually(() => assert.deepEqual(received.toSorted(), retained))
  }
}

test('both ends of a cut link serve MQTT and Kafka, with an alarm until the repair', async (context) => {
  const links = new GatedLinks(context)
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { reach: links.reach })
  const ends = [cluster.process(1), cluster.process(3)]
  await cluster.mustCtl('transfer', '1')

  links.cut(cluster, 1, 3)
  await untilLinkAlarm(ends, 1)
  await assertServed(ends, 'cut')
  await runKcat(`127.0.0.1:${kafkaPortOf(3)}`, '-P -t orders -p 0', 'first\nsecond\n')
  assert.deepEqual(await runKcat(`127.0.0.1:${kafkaPortOf(1)}`, '-C -t orders -p 0 -o beginning -c 2'), ['first', 'second'])

  links.repair()
  await untilLinkAlarm(ends, 0)
  await assertServed(ends, 'repaired')
})

test('split roles serve with links cut between broker and engine, broker and meta, and engine and meta', async (context) => {
  const links = new GatedLinks(context)
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'], brokers: 3 }, { reach: links.reach })
  const [first, second] = cluster.brokers
  assert.ok(first && second)

  links.block(first, 1)
  links.block(second, 2)
  links.cut(cluster, 1, 2)
  await untilLinkAlarm([first, second, cluster.process(1), cluster.process(2)], 1)
  await assertServed([first, second], 'cut')
})
