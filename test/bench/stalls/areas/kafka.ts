// SPDX-License-Identifier: Apache-2.0
// Compressed batches on their way to every kind of reader, and requests with the largest arrays.
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { connectAsync } from 'mqtt'
import type { Api } from '../../../../src/protocol/kafka/codec/api.ts'
import { NO_UUID } from '../../../../src/protocol/kafka/codec/field.ts'
import { ELEMENTS_MAX, WireReader } from '../../../../src/protocol/kafka/codec/wire-reader.ts'
import { LIST_OFFSETS } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { PRODUCE } from '../../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { until } from '../../../cluster/eventually.ts'
import { describedApis } from '../../../cluster/kafka/random-requests.ts'
import { WireClient } from '../../../cluster/kafka/wire-client.ts'
import { emptyHeaders, gzipped } from '../../../unit/protocol/kafka/record/dense-batches.ts'
import { SENT_MS, sentBatch } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import { MIB, type ProbedNode, type Scenario } from '../scenario.ts'

const clientOf = ({ kafkaPort }: ProbedNode): WireClient => new WireClient(connect(kafkaPort, '127.0.0.1'))

const batchScenario = (name: string, count: number, batchOf: () => Buffer): Scenario => ({
  name: `batch of ${name}: produce, three subscribers, time lookup`,
  async run(node) {
    const topic = name.replace(/\W/g, '')
    const wire = clientOf(node)
    await wire.call(CREATE_TOPICS, { topics: [{ name: topic }] })
    const subscriptions = [
      [topic, 0],
      [topic, 1],
      [`$share/group/${topic}`, 1],
    ] as const
    const subscribers = await Promise.all(
      subscriptions.map(async ([filter, qos]) => {
        const client = await connectAsync(`mqtt://127.0.0.1:${node.server.port}`, { reconnectPeriod: 0 })
        // A slow QoS 0 subscriber may lose messages.
        const subscriber = { client, missing: qos === 0 ? 1 : Math.min(count, 20_000) }
        client.on('message', () => subscriber.missing--)
        await client.subscribeAsync(filter, { qos })
        return subscriber
      }),
    )
    try {
      const { topics } = await wire.call(PRODUCE, {
        acks: -1,
        timeoutMs: 60_000,
        topics: [{ name: topic, partitions: [{ index: 0, records: batchOf() }] }],
      })
      assert.equal(topics[0]?.partitions[0]?.error, 0)
      await wire.call(LIST_OFFSETS, { topics: [{ name: topic, partitions: [{ index: 0, timeMs: SENT_MS }] }] })
      await until(async () => subscribers.every(({ missing }) => missing <= 0), { what: 'subscribers miss messages' })
      return 'delivered'
    } finally {
      wire.socket.destroy()
      for (const { client } of subscribers) client.end(true)
    }
  },
})

/** Invents a request with distinct names, whose arrays have the given lengths in turn and then none. */
class WideRequest extends WireReader {
  readonly #lengths: number[]
  readonly #nameLength: number
  #names = 0

  constructor(version: number, lengths: readonly number[], nameLength: number) {
    super(Buffer.alloc(0))
    this.version = version
    this.#lengths = [...lengths]
    this.#nameLength = nameLength
  }

  override int8 = (): number => 2
  override int16 = (): number => 1
  override int32 = (): number => 0
  override int64 = (): number => 0
  override uuid = (): string => NO_UUID
  override bytes = (): Buffer => Buffer.alloc(0)
  override string = (): string => String(this.#names++).padStart(this.#nameLength, 'n')
  override count = (): number => this.#lengths.shift() ?? 0
}

const arrayScenario = (api: Api): Scenario => ({
  name: `arrays of ${api.name}`,
  async run(node) {
    const most = api.elementsMax ?? ELEMENTS_MAX
    const outcomes: string[] = []
    for (const [lengths, nameLength] of [
      [[1, most - 1], 20],
      [[most], 20],
      [[500], 32_000],
    ] as const) {
      const wire = clientOf(node)
      const request = api.request.read(new WideRequest(api.versions[1], lengths, nameLength))
      outcomes.push(
        await wire.call(api, request as never).then(
          () => 'answered',
          () => (wire.socket.destroyed ? 'refused' : 'answered'),
        ),
      )
      wire.socket.destroy()
    }
    return outcomes.join(', ')
  },
})

const copies = (count: number, bytes: number) => (): Buffer =>
  gzipped(sentBatch(new Array(count).fill({ value: Buffer.alloc(bytes, 'a') })))

export const SCENARIOS: readonly Scenario[] = [
  batchScenario('60 x 1 MiB', 60, copies(60, MIB)),
  batchScenario('1 x 60 MiB', 1, copies(1, 60 * MIB)),
  batchScenario('400,000 empty messages', 400_000, copies(400_000, 0)),
  batchScenario('32 million headers', 1, () => emptyHeaders(sentBatch(['']), 500)),
  ...[...(await describedApis()).values()].map(arrayScenario),
]
