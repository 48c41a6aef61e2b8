// SPDX-License-Identifier: Apache-2.0
// Numbered messages through MQTT, Kafka, AMQP and RocketMQ at once. Each client resends until it is acknowledged, consumes with a
// backlog, and moves to the next broker after any failure. `verify` compares what was consumed with what was sent.
import assert from 'node:assert/strict'
import { messageOf as errorText } from '#base/error'
import { KAFKA_ERROR } from '../../src/protocol/kafka/codec/kafka-error.ts'
import { PRODUCE } from '../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../src/protocol/kafka/topic/request/create-topics.ts'
import { Client } from '../conformance/harness/client.ts'
import { sentBatch } from '../unit/protocol/kafka/record/sent-batch.ts'
import { connectAmqp, endpointAt, openChannel } from './amqp/amqp-nodes.ts'
import { until } from './eventually.ts'
import { runKcat } from './kafka/kcat.ts'
import { WireClient } from './kafka/wire-client.ts'
import { messageOf, RocketmqWireClient } from './rocketmq/wire-client.ts'
import { freePort, requireRunning, type ServerProcess, type TestScope } from './server-process.ts'

/** The ports of a broker's optional protocols. */
export interface Listeners {
  readonly kafka: number
  readonly amqp: number
  readonly rocketmq: number
}

export interface Broker extends Listeners {
  readonly process: ServerProcess
}

export const chooseListeners = async (): Promise<Listeners> => ({
  kafka: await freePort(),
  amqp: await freePort(),
  rocketmq: await freePort(),
})

export const listenerSettings = (listeners: Listeners): readonly string[] =>
  Object.entries(listeners).map(([protocol, port]) => `${protocol}.port=${port}`)

/** Every method rejects on any failure. */
interface Connection {
  send(value: string, sequence: number): Promise<void>
  /** Passes on some of the available messages, and then acknowledges them. */
  consume(onValue: (value: string) => void): Promise<void>
  close(): void
}

interface Protocol {
  readonly name: string
  /** Consumers may see a message again, unless 'exactly once', and in any order if 'unordered'. */
  readonly delivery: 'exactly once' | 'in order' | 'unordered'
  /** Also creates the topic or queue, if it does not exist. */
  connect(scope: TestScope, broker: Broker, topic: string): Promise<Connection>
}

const MQTT: Protocol = {
  name: 'mqtt',
  delivery: 'in order',
  async connect(_scope, { process }, topic) {
    const client = await Client.open(process.port)
    await client.connect({ clientId: topic, cleanStart: false, properties: [['sessionExpiry', 3600]] })
    assert.deepEqual(await client.subscribe(topic, 1), [1])
    return {
      send: async (value) => assert.equal(await client.publish(topic, value, { qos: 1 }), 0),
      async consume(onValue) {
        for (const packet of await client.drain()) {
          if (packet.type !== 'publish') continue
          onValue(Buffer.from(packet.payload, 'latin1').toString())
          await client.acknowledge(packet)
        }
      },
      close: () => client.destroy(),
    }
  },
}

const KAFKA: Protocol = {
  name: 'kafka',
  delivery: 'exactly once',
  async connect(scope, { kafka }, topic) {
    const wire = await WireClient.connect(scope, kafka)
    const created = (await wire.call(CREATE_TOPICS, { topics: [{ name: topic, partitionCount: 1 }] })).topics[0]
    assert.ok(created?.error === KAFKA_ERROR.none || created?.error === KAFKA_ERROR.topicAlreadyExists, JSON.stringify(created))
    return {
      async send(value, sequence) {
        const partitions = [{ index: 0, records: sentBatch([value], { producer: 7, sequence }) }]
        const { topics } = await wire.call(PRODUCE, { acks: -1, timeoutMs: 30_000, topics: [{ name: topic, partitions }] }, 9)
        const { error, baseOffset } = topics[0]?.partitions[0] ?? {}
        assert.deepEqual({ error, baseOffset }, { error: KAFKA_ERROR.none, baseOffset: sequence })
      },
      consume: async (onValue) => (await runKcat(`127.0.0.1:${kafka}`, `-C -e -q -t ${topic}`)).forEach(onValue),
      close: () => wire.socket.destroy(),
    }
  },
}

const AMQP: Protocol = {
  name: 'amqp',
  delivery: 'unordered',
  async connect(_scope, { amqp }, queue) {
    const connection = await connectAmqp(endpointAt(amqp))
    const channel = await openChannel(connection)
    await channel.assertQueue(queue)
    return {
      async send(value) {
        channel.sendToQueue(queue, Buffer.from(value), { persistent: true })
        await channel.waitForConfirms()
      },
      async consume(onValue) {
        const message = await channel.get(queue)
        if (message === false) return
        onValue(String(message.content))
        channel.ack(message)
      },
      close: () => void connection.close().catch(() => {}),
    }
  },
}

const INVISIBLE_MS = 10_000

const ROCKETMQ: Protocol = {
  name: 'rocketmq',
  delivery: 'unordered',
  async connect(scope, { rocketmq }, topic) {
    const client = new RocketmqWireClient(scope, `127.0.0.1:${rocketmq}`)
    const subscription = { group: topic, topic }
    return {
      send: async (value) => assert.equal((await client.send([messageOf(topic, value)])).status.message, 'OK'),
      async consume(onValue) {
        for (const { body, systemProperties } of await client.receive(subscription, 2, INVISIBLE_MS)) {
          onValue(String(body))
          assert.equal((await client.ack(subscription, systemProperties)).message, 'OK')
        }
      },
      close: () => client.session.destroy(),
    }
  },
}

/** Unconsumed messages that each failure finds. */
const BACKLOG = 5

/** One protocol's producer and consumer. */
class Flow {
  readonly sent: string[] = []
  readonly #scope: TestScope
  readonly #protocol: Protocol
  readonly #topic: string
  readonly #brokers: () => readonly Broker[]
  #received: string[] = []
  #connection: Connection | undefined
  #failures = 0
  #lastFailure = 'none'

  constructor(scope: TestScope, protocol: Protocol, name: string, brokers: () => readonly Broker[]) {
    this.#scope = scope
    this.#protocol = protocol
    this.#topic = `${name}-${protocol.name}`
    this.#brokers = brokers
    scope.after(() => this.#connection?.close())
  }

  /** Sends the next message until it is acknowledged. A Kafka partition is read only at the end. */
  async step(): Promise<void> {
    const sequence = this.sent.length
    const value = `{"topic":"${this.#topic}","sequence":${sequence},"id":9007199254740993,"text":"Größe 温度"}`
    await this.#retry((connection) => connection.send(value, sequence))
    this.sent.push(value)
    if (this.#protocol.delivery !== 'exactly once' && this.#missing().length > BACKLOG) await this.#consume()
  }

  async verify(): Promise<void> {
    const isComplete = async (): Promise<boolean> => {
      await this.#consume()
      return this.#missing().length === 0
    }
    await until(isComplete, { what: () => `${this.#topic} lacks ${this.#missing().join(' ')}`, intervalMs: 5 })
    const { delivery } = this.#protocol
    const distinct = delivery === 'exactly once' ? this.#received : [...new Set(this.#received)]
    if (delivery === 'unordered') assert.deepEqual(distinct.toSorted(), this.sent.toSorted())
    else assert.deepEqual(distinct, this.sent)
  }

  #missing(): readonly string[] {
    const received = new Set(this.#received)
    return this.sent.filter((value) => !received.has(value))
  }

  #consume(): Promise<void> {
    if (this.#protocol.delivery === 'exactly once') this.#received = []
    return this.#retry((connection) => connection.consume((value) => this.#received.push(value)))
  }

  async #retry(work: (connection: Connection) => Promise<void>): Promise<void> {
    const attempt = async (): Promise<boolean> => {
      requireRunning(this.#scope)
      try {
        const brokers = this.#brokers()
        this.#connection ??= await this.#protocol.connect(this.#scope, brokers[this.#failures % brokers.length] as Broker, this.#topic)
        await work(this.#connection)
        return true
      } catch (error) {
        this.#connection?.close()
        this.#connection = undefined
        this.#failures++
        this.#lastFailure = errorText(error)
        return false
      }
    }
    await until(attempt, { what: () => `${this.#topic} keeps failing: ${this.#lastFailure}`, intervalMs: 200 })
  }
}

export class ProtocolTraffic {
  readonly #flows: readonly Flow[]

  /** `name` is the prefix of the topics and the queue. */
  constructor(scope: TestScope, name: string, brokers: () => readonly Broker[]) {
    this.#flows = [MQTT, KAFKA, AMQP, ROCKETMQ].map((protocol) => new Flow(scope, protocol, name, brokers))
  }

  /** Resolves when every protocol has had more messages acknowledged than the backlog holds. */
  async progress(): Promise<void> {
    await Promise.all(
      this.#flows.map(async (flow) => {
        for (let count = 0; count < 2 * BACKLOG; count++) await flow.step()
      }),
    )
  }

  /** Keeps sending until `event` is over, and then requires progress. */
  async during(event: () => Promise<unknown>, intervalMs = 50): Promise<void> {
    let isOver = false
    const load = this.#flows.map((flow) => until(() => flow.step().then(() => isOver), { what: 'the event is not over', intervalMs }))
    const ended = event().finally(() => {
      isOver = true
    })
    await Promise.all([...load, ended])
    await this.progress()
  }

  /** Consumes the rest, and requires exactly the values that were sent. */
  async verify(): Promise<void> {
    await Promise.all(this.#flows.map((flow) => flow.verify()))
  }
}

/** Three nodes with all roles and protocols. Pass `settingsOf` to the cluster. */
export async function threeBrokers(): Promise<{
  readonly settingsOf: (node: number) => readonly string[]
  brokerOf(process: ServerProcess, node: number): Broker
}> {
  const listeners = [await chooseListeners(), await chooseListeners(), await chooseListeners()]
  const of = (node: number): Listeners => listeners[node - 1] ?? assert.fail(`there is no node ${node}`)
  return {
    settingsOf: (node) => ['roles=meta,broker,engine', ...listenerSettings(of(node))],
    brokerOf: (process, node) => ({ ...of(node), process }),
  }
}
