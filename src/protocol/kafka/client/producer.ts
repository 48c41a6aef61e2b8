// SPDX-License-Identifier: Apache-2.0
// Produces records with acks=all, as one batch for each partition. It is not idempotent (D-864).
import { backoffMs } from '#base/async/backoff'
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Compression } from '#base/port/compression'
import type { BrokerAddress, OutgoingRecord, ProduceFailure } from '#contract/client/kafka-gateway'
import { PRODUCE } from '../produce/produce-api.ts'
import { CODEC } from '../record/compression/decompress.ts'
import { BATCH_AT, KAFKA_HEADER_BYTES, seal } from '../record/kafka-batch.ts'
import { encodeHeaders, KafkaBatchWriter } from '../record/kafka-batch-writer.ts'
import { partitionOfKey } from '../record/key-partition.ts'
import { kafkaErrorOf, obstacleOf, outage, REMOTE_ERROR, responseError } from './client-error.ts'
import type { KafkaClient } from './kafka-client.ts'

const ALL_REPLICAS = -1
/** The last version that names topics. */
const PRODUCE_VERSION_MAX = 12
/** Only the records whose leader has moved are sent again. A retry by the caller would duplicate the others. */
const LEADER_RETRIES = { count: 3, initialMs: 100, maxMs: 400 } as const
const LEADER_ERRORS: readonly (number | undefined)[] = [REMOTE_ERROR.notLeaderOrFollower, REMOTE_ERROR.leaderNotAvailable]

const FAILURE_KINDS: ReadonlyMap<number, ProduceFailure['kind']> = new Map([
  [REMOTE_ERROR.messageTooLarge, 'record'],
  [REMOTE_ERROR.recordListTooLarge, 'record'],
  [REMOTE_ERROR.invalidRecord, 'record'],
  [REMOTE_ERROR.invalidTimestamp, 'record'],
  [REMOTE_ERROR.topicAuthorizationFailed, 'topic'],
  [REMOTE_ERROR.invalidTopic, 'topic'],
  [REMOTE_ERROR.policyViolation, 'topic'],
  [REMOTE_ERROR.unknownTopicOrPartition, 'unknown-topic'],
  [REMOTE_ERROR.leaderNotAvailable, 'retry'],
  [REMOTE_ERROR.notLeaderOrFollower, 'retry'],
  [REMOTE_ERROR.requestTimedOut, 'retry'],
  [REMOTE_ERROR.replicaNotAvailable, 'retry'],
  [REMOTE_ERROR.networkException, 'retry'],
  [REMOTE_ERROR.notEnoughReplicas, 'retry'],
  [REMOTE_ERROR.notEnoughReplicasAfterAppend, 'retry'],
  [REMOTE_ERROR.storageError, 'retry'],
  [REMOTE_ERROR.throttlingQuotaExceeded, 'retry'],
])

type Codec = 'none' | 'gzip'

interface ProducerDeps {
  readonly client: KafkaClient
  readonly clock: Clock
  readonly compression: Compression
}

/** The records for one partition. */
interface PartitionRecords {
  readonly topic: string
  readonly partition: number
  readonly leader: BrokerAddress
  readonly records: readonly OutgoingRecord[]
}

interface Rejection {
  readonly topic: string
  readonly records: readonly OutgoingRecord[]
  readonly error: unknown
}

export class Producer {
  readonly #deps: ProducerDeps
  readonly #timeoutMs: number
  readonly #writer = new KafkaBatchWriter()

  constructor(deps: ProducerDeps, timeoutMs: number) {
    this.#deps = deps
    this.#timeoutMs = timeoutMs
  }

  /** Resolves only when no request is in flight, so that the caller's next records cannot overtake these. */
  async produce(records: readonly OutgoingRecord[], codec: Codec): Promise<ProduceFailure | undefined> {
    try {
      for (let unsent = records, retry = 0; ; retry++) {
        const rejections = await this.#attempt(unsent, codec)
        for (const { topic } of rejections) this.#deps.client.invalidate(topic)
        const final = rejections.find(({ error }) => retry === LEADER_RETRIES.count || !LEADER_ERRORS.includes(kafkaErrorOf(error)))
        if (final !== undefined) return failureOf(final.error)
        if (rejections.length === 0) return undefined
        unsent = rejections.flatMap((rejection) => rejection.records)
        await sleep(this.#deps.clock, backoffMs(LEADER_RETRIES, retry))
      }
    } catch (error) {
      return failureOf(error)
    }
  }

  /** Sends nothing unless every record has a leader. */
  async #attempt(records: readonly OutgoingRecord[], codec: Codec): Promise<readonly Rejection[]> {
    const byTopic = groupBy(records, ({ topic }) => topic)
    const routed: PartitionRecords[] = []
    for (const { name: topic, error, partitions } of await this.#deps.client.topics([...byTopic.keys()], true)) {
      const unavailable = (): Rejection[] => [
        { topic, records, error: responseError(error || REMOTE_ERROR.leaderNotAvailable, `writing to ${topic}`) },
      ]
      if (error !== REMOTE_ERROR.none || partitions.length === 0) return unavailable()
      for (const [partition, ofPartition] of groupBy(byTopic.get(topic) ?? [], ({ key }) => partitionOfKey(key, partitions.length))) {
        const leader = partitions[partition]?.leader
        if (leader === undefined) return unavailable()
        routed.push({ topic, partition, leader, records: ofPartition })
      }
    }
    const sends = [...groupBy(routed, ({ leader }) => leader)].map(([leader, led]) =>
      this.#send(leader, led, codec).catch((error: unknown) => led.map((each) => ({ ...each, error }))),
    )
    return (await Promise.all(sends)).flat()
  }

  async #send(leader: BrokerAddress, led: readonly PartitionRecords[], codec: Codec): Promise<readonly Rejection[]> {
    const batches = await Promise.all(
      led.map(async ({ topic, partition, records }) => ({ topic, index: partition, records: await this.#encode(records, codec) })),
    )
    const topics = [...groupBy(batches, ({ topic }) => topic)].map(([name, partitions]) => ({ name, partitions }))
    const request = { acks: ALL_REPLICAS, timeoutMs: this.#timeoutMs, topics }
    const response = await this.#deps.client.request(leader, PRODUCE, request, { versionMax: PRODUCE_VERSION_MAX })
    const answers = new Map(response.topics.flatMap(({ name, partitions }) => partitions.map((each) => [`${name}-${each.index}`, each])))
    return led.flatMap((sent) => {
      const name = `${sent.topic}-${sent.partition}`
      const answer = answers.get(name)
      if (answer === undefined) return { ...sent, error: outage(`writing to ${name}: the response omits the partition`) }
      if (answer.error === REMOTE_ERROR.none) return []
      const isTooLarge = answer.error === REMOTE_ERROR.messageTooLarge
      const subject = isTooLarge ? `the record is larger than ${sent.topic} accepts` : `writing to ${name}`
      return { ...sent, error: responseError(answer.error, subject, answer.recordErrors[0]?.message ?? answer.message) }
    })
  }

  async #encode(records: readonly OutgoingRecord[], codec: Codec): Promise<Buffer> {
    for (const [offset, { timeMs, key, value, headers }] of records.entries())
      this.#writer.add(offset, Math.floor(timeMs), key, value, encodeHeaders(headers))
    const plain = this.#writer.finish(false)
    if (codec === 'none') return plain
    const compressed = await this.#deps.compression.gzipAsync(plain.subarray(KAFKA_HEADER_BYTES))
    const batch = Buffer.concat([plain.subarray(0, KAFKA_HEADER_BYTES), compressed])
    batch.writeInt32BE(batch.length - BATCH_AT.leaderEpoch, BATCH_AT.length)
    batch.writeUInt16BE(CODEC.gzip, BATCH_AT.attributes)
    seal(batch)
    return batch
  }
}

function failureOf(error: unknown): ProduceFailure {
  const code = kafkaErrorOf(error)
  const obstacle = obstacleOf(error)
  if (code === undefined) return obstacle
  return { kind: FAILURE_KINDS.get(code) ?? (obstacle.kind === 'blocked' ? 'blocked' : 'unexplained'), reason: messageOf(error) }
}
