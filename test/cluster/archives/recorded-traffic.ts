// SPDX-License-Identifier: Apache-2.0
// A writer and a reader for one topic in MQTT, Kafka or RocketMQ. The writer records the outcome of every message.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CODE } from '../../../src/protocol/rocketmq/status.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { messageOf, RocketmqWireClient } from '../rocketmq/wire-client.ts'
import type { TestScope } from '../server-process.ts'

export interface BrokerPorts {
  readonly mqtt: number
  readonly kafka: number
  readonly rocketmq: number
}

export type Protocol = keyof BrokerPorts

/** Resolves with the protocol's error code, or undefined once acknowledged. Rejects if the connection fails. */
type Send = (value: string) => Promise<number | undefined>

interface Driver {
  /** The code for "not stored, try again". */
  readonly retriable: number
  connect(scope: TestScope, port: number, topic: string): Promise<Send>
  /** Reads the topic from its start, at least until the acknowledged values have come. */
  read(scope: TestScope, port: number, topic: string, acknowledged: readonly string[]): Promise<readonly string[]>
}

const QUOTA_EXCEEDED = 0x97
const PAUSE_MS = { acknowledged: 400, failed: 1_000 }

const DRIVERS: Readonly<Record<Protocol, Driver>> = {
  mqtt: {
    retriable: QUOTA_EXCEEDED,
    async connect(scope, port, topic) {
      const { client } = await RawClient.connectPatiently(port, `writer-${topic}`, { protocolVersion: 5 })
      scope.after(() => client.destroy())
      return async (payload) => {
        client.send({ cmd: 'publish', topic, payload, qos: 1, dup: false, retain: false, messageId: 1 })
        return (await client.next('puback')).reasonCode || undefined
      }
    },
    async read(_scope, port, topic, acknowledged) {
      const received = await readAll(port, `reader-${topic}`, (packets) => String(packets.at(-1)?.payload) === acknowledged.at(-1))
      return received.map(({ payload }) => String(payload))
    },
  },
  kafka: {
    retriable: KAFKA_ERROR.notEnoughReplicas,
    async connect(scope, port, name) {
      const wire = await WireClient.connect(scope, port)
      return async (value) => {
        const topics = [{ name, partitions: [{ index: 0, records: sentBatch([value]) }] }]
        const response = await wire.call(PRODUCE, { transactionalId: null, acks: -1, timeoutMs: 30_000, topics }, 9)
        return (response.topics[0]?.partitions[0] ?? assert.fail('the response lacks the partition')).error || undefined
      }
    },
    read: (_scope, port, topic) => runKcat(`127.0.0.1:${port}`, `-C -e -q -t ${topic}`),
  },
  rocketmq: {
    retriable: CODE.HA_NOT_AVAILABLE,
    async connect(scope, port, topic) {
      const wire = new RocketmqWireClient(scope, `127.0.0.1:${port}`)
      return async (value) => {
        const { code } = (await wire.send([messageOf(topic, value)])).status
        return code === CODE.OK ? undefined : code
      }
    },
    async read(scope, port, topic, acknowledged) {
      const wire = new RocketmqWireClient(scope, `127.0.0.1:${port}`)
      // A poll that times out may have leased messages, which then come later. The offsets give their order in the log.
      const offsets = new Map<string, number>()
      const receive = () => wire.poll({ group: topic, topic, waitMs: 1_000 }, 32, 30_000)
      await until(async () => {
        for (const { body, systemProperties } of await receive()) offsets.set(String(body), Number(systemProperties.queueOffset))
        return acknowledged.every((value) => offsets.has(value))
      })
      return [...offsets].sort(([, a], [, b]) => a - b).map(([value]) => value)
    },
  },
}

export const PROTOCOLS = Object.keys(DRIVERS) as readonly Protocol[]

/** Sends one message after another, each only once, and reconnects after a failure. */
export class RecordedTraffic {
  readonly protocol: Protocol
  readonly topic: string
  readonly acknowledged: string[] = []
  /** The error code of each refused message. */
  readonly refusals = new Map<string, number>()
  readonly #sent: string[] = []
  readonly #scope: TestScope
  readonly #port: number
  readonly #marker: string
  #isStopping = false
  #running: Promise<void> | undefined

  /** Every value starts with `marker`. A Kafka topic must exist. */
  constructor(scope: TestScope, ports: BrokerPorts, protocol: Protocol, topic: string, marker: string) {
    this.protocol = protocol
    this.topic = topic
    this.#scope = scope
    this.#port = ports[protocol]
    this.#marker = marker
    scope.after(() => {
      this.#isStopping = true
    })
  }

  get retriableCode(): number {
    return DRIVERS[this.protocol].retriable
  }

  async start(): Promise<void> {
    if (this.protocol === 'mqtt') await subscribeAndLeave(this.#port, `reader-${this.topic}`, 1, this.topic)
    this.#running = this.#run()
  }

  /** Resolves after `count` further acknowledgements. */
  async progress(count: number): Promise<void> {
    const wanted = this.acknowledged.length + count
    await until(() => this.acknowledged.length >= wanted, {
      what: () => `${this.topic} is stuck; refusals: ${[...this.refusals.values()]}`,
    })
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#running
  }

  /** Asserts that the topic has every acknowledged value, nothing that was refused as retriable or never sent, and the order of sending. */
  async verify(): Promise<void> {
    assert.notEqual(this.acknowledged.length, 0)
    const read = await DRIVERS[this.protocol].read(this.#scope, this.#port, this.topic, this.acknowledged)
    const required = new Set([...read, ...this.acknowledged])
    const expected = this.#sent.filter((value) => required.has(value) && this.refusals.get(value) !== this.retriableCode)
    assert.deepEqual(read, expected, `the values of ${this.topic}`)
  }

  async #run(): Promise<void> {
    let send: Send | undefined
    while (!this.#isStopping) {
      const value = `${this.#marker}${this.#sent.length}:${createHash('sha512').update(`${this.topic} ${this.#sent.length}`).digest('hex')}`
      try {
        send ??= await DRIVERS[this.protocol].connect(this.#scope, this.#port, this.topic)
        this.#sent.push(value)
        const code = await send(value)
        if (code === undefined) this.acknowledged.push(value)
        else this.refusals.set(value, code)
      } catch {
        send = undefined
      }
      await pause(this.acknowledged.at(-1) === value ? PAUSE_MS.acknowledged : PAUSE_MS.failed)
    }
  }
}

/** The files below a directory that contain the text. Its node must have stopped. */
export const filesWith = (directory: string, text: string): readonly string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => readFileSync(path).includes(text))
