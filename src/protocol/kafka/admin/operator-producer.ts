// SPDX-License-Identifier: Apache-2.0
// Produces the records that come over HTTP. They take the path of a Produce request, under the operators' scope.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClientScope } from '#broker'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { RequestProblem } from '#contract/http/route'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { PRODUCE } from '../produce/produce-api.ts'
import type { ProduceService } from '../produce/produce-service.ts'
import { KafkaBatchWriter } from '../record/kafka-batch-writer.ts'
import type { Caller } from '../service.ts'
import { hasPartition, type KafkaTopic, type KafkaTopics, OFFSETS_TOPIC_USE } from '../topic/topic.ts'
import type { TopicDeps } from '../topic/topic-deps.ts'

const ALL_PERMISSIONS = { can: () => true, may: () => true, mayReadCopy: () => true }
const TIMEOUT_MS = 10_000
const INVALID: readonly number[] = [
  KAFKA_ERROR.invalidRecord,
  KAFKA_ERROR.corruptMessage,
  KAFKA_ERROR.messageTooLarge,
  KAFKA_ERROR.invalidTimestamp,
]

export interface NewRecord {
  readonly timeMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  /** From `encodeHeaders`. */
  readonly headers: Buffer
}

export interface Produced {
  readonly offset: number
  /** The schema violation of each record that became a dead letter. */
  readonly deadLetters: readonly string[]
}

/** Throws notFound or conflict. The caller has awaited `upToDate`. */
export function writableTopic(topics: KafkaTopics, name: string): KafkaTopic {
  const topic = topics.byName(name)
  if (topic === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no Kafka topic '${name}'`)
  if (topic.isInternal) throw new PlatformError(ERROR_CODES.conflict, OFFSETS_TOPIC_USE)
  if (topic.filter !== undefined) throw new PlatformError(ERROR_CODES.conflict, `'${name}' is a view: publish to one of its MQTT topics`)
  return topic
}

export function requirePartition(topic: KafkaTopic, partition: number): void {
  const { name } = topic
  if (!hasPartition(topic, partition))
    throw new PlatformError(ERROR_CODES.notFound, `the Kafka topic '${name}' has no partition ${partition}`)
}

interface BatchOutcome extends Produced {
  readonly error: number
  readonly message: string | undefined
}

/** The batch is in base64. */
type Queries = { produce(name: string, partition: number, batch: string): Promise<BatchOutcome> }

export class OperatorProducer {
  readonly #deps: TopicDeps
  readonly #produce: ProduceService
  /** Takes the batches of memory partitions to their homes. */
  readonly #nodes: ClusterQueryClient<Queries>

  constructor(deps: TopicDeps, produce: ProduceService) {
    this.#deps = deps
    this.#produce = produce
    this.#nodes = deps.context.nodes.share<Queries>('kafkaOperatorBatches', {
      produce: (name, partition, batch) => this.#produceHere(name, partition, Buffer.from(batch, 'base64')),
    })
  }

  /** Produces one batch. Rejects with RequestProblem or quotaExceeded if nothing was stored, and otherwise with outcomeUnknown. */
  async produce(
    { topic, partition }: { readonly topic: KafkaTopic; readonly partition: number },
    records: readonly NewRecord[],
  ): Promise<Produced> {
    const refusal = this.#deps.context.shared.scopes.http.refusal()
    if (refusal !== undefined) throw notStored(refusal)
    const batch = new KafkaBatchWriter()
    for (const [offset, { timeMs, key, value, headers }] of records.entries()) batch.add(offset, timeMs, key, value, headers)
    const { error, message, ...produced } = await this.#send(topic, partition, batch.finish(false))
    if (error === KAFKA_ERROR.none) return produced
    if (INVALID.includes(error)) throw new RequestProblem([{ field: 'body', message: message ?? 'the record is invalid' }])
    if (error === KAFKA_ERROR.notEnoughReplicas || error === KAFKA_ERROR.notLeaderOrFollower) throw notStored(message)
    throw new PlatformError(ERROR_CODES.outcomeUnknown, `the record may not have been stored: ${message ?? 'the request timed out'}`)
  }

  async #send({ name, isInMemory }: KafkaTopic, partition: number, batch: Buffer): Promise<BatchOutcome> {
    const { topics, places, brokers } = this.#deps
    const topic = isInMemory ? topics.byName(name) : undefined
    const [home = brokers.self] = topic === undefined ? [] : places.of(topic, partition).replicas
    if (home === brokers.self) return await this.#produceHere(name, partition, batch)
    const outcome = await this.#nodes.at(home, 'produce', [name, partition, batch.toString('base64')], 2 * TIMEOUT_MS)
    if (outcome === undefined) throw notStored(`node ${home} does not serve the partition`)
    return outcome
  }

  async #produceHere(name: string, index: number, records: Buffer): Promise<BatchOutcome> {
    const deadLetters: string[] = []
    const caller = {
      ...operatorCaller(this.#deps.context.shared.scopes.http),
      onDeadLetter: (problem: string) => deadLetters.push(problem),
    }
    const response = await this.#produce.answer(
      { transactionalId: null, acks: -1, timeoutMs: TIMEOUT_MS, topics: [{ name, partitions: [{ index, records }] }] },
      { caller, version: PRODUCE.versions[1], clientId: '', releaseBytes: () => {} },
    )
    const { error = KAFKA_ERROR.requestTimedOut, baseOffset = 0, message } = response?.topics[0]?.partitions[0] ?? {}
    return { error, message: message ?? undefined, offset: baseOffset, deadLetters }
  }
}

const notStored = (reason: string | undefined): PlatformError =>
  new PlatformError(ERROR_CODES.quotaExceeded, `the record was not stored: ${reason}; try again`)

/** Client ACLs do not apply to operators, and there is no connection to close or throttle. */
export const operatorCaller = (scope: ClientScope): Caller => ({
  scope,
  address: '',
  userName: undefined,
  permissions: ALL_PERMISSIONS,
  listener: '',
  localHost: '',
  isClosed: false,
  whenClosed: () => () => {},
  close: () => {},
  throttle: () => 0,
  refused: (message) => scope.logRefusal(message),
})
