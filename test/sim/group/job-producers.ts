// SPDX-License-Identifier: Apache-2.0
// Simulated producers of jobs: idempotent and transactional ones for the Kafka topic, and one of normal and FIFO messages for RocketMQ.
import { INIT_PRODUCER_ID } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { KafkaClient, pause } from '../kafka/kafka-client.ts'
import type { Partition, SentRecord } from '../kafka/kafka-ledger.ts'
import { InstanceEnded, produceCall, TransactionalProducer } from '../kafka/producer.ts'
import { type GroupContext, type Job, markStored } from './group-ledger.ts'
import { RocketmqClient } from './rocketmq-client.ts'

export const KAFKA_TOPIC = 'input'
export const ROCKETMQ_TOPIC = 'orders'
const RETRY_MS = 200

export type JobKind = Pick<Job, 'isPoison' | 'isCalm'>

function addJob({ jobs, world }: GroupContext, fields: Omit<Job, 'sentMs'>): Job {
  const job = { ...fields, sentMs: world.nowMs }
  jobs.set(job.value, job)
  return job
}

function createBatch(context: GroupContext, producer: string, index: number, kinds: readonly JobKind[], status: Job['status']) {
  const partition: Partition = { topic: KAFKA_TOPIC, index }
  const records = kinds.map(({ isPoison }) =>
    context.ledger.create(producer, partition, `${isPoison ? 'poison' : 'job'} in partition ${index}`),
  )
  const jobs = kinds.map((kind, at) => addJob(context, { ...kind, topic: KAFKA_TOPIC, value: (records[at] as SentRecord).value, status }))
  const acknowledge = (): void => {
    for (const [at, job] of jobs.entries()) markStored(context, job, records[at]?.offset)
  }
  return { partition, records, jobs, acknowledge }
}

/** Sends one batch as a new idempotent producer, and retries until it is stored. */
export async function produceBatch(context: GroupContext, name: string, index: number, kinds: readonly JobKind[]): Promise<void> {
  const client = new KafkaClient(context, name)
  const body = { transactionalId: null, transactionTimeoutMs: 0 }
  const { producer } = await client.call({ api: INIT_PRODUCER_ID, version: 4, to: 'any', body, result: (all) => all })
  const { partition, records, acknowledge } = createBatch(context, name, index, kinds, 'in doubt')
  await client.call(produceCall(client, partition, records, { producer, sequence: 0 }, null))
  acknowledge()
  client.close()
}

/** Sends one batch in a transaction. `decide` resolves with whether to commit. A timeout may abort the transaction first. */
export async function produceTransaction(
  context: GroupContext,
  name: string,
  index: number,
  kinds: readonly JobKind[],
  decide: () => Promise<boolean>,
): Promise<void> {
  const client = new KafkaClient(context, name)
  const producer = new TransactionalProducer(client, name, true)
  const { partition, records, jobs, acknowledge } = createBatch(context, name, index, kinds, 'uncommitted')
  try {
    await producer.initialize()
    await producer.send(partition, records, false)
    const isCommit = await decide()
    if (isCommit) for (const job of jobs) job.status = 'in doubt'
    await producer.end(isCommit)
    if (isCommit) acknowledge()
  } catch (error) {
    if (!(error instanceof InstanceEnded)) throw error
  }
  client.close()
}

/** Sends the messages once, because a retry could duplicate them. */
export async function sendMessages(context: GroupContext, name: string, messageGroup: string, kinds: readonly JobKind[]): Promise<void> {
  const client = new RocketmqClient(context, name)
  const jobs = kinds.map((kind) => {
    const value = `${kind.isPoison ? 'poison' : 'order'} ${context.jobs.size}`
    return addJob(context, { ...kind, topic: ROCKETMQ_TOPIC, value, messageGroup: messageGroup || undefined, status: 'in doubt' })
  })
  await client.send(jobs)
  if (!client.isOpen) await pause(context, RETRY_MS)
  client.close()
}
