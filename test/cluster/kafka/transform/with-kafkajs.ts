// SPDX-License-Identifier: Apache-2.0
// A consume-transform-produce loop. See exactly-once.test.ts for what it prints. Any error of the producer ends the program.
import { once } from 'node:events'
import kafkajs from 'kafkajs'

const { Kafka, logLevel, Partitioners } = kafkajs
const NAME = 'kafkajs'
const PARTITIONS = [0, 1, 2]

const kafka = new Kafka({
  brokers: String(process.argv[2]).split(','),
  logLevel: logLevel.NOTHING,
  retry: { retries: 10, maxRetryTime: 1000 },
})
const producer = kafka.producer({
  transactionalId: NAME,
  idempotent: true,
  maxInFlightRequests: 1,
  createPartitioner: Partitioners.DefaultPartitioner,
})
const consumer = kafka.consumer({
  groupId: NAME,
  sessionTimeout: 6000,
  rebalanceTimeout: 6000,
  heartbeatInterval: 1000,
  maxWaitTimeInMs: 500,
})
let rounds = 0

async function send(value: string): Promise<kafkajs.Transaction> {
  const transaction = await producer.transaction()
  const results = await transaction.send({ topic: 'output', messages: PARTITIONS.map((partition) => ({ partition, value })) })
  // A retry of kafkajs omits a partition that has moved to a broker that already answered, and still succeeds.
  const acknowledged = results.map(({ partition }) => partition).sort()
  if (acknowledged.join() !== PARTITIONS.join()) throw new Error(`"${value}" was acknowledged for partitions ${acknowledged}`)
  return transaction
}

async function transform({ topic, partition, message }: kafkajs.EachMessagePayload): Promise<void> {
  if (rounds++ % 5 === 0) await (await send(`aborted ${message.value}`)).abort()
  const transaction = await send(`${NAME} ${message.value}`)
  const partitions = [{ partition, offset: String(Number(message.offset) + 1) }]
  await transaction.sendOffsets({ consumerGroupId: NAME, topics: [{ topic, partitions }] })
  process.stdout.write('open\n')
  await once(process.stdin, 'data')
  await transaction.commit()
  process.stdout.write(`${message.value}\n`)
}

function fail(error: unknown): never {
  process.stderr.write(`${error}\n`)
  process.exit(1)
}

await producer.connect()
// kafkajs cannot ask for stable offsets, so the transaction of its predecessor must end before the consumer starts.
await (await producer.transaction()).abort()
consumer.on('consumer.crash', ({ payload }) => fail(payload.error))
await consumer.connect()
await consumer.subscribe({ topic: 'input', fromBeginning: true })
await consumer.run({ autoCommit: false, eachMessage: (payload) => transform(payload).catch(fail) })
