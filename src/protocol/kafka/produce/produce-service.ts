// SPDX-License-Identifier: Apache-2.0
// Produce: validates each batch and appends it unchanged to its partition's log. Batches are acknowledged on commit, regardless of
// `acks`. A connection's requests are appended in order, even when one waits for a topic, a log or an alarm.

import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { type Sliced, Slicer } from '#base/async/slicer'
import { inTurns } from '#base/async/turns'
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { ClientScope } from '#broker'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { AppendOutcome, EngineClient, LogId } from '#contract/client/engine-client'
import type { LogIntakes } from '#contract/client/log-intake'
import type { SharedPartitionClient } from '#contract/client/shared-partition-client'
import { packedBatch } from '#contract/record/packed-batch'
import type { PackedFields } from '#contract/record/packed-record'
import type { TopicTraffic } from '#messaging'
import type { RequestOf, ResponseOf } from '../codec/api.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { BATCH_AT, NONE } from '../record/kafka-batch.ts'
import type { Call, Caller } from '../service.ts'
import type { PartitionHomes } from '../topic/memory/partition-homes.ts'
import { hasPartition, type KafkaTopic, type KafkaTopics, partitionOf } from '../topic/topic.ts'
import { noteArrivalRetention } from '../topic/topic-notices.ts'
import { admitBatch, isTransactional, producerSequenceOf } from './batch-check.ts'
import {
  BatchRefusal,
  CUT_OFF,
  EARLIER_BATCH_MISSING,
  FILLS_DISK,
  INTERNAL_TOPIC,
  INVALID_ACKS,
  INVALID_NAME,
  LOG_BEHIND,
  MEMORY_TRANSACTION,
  NO_LOG,
  NO_OFFSETS,
  NOT_ALLOWED,
  NOT_HOME,
  OUT_OF_ORDER,
  PERMANENT,
  RATE_QUOTA,
  RESOURCE_ALARM,
  refusalOf,
  refusalOfIntake,
  SHARED_EXTERNAL,
  SHARED_TRANSACTION,
  STORAGE_QUOTA,
  tooLargeToReplicate,
  transientRefusal,
  UNFINISHED,
  UNKNOWN_PARTITION,
  VIEW,
} from './batch-refusal.ts'
import { screenBatch } from './batch-screen.ts'
import type { PRODUCE } from './produce-api.ts'
import { SequenceGuard } from './sequence-guard.ts'
import {
  AddedPartitions,
  IMPLICIT_ADD_VERSION,
  type ProduceTransactions,
  refusalOfTransaction,
  transactionErrorOf,
} from './transaction-gate.ts'

type Request = RequestOf<typeof PRODUCE>
type Response = ResponseOf<typeof PRODUCE>
type Checked = PackedFields | BatchRefusal
type Result = Response['topics'][number]['partitions'][number]

export interface ProduceDeps {
  readonly ports: Pick<Ports, 'clock' | 'compression' | 'memory' | 'metrics'>
  readonly store: Pick<EngineClient, 'append' | 'extent'> & LogIntakes
  readonly topics: Pick<KafkaTopics, 'byName' | 'upToDate' | 'logOf' | 'createLog'> & {
    readonly homes: Pick<PartitionHomes, 'admit'>
    isExternal(name: string): boolean
  }
  readonly shared: Pick<SharedPartitionClient, 'append' | 'offsetsOf'>
  readonly traffic: Pick<TopicTraffic, 'note'>
  readonly liveness: Pick<ClusterLiveness, 'hasMetadata'> | undefined
  readonly transactions: ProduceTransactions
  /** The largest batch that the other nodes accept, whatever a topic's max.message.bytes. */
  replicatedBytesMax(): number
}

/** The batch of a request for one partition. */
interface Entry {
  readonly name: string
  readonly index: number
  /** A view of the request buffer, invalid after `releaseBytes`. Once appended, a view of the log's copy. */
  batch: Buffer
  /** The version of the request, if the batch is transactional. */
  readonly transactionVersion: number | undefined
  /** When the request times out. */
  readonly deadlineMs: number
  /** An error found before validation. */
  refusal: BatchRefusal | undefined
  /** The result so far. */
  result: Result
}

interface TopicEntries {
  readonly name: string
  readonly entries: readonly Entry[]
}

interface Connection {
  readonly sequences: SequenceGuard
  /** Requests with batches still to append. */
  unappended: number
  /** Resolves when all requests so far are appended. */
  last: Promise<void> | undefined
  /** The partitions already added to the latest transaction. */
  added: AddedPartitions | undefined
}

/** Clamps the request timeout. In Kafka it covers only replication and may be very short; here it includes the disk write. */
const TIMEOUT_MS = { min: 5_000, max: 300_000 } as const
/** Time after which a request with many batches yields to the event loop. */
const TURN_MS_MAX = 5
/** Below the shortest timeout. A waiting request holds memory that other tenants may need. */
const DEBT_WAIT_MS_MAX = 4_000
const EMPTY = Buffer.alloc(0)

export class ProduceService {
  readonly #deps: ProduceDeps
  readonly #connections = new WeakMap<Caller, Connection>()
  readonly #slicer: Slicer
  readonly #messages: Counter
  readonly #bytes: Counter
  readonly #refused: Counter

  constructor(deps: ProduceDeps) {
    const { metrics } = deps.ports
    this.#deps = deps
    this.#slicer = new Slicer(deps.ports.clock)
    this.#messages = metrics.counter('robustmq_kafka_messages_received_total', 'Messages of Kafka producers that were stored.')
    this.#bytes = metrics.counter('robustmq_kafka_record_bytes_received_total', 'Bytes of the batches that Kafka producers have stored.')
    this.#refused = metrics.counter(
      'robustmq_kafka_batches_refused_total',
      'Batches of Kafka producers that were rejected or whose outcome is unknown.',
    )
  }

  /** Does not retain the request during the write, which would promote it to V8's old generation (D-837). */
  answer(request: Request, call: Call): Promise<Response | undefined> {
    const { acks, transactionalId } = request
    const timeoutMs = Math.min(Math.max(request.timeoutMs, TIMEOUT_MS.min), TIMEOUT_MS.max)
    const byTopic = entriesOf(request, this.#deps.ports.clock.monotonic() + timeoutMs, call)
    return this.#answer(byTopic, { acks, timeoutMs, transactionalId }, call)
  }

  async #answer(byTopic: readonly TopicEntries[], request: Omit<Request, 'topics'>, call: Call): Promise<Response | undefined> {
    const entries: Entry[] = []
    for (const topic of byTopic) for (const entry of topic.entries) entries.push(entry)
    const completion = new Completion()
    const timer = this.#deps.ports.clock.after(request.timeoutMs, completion.reach)
    this.#store(entries, request, call, completion)
    await completion.reached
    timer.cancel()
    const throttleMs = call.caller.throttle(scopeOf(call.caller).throttleMs)
    if (request.acks !== 0)
      return { topics: byTopic.map(({ name, entries }) => ({ name, partitions: entries.map(({ result }) => result) })), throttleMs }
    // With acks=0, closing the connection is the only way to signal an error.
    if (entries.some(({ result }) => result.error !== KAFKA_ERROR.none)) call.caller.close('a batch with acks=0 was not stored')
    return undefined
  }

  /** Completes the request once every entry has a result. */
  #store(entries: readonly Entry[], { acks, transactionalId }: Omit<Request, 'topics'>, call: Call, completion: Completion): void {
    const { reached, reach, fail } = completion
    const connection = this.#connectionOf(call.caller)
    if (this.#deps.liveness?.hasMetadata === false) for (const entry of entries) entry.refusal ??= CUT_OFF
    const added =
      transactionalId === null || call.version < IMPLICIT_ADD_VERSION ? undefined : this.#addedOf(connection, transactionalId, entries)
    // With acks=0, the connection has waited before it started the request.
    const owes = acks !== 0 && scopeOf(call.caller).hasInheritedDebt
    const isReady =
      (added === undefined || this.#notAdded(entries, added).length === 0) &&
      !isBlocked(call.caller) &&
      !owes &&
      entries.every((entry) => entry.refusal !== undefined || this.#logOf(entry) !== undefined)
    const prepared = isReady ? undefined : Promise.race([this.#prepare(entries, added, call.caller, owes, reached), reached])
    const due = isReady && connection.unappended === 0 ? undefined : Promise.all([connection.last, prepared])
    connection.last = this.#appendAll(entries, call, due, reach).catch(fail)
  }

  /** Waits out alarms and debt, resolves topics, creates logs and adds partitions to the transaction. Failures are recorded on the entries. */
  async #prepare(
    entries: readonly Entry[],
    added: AddedPartitions | undefined,
    caller: Caller,
    owes: boolean,
    expired: Promise<void>,
  ): Promise<void> {
    const { ports, topics } = this.#deps
    for (const entry of entries) if (this.#topicOf(entry)?.isInternal) entry.refusal ??= INTERNAL_TOPIC
    const open = entries.filter(({ refusal }) => refusal === undefined)
    const blocker = await waitForAdmission(ports.clock, caller, owes, expired)
    if (blocker !== undefined) {
      for (const entry of open) entry.refusal = blocker
      return
    }
    const unknown = open.filter((entry) => this.#topicOf(entry) === undefined)
    if (unknown.length > 0) {
      const refusal = await topics.upToDate().then(() => UNKNOWN_PARTITION, transientRefusal)
      for (const entry of unknown) if (this.#topicOf(entry) === undefined) entry.refusal = refusal
    }
    const creations: Promise<unknown>[] = []
    const create = async (topic: KafkaTopic, entry: Entry): Promise<void> => {
      // Only NOT_LEADER_OR_FOLLOWER makes a client look for the home of a memory partition.
      const refusalFor = (error: unknown): BatchRefusal => (topic.isInMemory ? (ignoreFailure(error) ?? NOT_HOME) : transientRefusal(error))
      entry.refusal = await topics.createLog(topic, entry.index).then(() => undefined, refusalFor)
    }
    await inTurns(ports.clock, open, (entry) => {
      const topic = this.#topicOf(entry)
      if (topic === undefined || topic.filter !== undefined || topics.logOf(topic, entry.index) !== undefined) return
      creations.push(create(topic, entry))
    })
    await Promise.all(creations)
    if (added === undefined) return
    const missing = this.#notAdded(open, added)
    const refusal = await added.add(missing)
    for (const { entry } of missing) entry.refusal ??= refusal
  }

  /** A request has one producer. The logs reject the batches of any other, for which they have no open transaction. */
  #addedOf(connection: Connection, transactionalId: string, entries: readonly Entry[]): AddedPartitions | undefined {
    const first = entries.find(({ refusal, batch }) => refusal === undefined && isTransactional(batch))
    if (first === undefined) return undefined
    const { producer, producerEpoch } = producerSequenceOf(first.batch)
    if (connection.added?.isOf(transactionalId, producer - 1, producerEpoch) !== true)
      connection.added = new AddedPartitions(this.#deps.transactions, transactionalId, producer - 1, producerEpoch)
    return connection.added
  }

  #notAdded(entries: readonly Entry[], added: AddedPartitions): readonly { entry: Entry; topicId: string; index: number }[] {
    return entries.flatMap((entry) => {
      const topic = entry.refusal === undefined ? this.#topicOf(entry) : undefined
      if (topic === undefined || (topic.filter ?? topic.shared ?? topic.isInMemory ?? topic.unfinished) !== undefined) return []
      const partition = { entry, topicId: topic.id, index: entry.index }
      return added.has(partition) ? [] : partition
    })
  }

  /** Starts after `due`. Resolves once every entry is submitted or rejected, and calls `done` once all have results. */
  async #appendAll(entries: readonly Entry[], call: Call, due: Promise<unknown> | undefined, done: () => void): Promise<void> {
    const { clock } = this.#deps.ports
    const connection = this.#connectionOf(call.caller)
    let left = entries.length + 1
    const settle = (): void => {
      if (--left === 0) done()
    }
    connection.unappended++
    if (due !== undefined) await due
    let startMs = clock.monotonic()
    for (const entry of entries) {
      if (clock.monotonic() - startMs > TURN_MS_MAX) {
        await sleep(clock, 0)
        startMs = clock.monotonic()
      }
      const checking = entry.refusal ?? this.#check(entry, call)
      const checked = checking instanceof Promise ? await checking : checking
      const isInMemory = this.#topicOf(entry)?.isInMemory === true
      const isInOrder = connection.sequences.admits(entry.name, entry.index, producerSequenceOf(entry.batch), isInMemory)
      const refusal = entry.refusal ?? (isInOrder ? this.#append(entry, checked, call.caller, settle) : EARLIER_BATCH_MISSING)
      if (refusal === undefined) continue
      this.#refuse(entry, refusal, call.caller)
      settle()
    }
    call.releaseBytes()
    connection.unappended--
    settle()
  }

  #check(entry: Entry, call: Call): Checked | Promise<Checked> {
    const topic = this.#topicOf(entry)
    if (topic?.filter !== undefined) return VIEW
    if (topic?.unfinished !== undefined) return UNFINISHED
    if (topic?.shared !== undefined && isTransactional(entry.batch)) return SHARED_TRANSACTION
    if (topic?.shared !== undefined && this.#deps.topics.isExternal(topic.name)) return SHARED_EXTERNAL
    if (topic?.isInMemory && isTransactional(entry.batch)) return MEMORY_TRANSACTION
    if (isBlocked(call.caller)) return RESOURCE_ALARM
    if (scopeOf(call.caller).refusesPartitions(entry.name)) return FILLS_DISK
    if (scopeOf(call.caller).pause === 'quota') return STORAGE_QUOTA
    return topic === undefined ? NO_LOG : this.#slicer.run(this.#admit(entry, topic, call))
  }

  *#admit(entry: Entry, topic: KafkaTopic, { caller, version }: Call): Sliced<Checked> {
    const { name, rules } = topic
    const { ports } = this.#deps
    const bytesMax = this.#deps.replicatedBytesMax()
    if (entry.batch.length > bytesMax && bytesMax < rules.batchBytesMax) return tooLargeToReplicate(bytesMax)
    const fields = yield* admitBatch(ports, entry.batch, rules, version)
    if (fields instanceof BatchRefusal) return fields
    if (rules.retentionMs !== undefined && fields.newestMs > 0 && Math.abs(ports.clock.realtime() - fields.newestMs) > rules.retentionMs)
      noteArrivalRetention(caller, topic)
    const scope = scopeOf(caller)
    scope.charge(fields.count, entry.batch.length)
    if (scope.throttleMs > 0) caller.throttle(scope.throttleMs)
    const target = scope.target(name)
    if (!scope.inspectsPayloads(target)) return fields
    const screened = yield* screenBatch(ports.compression, entry.batch, { scope, target, caller, partition: entry.index })
    if (screened instanceof BatchRefusal) return screened
    if (screened === undefined) return fields
    entry.batch = screened.payload
    return { ...fields, newestMs: screened.newestMs }
  }

  /** Calls `done` when the entry has its result, unless it returns a refusal. */
  #append(entry: Entry, fields: Checked, caller: Caller, done: () => void): BatchRefusal | undefined {
    if (fields instanceof BatchRefusal) return fields
    const { ports, store, shared, topics, traffic } = this.#deps
    const { index, batch } = entry
    const topic = this.#topicOf(entry)
    const log = topic && topics.logOf(topic, index)
    if (topic === undefined || log === undefined) return topic?.isInMemory ? NOT_HOME : NO_LOG
    if (topic.isInMemory && !topics.homes.admit(topic, index, fields.count)) return NO_OFFSETS
    const intake = store.intakeOf?.(log)
    const refusal = intake && refusalOfIntake(intake, topic.rules)
    if (refusal !== undefined) return refusal
    const packed = packedBatch(topic.name, fields, batch, { from: BATCH_AT.attributes, crc: batch.readUInt32BE(BATCH_AT.crc) })
    entry.batch = packed.bytes.subarray(packed.recordsEnd - batch.length, packed.recordsEnd)
    packed.appendTimeoutMs = Math.ceil(entry.deadlineMs - ports.clock.monotonic())
    traffic.note(packed)
    const settle = (outcome: AppendOutcome): void => {
      if (outcome.kind === 'appended') this.#stored(entry, topic, log, fields, outcome.basePosition)
      else this.#refuse(entry, refusalOf(outcome), caller)
      done()
    }
    if (topic.shared === undefined) store.append(log, packed, settle)
    else if (!shared.append(log, { partition: partitionOf(topic, index), fields, payload: entry.batch }, entry.deadlineMs, settle))
      return LOG_BEHIND
    return undefined
  }

  #stored(entry: Entry, topic: KafkaTopic, log: LogId, { count, newestMs }: PackedFields, baseOffset: number): void {
    const { store, shared } = this.#deps
    const firstOffset = (topic.shared === undefined ? store.extent(log) : shared.offsetsOf(log, partitionOf(topic, entry.index))).first
    entry.result = {
      index: entry.index,
      error: KAFKA_ERROR.none,
      baseOffset,
      appendTimeMs: topic.rules.hasAppendTime ? newestMs : NONE,
      firstOffset,
    }
    this.#messages.add(count)
    this.#bytes.add(entry.batch.length)
    this.#deps.ports.memory.noteBulk?.(entry.batch.length)
  }

  #refuse(entry: Entry, reason: BatchRefusal, caller: Caller): void {
    const { name, index, batch } = entry
    const { sequences } = this.#connectionOf(caller)
    // OUT_OF_ORDER_SEQUENCE_NUMBER is fatal to librdkafka if it considers the previous batch possibly persisted (D-870).
    const refusal =
      reason === OUT_OF_ORDER && sequences.followsRefusal(name, index, producerSequenceOf(batch)) ? EARLIER_BATCH_MISSING : reason
    const recordErrors = refusal.invalidRecords.map((culprit, at) => ({ index: culprit, message: at === 0 ? refusal.message : null }))
    const error = transactionErrorOf(refusal.error, entry.transactionVersion)
    entry.result = { index, error, message: refusal.message, recordErrors }
    this.#refused.add(1)
    // Authorization failures are already logged.
    if (refusal !== NOT_ALLOWED)
      caller.refused(`a batch of a Kafka producer was refused: ${refusal.why}`, { topic: name, partition: index })
    if (PERMANENT.has(refusal) || sequences.noteMissing(name, index, producerSequenceOf(batch))) return
    caller.close('too many of its batches were refused')
  }

  #topicOf({ name, index }: Entry): KafkaTopic | undefined {
    const topic = this.#deps.topics.byName(name)
    return hasPartition(topic, index) ? topic : undefined
  }

  #logOf(entry: Entry): LogId | undefined {
    const topic = this.#topicOf(entry)
    return topic && this.#deps.topics.logOf(topic, entry.index)
  }

  #connectionOf(caller: Caller): Connection {
    let connection = this.#connections.get(caller)
    if (connection === undefined) {
      connection = { sequences: new SequenceGuard(), unappended: 0, last: undefined, added: undefined }
      this.#connections.set(caller, connection)
    }
    return connection
  }
}

/** Resolves when all batches of a request have results, or on timeout. */
class Completion {
  reach!: () => void
  fail!: (error: unknown) => void
  readonly reached = new Promise<void>((resolve, reject) => {
    this.reach = resolve
    this.fail = reject
  })
}

const scopeOf = ({ scope }: Caller): ClientScope => must(scope, 'only an admitted client produces')

/** A rate limit is reported as a throttle time instead, and the limit on requests in flight is the backpressure. */
function isBlocked(caller: Caller): boolean {
  const pause = scopeOf(caller).gate()
  return pause === 'disk' || pause === 'memory'
}

/** A throttle time does not reach a client's next connection, so its first request waits here, even if the client has left. */
async function waitForAdmission(clock: Clock, caller: Caller, owes: boolean, expired: Promise<void>): Promise<BatchRefusal | undefined> {
  const scope = scopeOf(caller)
  for (const untilMs = clock.monotonic() + DEBT_WAIT_MS_MAX; owes && scope.hasInheritedDebt; await sleep(clock, scope.throttleMs))
    if (clock.monotonic() + scope.throttleMs > untilMs) return RATE_QUOTA
  if (isBlocked(caller)) await unblocked(caller, expired)
  return isBlocked(caller) ? RESOURCE_ALARM : undefined
}

/** Resolves when the pause has ended, the client has left, or `expired` resolves. */
async function unblocked(caller: Caller, expired: Promise<void>): Promise<void> {
  const closed = new Completion()
  const forget = caller.whenClosed(closed.reach)
  await Promise.race([scopeOf(caller).resumed(), closed.reached, expired])
  forget()
}

function refusalOfTopic(name: string, acks: number, { permissions }: Caller): BatchRefusal | undefined {
  if (Math.abs(acks) > 1) return INVALID_ACKS
  if (!KAFKA_TOPIC_NAME.test(name)) return INVALID_NAME
  return permissions.may('write', 'topic', name) ? undefined : NOT_ALLOWED
}

function entriesOf({ acks, topics, transactionalId }: Request, deadlineMs: number, { caller, version }: Call): readonly TopicEntries[] {
  return topics.map(({ name, partitions }) => {
    const refusal = refusalOfTopic(name, acks, caller)
    const entries = partitions.map(({ index, records }) => ({
      name,
      index,
      batch: records ?? EMPTY,
      transactionVersion: isTransactional(records ?? EMPTY) ? version : undefined,
      deadlineMs,
      refusal: refusal ?? (isTransactional(records ?? EMPTY) ? refusalOfTransaction(transactionalId, caller) : undefined),
      result: { index, error: KAFKA_ERROR.requestTimedOut },
    }))
    return { name, entries }
  })
}
