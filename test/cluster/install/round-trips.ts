// SPDX-License-Identifier: Apache-2.0
// Sends 'hello' through a topic or queue with a real client of each protocol, and returns what arrives.
import amqp from 'amqplib'
import kafkajs from 'kafkajs'
import mqtt from 'mqtt'
import type { NodePorts } from '../../../roles/embed/api.d.cts'
import { until } from '../eventually.ts'

type RoundTrip = (ports: NodePorts, name: string, login?: { readonly username: string; readonly password: string }) => Promise<string>

export const ROUND_TRIPS: Readonly<Record<'kafka' | 'mqtt' | 'amqp', RoundTrip>> = {
  async kafka(ports, topic, login) {
    const sasl = login && { sasl: { mechanism: 'plain' as const, ...login } }
    const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${ports.kafka}`], logLevel: 0, retry: { retries: 1 }, ...sasl })
    const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: `${topic}-readers`, maxWaitTimeInMs: 50 })]
    try {
      await producer.connect()
      await producer.send({ topic, messages: [{ value: 'hello' }] })
      await consumer.subscribe({ topic, fromBeginning: true })
      return await new Promise((resolve, reject) => {
        consumer.on('consumer.crash', ({ payload }) => reject(payload.error))
        consumer.run({ eachMessage: async ({ message }) => resolve(String(message.value)) }).catch(reject)
      })
    } finally {
      await Promise.all([producer.disconnect(), consumer.disconnect()])
    }
  },

  async mqtt(ports, topic, login) {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, { protocolVersion: 5, reconnectPeriod: 0, ...login })
    try {
      const received = new Promise<string>((resolve) => client.once('message', (_topic, payload) => resolve(String(payload))))
      await client.subscribeAsync(topic)
      await client.publishAsync(topic, 'hello', { qos: 1 })
      return await received
    } finally {
      await client.endAsync(true)
    }
  },

  async amqp(ports, queue, login) {
    const connection = await amqp.connect({ hostname: '127.0.0.1', port: ports.amqp, ...login })
    try {
      const channel = (await connection.createChannel()).on('error', () => {})
      await channel.assertQueue(queue)
      channel.sendToQueue(queue, Buffer.from('hello'))
      return String((await until(() => channel.get(queue, { noAck: true }))).content)
    } finally {
      await connection.close()
    }
  },
}
