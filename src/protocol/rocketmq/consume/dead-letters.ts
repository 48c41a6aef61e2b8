// SPDX-License-Identifier: Apache-2.0
// Moves messages to their group's dead-letter topic. A message is settled only after its dead letter is stored, so a crash in between
// duplicates the dead letter.
import { Semaphore } from '#base/async/semaphore'
import type { Counter } from '#base/port/metrics'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { SettleOutcome } from '#contract/client/range-queue-client'
import { ORIGIN_PROPERTY, ROCKETMQ_DLQ_PREFIX } from '#contract/record/copy-origin'
import { decodeMessageProperties, encodeMessageProperties } from '#contract/record/message-properties'
import type { RocketmqContext } from '../context.ts'
import type { Subscription } from '../group/group.ts'
import { fetchRecords } from '../group/leased-records.ts'
import { derivedMessageId, PROPERTY, STORED_TOPIC, type StoredRecord } from '../message.ts'
import type { TopicWriter } from '../topic-writer.ts'
import { type Handle, leasingQueueOf } from './receipt-handle.ts'

/** The lease during a move, and so the delay before a failed move is repeated. */
const MOVE_MS = 30_000
const CONCURRENT_MOVES_MAX = 32
const LOG_INTERVAL_MS = 10_000

export class DeadLetters {
  readonly #context: RocketmqContext
  readonly #writer: TopicWriter
  readonly #moved: Counter
  readonly #moves = new Semaphore(CONCURRENT_MOVES_MAX)
  readonly #movedLog: RateLimitedLog
  readonly #failureLog: RateLimitedLog

  constructor(context: RocketmqContext, writer: TopicWriter, moved: Counter) {
    this.#context = context
    this.#writer = writer
    this.#moved = moved
    this.#movedLog = new RateLimitedLog(context.ports, 'warn', "a message was moved to its group's dead-letter topic", LOG_INTERVAL_MS)
    this.#failureLog = new RateLimitedLog(context.ports, 'warn', 'a dead letter could not be stored; retrying', LOG_INTERVAL_MS)
  }

  reportFailure({ group, topic }: Subscription, reason: string): void {
    this.#failureLog.log({ group, topic: topic.name, reason })
  }

  async move(subscription: Subscription, handle: Handle): Promise<SettleOutcome> {
    const { rangeQueues } = this.#context.engine
    const queue = leasingQueueOf(subscription, handle)
    // This also proves that the position belongs to the subscription.
    const outcome = await rangeQueues.defer(queue, handle, MOVE_MS)
    if (outcome !== 'done') return outcome
    await this.#moves.run(() => this.#store(subscription, handle))
    return await rangeQueues.accept(queue, handle)
  }

  async #store({ group, topic }: Subscription, { log, position, attempt }: Handle): Promise<void> {
    const record = (await fetchRecords(this.#context, log, [position])).get(position)
    if (record === undefined) return
    await this.#writer.append({ topic: ROCKETMQ_DLQ_PREFIX + group, headers: headersOf(record, topic.name), payload: record.payload })
    this.#moved.add(1)
    this.#movedLog.log({ group, topic: topic.name, log, offset: position, attempt })
  }
}

/** Adds the message's identity and origin, unless it has them already. */
function headersOf(record: StoredRecord, topicName: string): Buffer {
  const added = new Map<string, string>([
    [PROPERTY.id, derivedMessageId(record)],
    [PROPERTY.deadLetterTopic, topicName],
  ])
  const present = new Set(decodeMessageProperties(record.headers).userProperties?.map(([name]) => name))
  if (record.topic !== topicName && !present.has(PROPERTY.deadLetterTopic)) added.set(STORED_TOPIC, record.topic)
  for (const name of present) added.delete(name)
  // An origin that the message brought along must not decide who may read the dead letter.
  if (Object.values(ORIGIN_PROPERTY).some((name) => present.has(name))) added.set(ORIGIN_PROPERTY.topic, record.topic)
  return Buffer.concat([record.headers, encodeMessageProperties({ userProperties: [...added] })])
}
