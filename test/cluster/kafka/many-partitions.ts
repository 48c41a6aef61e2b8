// SPDX-License-Identifier: Apache-2.0
// Takes three nodes with many partitions through a kill and a restart. Every partition gets one record in each phase, from an
// idempotent producer that retries, and must then hold exactly those records.
import assert from 'node:assert/strict'
import { FETCH } from '../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { messagesIn, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { until } from '../eventually.ts'
import { metric } from '../process-figures.ts'
import type { TestScope } from '../server-process.ts'
import type { KafkaCluster } from './kafka-nodes.ts'
import { WireClient } from './wire-client.ts'

const TOPIC = 'wide'
/** This node is never killed. */
const BOOTSTRAP = 3
const REQUEST_PARTITIONS = 500
/** The metadata groups never quiesce. */
const AWAKE_GROUPS_MAX = 20
const WAIT = { timeoutMs: 300_000, intervalMs: 500 }

/** Sends a request for some partitions, and resolves with those for which it has succeeded. */
type Request = (client: WireClient, indexes: readonly number[]) => Promise<readonly number[]>

const valueAt = (index: number, offset: number): string => `partition ${index} record ${offset}`

export class ManyPartitions {
  readonly #context: TestScope
  readonly #nodes: KafkaCluster
  readonly #count: number
  readonly #running = new Set([1, 2, 3])
  #endOffset = 0

  constructor(context: TestScope, nodes: KafkaCluster, count: number) {
    this.#context = context
    this.#nodes = nodes
    this.#count = count
  }

  get running(): readonly number[] {
    return [...this.#running].sort()
  }

  /** `phase` runs each step, and may measure it. */
  async run(phase: (name: string, step: () => Promise<void>) => Promise<void>): Promise<void> {
    await phase('create and produce', () => this.#create().then(() => this.#produce()))
    await phase('produce', () => this.#produce())
    await phase('quiesce', () => this.#untilQuiescent())
    await phase('kill node 1 and produce', () => this.#kill(1).then(() => this.#produce()))
    await phase('restart node 1', () => this.#restart(1))
    await phase('catch up', () => this.#untilQuiescent())
    // Now every commit needs the restarted node.
    await phase('kill node 2 and produce', () => this.#kill(2).then(() => this.#produce()))
    await phase('fetch', () => this.#fetch())
  }

  /** Resolves with undefined if the node closes the connection, as it does while it cannot reach the metadata. */
  async #withClient<Result>(node: number, use: (client: WireClient) => Promise<Result>): Promise<Result | undefined> {
    const client = await WireClient.connect(this.#context, this.#nodes.kafkaPortOf(node))
    try {
      return await use(client)
    } catch (error) {
      if (error instanceof assert.AssertionError || !client.socket.destroyed) throw error
      return undefined
    } finally {
      client.socket.destroy()
    }
  }

  async #create(): Promise<void> {
    const topics = [{ name: TOPIC, partitionCount: this.#count }]
    const response = await this.#withClient(BOOTSTRAP, (client) => client.call(CREATE_TOPICS, { topics }))
    assert.equal(response?.topics[0]?.error, 0, JSON.stringify(response))
  }

  async #kill(node: number): Promise<void> {
    this.#running.delete(node)
    await this.#nodes.cluster.process(node).kill()
  }

  async #restart(node: number): Promise<void> {
    const started = await this.#nodes.cluster.spawn(node)
    await until(() => (started.stdout + started.stderr).includes(' ready: '), WAIT)
    this.#running.add(node)
  }

  async #untilQuiescent(): Promise<void> {
    for (const node of this.running)
      await until(async () => (await metric(this.#nodes.cluster.process(node), 'robustmq_raft_groups_awake')) <= AWAKE_GROUPS_MAX, WAIT)
  }

  async #produce(): Promise<void> {
    const offset = this.#endOffset++
    await this.#forAll(async (client, indexes) => {
      const partitions = indexes.map((index) => ({
        index,
        records: sentBatch([valueAt(index, offset)], { producer: 1, sequence: offset }),
      }))
      const { topics } = await client.call(PRODUCE, { acks: -1, timeoutMs: 30_000, topics: [{ name: TOPIC, partitions }] }, 11)
      const stored = topics.flatMap((topic) => topic.partitions).filter(({ error }) => error === 0)
      for (const { index, baseOffset } of stored) assert.equal(baseOffset, offset, `partition ${index}`)
      return stored.map(({ index }) => index)
    })
  }

  async #fetch(): Promise<void> {
    await this.#forAll(async (client, indexes) => {
      const partitions = indexes.map((index) => ({ index, offset: 0, bytesMax: 1 << 20 }))
      const { topics } = await client.call(
        FETCH,
        { waitMsMax: 0, bytesMin: 0, bytesMax: 50 << 20, topics: [{ name: TOPIC, partitions }] },
        12,
      )
      return (topics[0]?.partitions ?? []).flatMap(({ index, records }) => {
        const found = messagesIn(records).map(({ offset, value }) => [offset, value])
        const expected = Array.from({ length: this.#endOffset }, (_, offset) => [offset, valueAt(index, offset)])
        assert.deepEqual(found, expected.slice(0, found.length))
        return found.length === expected.length ? index : []
      })
    })
  }

  /** Sends requests to the leaders, and refreshes the metadata and retries until all partitions have succeeded. */
  async #forAll(request: Request): Promise<void> {
    const left = new Set(Array.from({ length: this.#count }, (_, index) => index))
    const attempt = async (): Promise<boolean> => {
      const metadata = await this.#withClient(BOOTSTRAP, (client) => client.call(METADATA, { topics: [{ name: TOPIC }] }))
      const sendTo = async (node: number, client: WireClient): Promise<void> => {
        const led = (metadata?.topics[0]?.partitions ?? []).flatMap(({ index, leader }) =>
          leader === node && left.has(index) ? index : [],
        )
        while (led.length > 0) for (const index of await request(client, led.splice(0, REQUEST_PARTITIONS))) left.delete(index)
      }
      await Promise.all(this.running.map((node) => this.#withClient(node, (client) => sendTo(node, client))))
      return left.size === 0
    }
    await until(attempt, { ...WAIT, what: () => `${left.size} partitions are left` })
  }
}
