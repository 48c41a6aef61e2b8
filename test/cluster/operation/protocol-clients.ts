// SPDX-License-Identifier: Apache-2.0
// Real Kafka and AMQP clients with names, for the tests of what operators see of each protocol.
import { connect } from 'amqplib'
import kafkajs from 'kafkajs'
import { openChannel } from '../amqp/amqp-nodes.ts'
import { freePort, type TestScope } from '../server-process.ts'

export type ProtocolPorts = Readonly<Record<'kafka' | 'amqp' | 'rocketmq', number>>
export type Credentials = Readonly<Record<'username' | 'password', string>>

export const protocolPorts = async (): Promise<ProtocolPorts> => ({
  kafka: await freePort(),
  amqp: await freePort(),
  rocketmq: await freePort(),
})

export const portSettings = (ports: ProtocolPorts): readonly string[] => [
  ...Object.entries(ports).map(([protocol, port]) => `${protocol}.port=${port}`),
  'kafka.initial_rebalance_delay=0s',
]

const kafkaClient = ({ kafka }: ProtocolPorts, clientId: string, user?: Credentials) =>
  new kafkajs.Kafka({
    clientId,
    brokers: [`127.0.0.1:${kafka}`],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 30_000,
    ...(user && { sasl: { mechanism: 'plain', ...user } }),
  })

export async function kafkaProducer(scope: TestScope, ports: ProtocolPorts, clientId: string, user?: Credentials) {
  const producer = kafkaClient(ports, clientId, user).producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  scope.after(() => producer.disconnect())
  await producer.connect()
  return producer
}

/** Starts at the latest offset. `received` grows by 'PARTITION KEY VALUE' for each record. */
export async function kafkaConsumer(scope: TestScope, ports: ProtocolPorts, clientId: string, groupId: string, topic: string) {
  const consumer = kafkaClient(ports, clientId).consumer({ groupId, maxWaitTimeInMs: 500, heartbeatInterval: 500 })
  const received: string[] = []
  scope.after(() => consumer.disconnect())
  await consumer.subscribe({ topic })
  const fetched = new Promise((resolve) => consumer.on(consumer.events.FETCH, resolve))
  await consumer.run({ eachMessage: async ({ partition, message: { key, value } }) => void received.push(`${partition} ${key} ${value}`) })
  return { consumer, received, fetched }
}

export async function amqpChannel(scope: TestScope, { amqp: port }: ProtocolPorts, name: string | undefined, user?: Credentials) {
  const connection = await connect({ hostname: '127.0.0.1', port, ...user }, { noDelay: true, clientProperties: { connection_name: name } })
  connection.on('error', () => {})
  scope.after(() => connection.close().catch(() => {}))
  return await openChannel(connection)
}
