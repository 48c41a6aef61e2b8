// SPDX-License-Identifier: Apache-2.0
// MQTT.js and librdkafka under load on split roles, while a meta node, an engine and a broker are killed.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import mqtt, { type MqttClient } from 'mqtt'
import { eventually, until } from '../eventually.ts'
import { CONFLUENT_PROGRAM, type Line, PARTITIONS, PYTHON, SteadyClients } from '../kafka/steady-clients.ts'
import type { TestScope } from '../server-process.ts'
import { ENGINES, META_NODES, type SplitBroker, startSplitCluster } from './split-cluster.ts'

const withoutClients = spawnSync(PYTHON, ['-c', 'import confluent_kafka']).status !== 0 && 'python3-confluent-kafka is not installed'
const IN_FLIGHT = 20
/** Messages that each flow must deliver between two failures. */
const PROGRESS = 300

/** A persistent session that connects to the first broker and fails over to the next. */
function connect(context: TestScope, clientId: string, brokers: readonly SplitBroker[]): MqttClient {
  const servers = brokers.map(({ process }) => ({ host: '127.0.0.1', port: process.port }))
  const client = mqtt.connect({
    protocol: 'mqtt',
    servers,
    clientId,
    clean: false,
    resubscribe: false,
    reconnectPeriod: 200,
    reconnectOnConnackError: true,
  })
  client.on('error', () => undefined)
  context.after(() => void client.end(true))
  return client
}

/** Consecutive numbers from one publisher to one subscriber. */
class Flow {
  readonly topic: string
  readonly qos: 1 | 2
  readonly received: number[] = []
  sent = 0
  #acknowledged = 0
  #isStopped = false

  constructor(topic: string, qos: 1 | 2) {
    this.topic = topic
    this.qos = qos
  }

  async start(publisher: MqttClient, subscriber: MqttClient): Promise<void> {
    const { topic, qos } = this
    subscriber.on('message', (_, payload) => this.received.push(Number(payload)))
    // MQTT.js repeats a PUBLISH after a reconnect, but not a SUBSCRIBE.
    await until(() => subscriber.connected && subscriber.subscribeAsync(topic, { qos }).catch(() => false))
    const publish = (): void => {
      if (this.#isStopped) return
      publisher.publish(topic, String(this.sent++), { qos }, (error) => {
        if (error) return
        this.#acknowledged++
        publish()
      })
    }
    for (let count = 0; count < IN_FLIGHT; count++) publish()
  }

  untilProgress(): Promise<void> {
    return this.#untilReceived(this.sent + PROGRESS)
  }

  async finish(): Promise<void> {
    this.#isStopped = true
    await eventually(() => assert.equal(this.#acknowledged, this.sent, `${this.topic} is acknowledged`))
    await this.#untilReceived(this.sent)
  }

  #untilReceived(count: number): Promise<void> {
    return eventually(() => assert.ok(new Set(this.received).size >= count, `${this.topic} delivers ${count} messages`))
  }
}

test('killing one node of each role loses no acknowledged message and duplicates none at QoS 2', {
  skip: withoutClients,
}, async (context) => {
  const { cluster, brokers } = await startSplitCluster(context)
  const [victim, survivor] = brokers
  const bootstrap = `${victim.bootstrap},${survivor.bootstrap}`
  const kafka = new SteadyClients(context, CONFLUENT_PROGRAM, { bootstrap, topic: 'steady', roundMs: 50, codecs: ['none'] })
  const { leaders } = await kafka.until(({ kind }) => kind === 'led')
  assert.deepEqual(new Set(leaders), new Set([victim.id, survivor.id]))
  await kafka.untilProgress()
  const flows: Flow[] = []
  for (const qos of [1, 2] as const) {
    for (const [from, to] of [brokers, [survivor, victim] as const]) {
      const flow = new Flow(`load/${qos}/${from.id}`, qos)
      await flow.start(connect(context, `to ${flow.topic}`, [from, to]), connect(context, `from ${flow.topic}`, [to, from]))
      flows.push(flow)
    }
  }
  const untilProgress = () => Promise.all([kafka, ...flows].map((load) => load.untilProgress()))
  await untilProgress()

  await cluster.process(await cluster.leader(META_NODES)).kill()
  await untilProgress()
  const logLeader = (await cluster.status(ENGINES[0])).find(({ votesMax, leader }) => votesMax > 0 && leader !== 0)?.leader
  await cluster.process(logLeader ?? assert.fail('a log has a leader')).kill()
  await untilProgress()
  await victim.process.kill()
  await untilProgress()
  await Promise.all([kafka, ...flows].map((load) => load.finish()))

  for (const { topic, qos, sent, received } of flows) {
    const delivered = qos === 2 ? received : [...new Set(received)]
    assert.deepEqual(
      delivered.toSorted((a, b) => a - b),
      [...Array(sent).keys()],
      topic,
    )
  }
  for (const partition of PARTITIONS) {
    const placed = (kind: Line['kind']): readonly string[] =>
      kafka.lines(kind, partition).map(({ offset, number }) => `${offset}: ${number}`)
    const wanted = kafka.lines('sent', partition).map(({ number }, offset) => `${offset}: ${number}`)
    assert.deepEqual(placed('stored'), wanted)
    assert.deepEqual(placed('acknowledged'), wanted)
    assert.deepEqual(new Set(placed('consumed')), new Set(wanted))
  }
  context.diagnostic(`MQTT messages: ${flows.map(({ sent }) => sent).join(', ')}; Kafka records: ${kafka.lines('stored').length}`)
})
