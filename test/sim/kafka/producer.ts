// SPDX-License-Identifier: Apache-2.0
// Simulated idempotent and transactional producers.

import type { Shape } from '../../../src/protocol/kafka/codec/field.ts'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { INIT_PRODUCER_ID, PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { BATCH_AT, BATCH_ATTRIBUTE } from '../../../src/protocol/kafka/record/kafka-batch.ts'
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from '../../../src/protocol/kafka/transaction/transaction-api.ts'
import { changed, type Sender, sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { MEMBERSHIP_ERRORS, type Membership } from './consumer.ts'
import { type Call, type KafkaClient, type Outcome, onlyPartition, pause } from './kafka-client.ts'
import { KafkaViolation, type Partition, type SentRecord } from './kafka-ledger.ts'

const BURST = { everyMs: 500, batchesMax: 3, recordsMax: 3 } as const
const FENCING_ERRORS = [KAFKA_ERROR.producerFenced, KAFKA_ERROR.invalidProducerEpoch]

/** The handler for requests whose late duplicates are harmless. */
const ignoreStray = (): void => {}

/** Ends an application instance that has crashed or was fenced. */
export class InstanceEnded extends Error {}

export function produceCall(
  client: KafkaClient,
  to: Partition,
  records: readonly SentRecord[],
  sender: Sender,
  transactionalId: string | null,
) {
  const attributes = transactionalId === null ? 0 : BATCH_ATTRIBUTE.transactional
  const batch = changed(sentBatch(records, sender), (bytes) => bytes.writeUInt16BE(attributes, BATCH_AT.attributes))
  const body = {
    transactionalId,
    acks: -1,
    timeoutMs: 4_000,
    topics: [{ name: to.topic, partitions: [{ index: to.index, records: batch }] }],
  }
  const result = (response: ReturnType<typeof PRODUCE.response.read>): Outcome => {
    const { error, baseOffset } = onlyPartition(response)
    if (error === KAFKA_ERROR.none) for (const [at, record] of records.entries()) client.context.ledger.locate(record, baseOffset + at)
    return { error }
  }
  return { api: PRODUCE, version: 9, to, body, result, onStray: ignoreStray }
}

/** Sends pipelined batches until `isStopped`, and retries each until it is acknowledged. */
export async function produceIdempotently(client: KafkaClient, partition: Partition, isStopped: () => boolean): Promise<void> {
  const { random, ledger, configuration } = client.context
  const body = { transactionalId: null, transactionTimeoutMs: 0 }
  const { producer } = await client.call({ api: INIT_PRODUCER_ID, version: 4, to: 'any', body, result: (all) => all })
  const createRecord = (): SentRecord =>
    ledger.create(client.name, partition, random.bytes(random.range(0, configuration.valueBytesMax / 2)).toString('hex'))
  for (let sequence = 0; sequence === 0 || !isStopped(); await pause(client.context, BURST.everyMs)) {
    // As in Kafka, a log accepts any sequence from an unknown producer, so no copy of a later batch may overtake the first.
    const calls = Array.from({ length: sequence === 0 ? 1 : random.range(1, BURST.batchesMax) }, () => {
      const records = Array.from({ length: random.range(1, BURST.recordsMax) }, createRecord)
      const call = produceCall(client, partition, records, { producer, sequence }, null)
      sequence += records.length
      return call
    })
    // Only a batch with an unacknowledged predecessor may be out of order.
    const sent = calls.map((call, at) => client.call({ ...call, handles: at === 0 ? [] : [KAFKA_ERROR.outOfOrderSequenceNumber] }))
    for (const [at, call] of calls.entries()) if ((await sent[at])?.error !== KAFKA_ERROR.none) await client.call(call)
  }
}

/** Every method throws InstanceEnded once the producer is fenced. */
export class TransactionalProducer {
  readonly #client: KafkaClient
  readonly #isKip890: boolean
  readonly #coordinator: { readonly transactionalId: string }
  /** The next sequence of this epoch, by partition index. */
  readonly #sequences = new Map<number, number>()
  #sender: { readonly transactionalId: string; readonly producer: number; readonly producerEpoch: number }
  /**
   * In the classic protocol, no broker can tell a late EndTxn, TxnOffsetCommit or unacknowledged batch from one of the next transaction.
   * While such a request may be under way, the producer takes a new epoch before it continues (KIP-360).
   */
  #needsEpoch = false
  /**
   * A late batch that arrives only after its marker, and must be refused. Readers would rarely notice if it were accepted, because the
   * producer's next transaction on the partition aborts it.
   */
  #heldBatch: ReturnType<typeof produceCall> | undefined
  readonly #onStray = (): void => {
    this.#needsEpoch = true
  }

  constructor(client: KafkaClient, transactionalId: string, isKip890: boolean) {
    this.#client = client
    this.#isKip890 = isKip890
    this.#coordinator = { transactionalId }
    this.#sender = { transactionalId, producer: -1, producerEpoch: -1 }
  }

  async initialize(): Promise<void> {
    const body = { ...this.#sender, transactionTimeoutMs: this.#client.context.configuration.transactionTimeoutMs }
    this.#adopt(await this.#call({ api: INIT_PRODUCER_ID, version: 4, to: this.#coordinator, body, result: (all) => all }))
  }

  /** With `isLate`, the batch is held up in the network and the transaction must be aborted. */
  async send(partition: Partition, records: readonly SentRecord[], isLate: boolean): Promise<void> {
    const { transactionalId, producer, producerEpoch: epoch } = this.#sender
    if (!this.#isKip890) {
      const body = { ...this.#sender, topics: [{ name: partition.topic, partitions: [partition.index] }] }
      await this.#call({ api: ADD_PARTITIONS_TO_TXN, version: 3, to: this.#coordinator, body, result: (all) => onlyPartition(all) })
    }
    const sequence = this.#sequences.get(partition.index) ?? 0
    this.#sequences.set(partition.index, sequence + records.length)
    const call = produceCall(this.#client, partition, records, { producer, epoch, sequence }, transactionalId)
    if (this.#isKip890) call.version = 12
    if (isLate && !this.#isKip890 && partition.index === 0) this.#heldBatch = call
    else if (isLate) this.#client.sendLate({ ...call, onStray: this.#onStray })
    // A batch gets INVALID_TXN_STATE while the marker that fences its producer is being written.
    else await this.#call({ ...call, handles: [KAFKA_ERROR.invalidTxnState] })
  }

  async sendOffset({ groupId, memberId, generation }: Membership, { topic, index }: Partition, offset: number): Promise<void> {
    const body = { ...this.#sender, groupId }
    if (!this.#isKip890) await this.#call({ api: ADD_OFFSETS_TO_TXN, version: 3, to: this.#coordinator, body, result: (all) => all })
    await this.#call({
      api: TXN_OFFSET_COMMIT,
      version: this.#isKip890 ? 5 : 3,
      to: { groupId },
      body: { ...body, memberId, generation, topics: [{ name: topic, partitions: [{ index, offset, metadata: '' }] }] },
      result: (all) => onlyPartition(all),
      handles: MEMBERSHIP_ERRORS,
      onStray: this.#onStray,
    })
  }

  async begin(): Promise<void> {
    const held = this.#heldBatch
    this.#heldBatch = undefined
    // A new epoch is granted only once the markers are written.
    if (this.#needsEpoch || held !== undefined) await this.initialize()
    if (held === undefined) return
    const { error } = await this.#client.call({ ...held, handles: [...FENCING_ERRORS, KAFKA_ERROR.invalidTxnState] })
    if (error === KAFKA_ERROR.none) throw new KafkaViolation('aborted', `a batch of ${this.#client.name} was accepted after its marker`)
    this.#client.context.probe.reached('kafka.refused-after-marker')
  }

  async end(isCommit: boolean): Promise<void> {
    const version = this.#isKip890 ? 5 : 3
    const body = { ...this.#sender, isCommit }
    const ended = await this.#call({ api: END_TXN, version, to: this.#coordinator, body, result: (all) => all, onStray: this.#onStray })
    this.#client.context.probe.reached(`kafka.${this.#isKip890 ? 'kip890' : 'classic'}.${isCommit ? 'committed' : 'aborted'}`)
    if (this.#isKip890) this.#adopt(ended)
  }

  #adopt({ producer, producerEpoch }: { readonly producer: number; readonly producerEpoch: number }): void {
    this.#sender = { ...this.#sender, producer, producerEpoch }
    this.#sequences.clear()
    this.#needsEpoch = false
  }

  async #call<Request extends Shape, Response extends Shape, Result extends Outcome>(
    call: Call<Request, Response, Result>,
  ): Promise<Result> {
    const result = await this.#client.call({ onStray: ignoreStray, ...call, handles: [...FENCING_ERRORS, ...(call.handles ?? [])] })
    if (result.error === KAFKA_ERROR.none) return result
    this.#client.context.probe.reached('kafka.fenced')
    throw new InstanceEnded()
  }
}
