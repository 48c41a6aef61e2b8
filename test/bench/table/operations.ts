// SPDX-License-Identifier: Apache-2.0
// Logins and each protocol's publishes, as operations that cost the load generator little.
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { generate } from 'mqtt-packet'
import { SendMessageRequest } from '#contract/proto/generated/rocketmq'
import { FRAME_BODY } from '../../../src/protocol/amqp/codec/frame.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { FrameClient, frame, headerFrame, methodFrame, publishFrame } from '../../cluster/amqp/frame-client.ts'
import { readResponse, requestFrame, WireClient } from '../../cluster/kafka/wire-client.ts'
import { messageOf, RocketmqWireClient } from '../../cluster/rocketmq/wire-client.ts'
import { freePort, type ServerOptions, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { BulkClient } from '../kafka/bulk-client.ts'
import { LoadClient } from '../load-client.ts'
import { ONE_CORE } from './contenders.ts'
import type { Operation } from './offered-load.ts'
import { gather } from './peer.ts'

type Ports = Readonly<Record<'mqtt' | 'kafka' | 'amqp' | 'rocketmq', number>>
/** Creates one of the clients among which the operations rotate. */
export type Source = (scope: TestScope, ports: Ports, index: number) => Promise<Operation>

export const TOPIC = 'overload'
const SOURCES = 16
/** Large enough that a message costs the broker more than the generator. */
const PAYLOAD = randomBytes(16 * 1024)
const LOGIN_PATIENCE_MS = 5_000
const DEVICES_PER_SOURCE = 1024

/** Starts a node that serves all protocols on one core, and connects the clients. */
export async function startOperations(
  scope: TestScope,
  source: Source,
  options: Pick<ServerOptions, 'executable' | 'environment'>,
): Promise<{ readonly node: ServerProcess; readonly operation: Operation }> {
  const others = { kafka: await freePort(), amqp: await freePort(), rocketmq: await freePort() }
  const settings = ['mqtt.max_connect_rate=0', ...Object.entries(others).map(([protocol, port]) => `${protocol}.port=${port}`)]
  const node = await ServerProcess.start({ ...options, directory: temporaryDirectory(scope), settings, prefix: ONE_CORE, context: scope })
  const sources = await gather(SOURCES, (index) => source(scope, { ...others, mqtt: node.port }, index))
  let count = 0
  return { node, operation: () => (sources[count++ % SOURCES] as Operation)().catch(() => false) }
}

/** A device resumes its persistent session, and then loses its connection, which publishes its will message. */
export const logins: Source = async (_scope, { mqtt }, index) => {
  let count = 0
  return () =>
    new Promise((resolve) => {
      const clientId = `device-${index}-${count++ % DEVICES_PER_SOURCE}`
      const socket = connect({ port: mqtt, host: '127.0.0.1', timeout: LOGIN_PATIENCE_MS })
      socket.write(generate({ cmd: 'connect', clientId, clean: false, will: { topic: clientId, payload: Buffer.from('off'), qos: 1 } }))
      socket.once('data', (connack: Buffer) => {
        resolve(connack[3] === 0)
        socket.resetAndDestroy()
      })
      socket.on('timeout', () => socket.destroy())
      for (const event of ['error', 'close']) socket.on(event, () => resolve(false))
    })
}

export const mqttPublishes: Source = async (_scope, { mqtt }, index) => {
  const client = await LoadClient.connect(mqtt, `publisher-${index}`, { clean: true })
  const packet = client.prepare({ topic: TOPIC, payload: PAYLOAD }, 1, 1)
  let sent = 0
  return async () => {
    const number = ++sent
    client.write(packet)
    await client.until(() => client.acknowledged >= number)
    return true
  }
}

export const kafkaPublishes: Source = async (scope, { kafka }, index) => {
  if (index === 0) await (await WireClient.connect(scope, kafka)).call(CREATE_TOPICS, { topics: [{ name: TOPIC, partitionCount: 1 }] })
  const client = await BulkClient.connect(scope, kafka)
  const version = 11
  const topics = [{ name: TOPIC, partitions: [{ index: 0, records: sentBatch([{ value: PAYLOAD }]) }] }]
  const request = requestFrame(PRODUCE, { acks: -1, timeoutMs: 30_000, topics }, { version, correlationId: 1 })
  return () => client.call(request, (response) => readResponse(PRODUCE, version, response).topics[0]?.partitions[0]?.error === 0)
}

/** The frames are encoded once. amqplib would copy each message, and send it in a later turn. */
export const amqpPublishes: Source = async (scope, { amqp }) => {
  const client = await FrameClient.open(scope, amqp)
  client.send(methodFrame(1, { name: 'confirm.select', nowait: false }))
  await client.expect('confirm.select-ok')
  const persistent = Buffer.from([0x10, 0, 2])
  const frames = Buffer.concat([publishFrame(TOPIC, 'amq.topic'), headerFrame(PAYLOAD.length, persistent), frame(FRAME_BODY, 1, PAYLOAD)])
  const unconfirmed = new Map<number, (isStored: boolean) => void>()
  const confirm = (first: number, last: number, isStored: boolean): void => {
    for (const [tag, resolve] of unconfirmed) {
      if (tag > last) return
      if (tag >= first && unconfirmed.delete(tag)) resolve(isStored)
    }
  }
  client.socket.on('data', () => {
    for (const method of client.methods.splice(0))
      if (method.name === 'basic.ack' || method.name === 'basic.nack')
        confirm(method.multiple ? 0 : method.deliveryTag, method.deliveryTag, method.name === 'basic.ack')
  })
  let sent = 0
  return () => {
    client.socket.write(frames)
    return new Promise((resolve) => unconfirmed.set(++sent, resolve))
  }
}

export const rocketmqPublishes: Source = async (scope, { rocketmq }) => {
  const client = new RocketmqWireClient(scope, `127.0.0.1:${rocketmq}`)
  const request = SendMessageRequest.encode({ messages: [messageOf(TOPIC, PAYLOAD)] })
  return async () => (await client.status('SendMessage', request)).message === 'OK'
}
