// SPDX-License-Identifier: Apache-2.0
// Produce errors. The code decides whether a client retries, refreshes metadata or fails.
import { isPlatformError, messageOf } from '#base/error'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { LogIntake } from '#contract/client/log-intake'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import { EXTERNAL_NOT_COMPACTED, notForShared, notInMemory, OFFSETS_TOPIC_USE, type ProduceRules } from '../topic/topic.ts'

export class BatchRefusal {
  readonly error: KafkaError
  /** For the log of the node, which limits its rate by this text. */
  readonly why: string
  /** For the client. */
  readonly message: string
  /** Indexes of the invalid records, so that the application can resend the others (KIP-467). */
  readonly invalidRecords: readonly number[]

  constructor(error: KafkaError, why: string, invalidRecords: readonly number[] = [], message = why) {
    this.message = message
    this.error = error
    this.why = why
    this.invalidRecords = invalidRecords
  }
}

/** The code for "not stored, try again", which every client knows. */
const retriable = (why: string): BatchRefusal => new BatchRefusal(KAFKA_ERROR.notEnoughReplicas, why)

/** Maps a transient failure to a retriable error. */
export function transientRefusal(error: unknown): BatchRefusal {
  if (!isPlatformError(error)) throw error
  return retriable(messageOf(error))
}

export const INVALID_ACKS = new BatchRefusal(KAFKA_ERROR.invalidRequiredAcks, 'acks must be 0, 1 or -1')
export const INVALID_NAME = new BatchRefusal(KAFKA_ERROR.unknownTopicOrPartition, 'no topic can have this name')
export const NOT_ALLOWED = new BatchRefusal(KAFKA_ERROR.topicAuthorizationFailed, 'the client may not write to this topic')
export const TRANSACTION_NOT_ALLOWED = new BatchRefusal(
  KAFKA_ERROR.transactionalIdAuthorizationFailed,
  'the request has no transactional id that the client may use',
)
export const UNKNOWN_PARTITION = new BatchRefusal(KAFKA_ERROR.unknownTopicOrPartition, 'there is no such topic or partition')
export const VIEW = new BatchRefusal(
  KAFKA_ERROR.policyViolation,
  'the topic is a view of MQTT messages; publish by MQTT, or to another topic',
)
export const UNFINISHED = new BatchRefusal(
  KAFKA_ERROR.policyViolation,
  'the topic is a mirror, and is read-only until robustmq ctl connectors promote',
)
export const INTERNAL_TOPIC = new BatchRefusal(KAFKA_ERROR.invalidTopic, OFFSETS_TOPIC_USE)
export const SHARED_TRANSACTION = new BatchRefusal(KAFKA_ERROR.policyViolation, notForShared('transactions'))
export const SHARED_EXTERNAL = new BatchRefusal(KAFKA_ERROR.policyViolation, notForShared('external storage'))
export const MEMORY_TRANSACTION = new BatchRefusal(KAFKA_ERROR.policyViolation, notInMemory('transactions'))
export const NOT_HOME = new BatchRefusal(KAFKA_ERROR.notLeaderOrFollower, 'the partition is in memory, and this node is not its leader')
export const NO_OFFSETS = retriable('the memory partition has yet to reserve more offsets in the metadata')
export const tooLargeToReplicate = (bytesMax: number): BatchRefusal =>
  new BatchRefusal(
    KAFKA_ERROR.messageTooLarge,
    `a cluster replicates batches of up to ${bytesMax} bytes, which is 64 MiB or mqtt.max_packet_size if that is more`,
  )
export const LOG_BEHIND = retriable('too many bytes wait for the log of the partition')
export const CUT_OFF = new BatchRefusal(KAFKA_ERROR.notLeaderOrFollower, 'this node is cut off from its cluster')
export const RESOURCE_ALARM = retriable('the disk or the memory of this node is nearly full')
export const FILLS_DISK = retriable('the records of the topic fill the disk (robustmq ctl unread list)')
export const RATE_QUOTA = retriable("earlier connections of the user have exceeded the tenant's quota message_rate or byte_rate")
export const STORAGE_QUOTA = new BatchRefusal(KAFKA_ERROR.policyViolation, "the tenant's quota stored_bytes is reached")
export const DEAD_LETTER_FAILED = retriable('the dead letter of an invalid record could not be stored')
export const unusableSchema = (problem: string): BatchRefusal =>
  new BatchRefusal(KAFKA_ERROR.notEnoughReplicas, 'the schema of its topic cannot be used', [], problem)
export const NO_LOG = retriable('the log of the partition is not ready')
export const EARLIER_BATCH_MISSING = retriable('an earlier batch of the producer was not stored, and has to come first')
export const OUT_OF_ORDER = new BatchRefusal(
  KAFKA_ERROR.outOfOrderSequenceNumber,
  'its sequence does not follow the last one of the producer',
)

const COMPACTED_EXTERNAL = new BatchRefusal(KAFKA_ERROR.policyViolation, EXTERNAL_NOT_COMPACTED)
const STORE_BEHIND = retriable('too many bytes wait for their upload to the external store')

/** A request that waited for a store would hold up the responses behind it, and memory that the producers of other topics need. */
export function refusalOfIntake({ refusal, failure, isFull }: LogIntake, { isCompacted }: ProduceRules): BatchRefusal | undefined {
  if (isCompacted) return COMPACTED_EXTERNAL
  if (refusal !== undefined)
    return new BatchRefusal(KAFKA_ERROR.policyViolation, 'the tenant may not write to the external store', [], refusal)
  if (failure !== undefined) return new BatchRefusal(KAFKA_ERROR.notEnoughReplicas, 'the external store accepts no uploads', [], failure)
  return isFull ? STORE_BEHIND : undefined
}

const REJECTIONS: Readonly<Record<Extract<AppendOutcome, { kind: 'rejected' }>['reason'], BatchRefusal>> = {
  busy: retriable('the log of the partition has no leader or is busy, or its external store does not answer'),
  stopping: retriable('this node is stopping'),
  'too-large': new BatchRefusal(KAFKA_ERROR.messageTooLarge, 'the batch is too large for the log'),
  limit: new BatchRefusal(KAFKA_ERROR.policyViolation, 'the batch would exceed a limit of the log'),
  invalid: new BatchRefusal(KAFKA_ERROR.invalidRecord, 'the batch does not fit the schema of its topic'),
  removed: UNKNOWN_PARTITION,
  sequence: OUT_OF_ORDER,
  'producer-epoch': new BatchRefusal(KAFKA_ERROR.invalidProducerEpoch, 'the producer has written with a later epoch'),
  'transaction-state': new BatchRefusal(KAFKA_ERROR.invalidTxnState, 'the batch is not part of an open transaction of its producer'),
}
const OUTCOME_UNKNOWN = new BatchRefusal(KAFKA_ERROR.requestTimedOut, 'it is not known whether the log has stored it')

const COORDINATOR_REFUSALS: ReadonlyMap<KafkaError, BatchRefusal> = new Map([
  [KAFKA_ERROR.producerFenced, new BatchRefusal(KAFKA_ERROR.invalidProducerEpoch, 'the producer was fenced, or its transaction has ended')],
  [
    KAFKA_ERROR.invalidProducerIdMapping,
    new BatchRefusal(KAFKA_ERROR.invalidProducerIdMapping, 'the transactional id has expired or has another producer id'),
  ],
  [
    KAFKA_ERROR.policyViolation,
    new BatchRefusal(KAFKA_ERROR.policyViolation, 'it would exceed kafka.open_transactions_max, or a limit of a transaction or partition'),
  ],
])
const NOT_ADDED = retriable('the partition could not be added to the transaction yet')

export const refusalOfCoordinator = (error: KafkaError): BatchRefusal => COORDINATOR_REFUSALS.get(error) ?? NOT_ADDED

/** Errors that need no SequenceGuard: later batches fail for the same reason, or are rejected by the log. */
export const PERMANENT: ReadonlySet<BatchRefusal> = new Set([
  INVALID_ACKS,
  INVALID_NAME,
  NOT_ALLOWED,
  TRANSACTION_NOT_ALLOWED,
  ...COORDINATOR_REFUSALS.values(),
  VIEW,
  UNFINISHED,
  INTERNAL_TOPIC,
  COMPACTED_EXTERNAL,
  SHARED_TRANSACTION,
  SHARED_EXTERNAL,
  MEMORY_TRANSACTION,
  OUT_OF_ORDER,
  REJECTIONS['producer-epoch'],
])

export const refusalOf = (outcome: Exclude<AppendOutcome, { kind: 'appended' }>): BatchRefusal =>
  outcome.kind === 'unknown' ? OUTCOME_UNKNOWN : REJECTIONS[outcome.reason]
