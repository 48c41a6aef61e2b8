// SPDX-License-Identifier: Apache-2.0
// The overload rows. A node with a heap of 512 MiB is offered 1, 3 and 10 times its measured capacity, in logins or in the publishes
// of one protocol. Publishes compete with slow consumers and with the replay of a backlog.
import { randomBytes } from 'node:crypto'
import { connect } from 'node:net'
import { generate } from 'mqtt-packet'
import { SendMessageRequest } from '#contract/proto/generated/rocketmq'
import { FRAME_BODY } from '../../../src/protocol/amqp/codec/frame.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { FrameClient, frame, headerFrame, methodFrame, publishFrame } from '../../cluster/amqp/frame-client.ts'
import { until } from '../../cluster/eventually.ts'
import { readResponse, requestFrame, WireClient } from '../../cluster/kafka/wire-client.ts'
import { processorUs, residentKiB } from '../../cluster/process-figures.ts'
import { subscribeAndLeave } from '../../cluster/publisher.ts'
import { RawClient } from '../../cluster/raw-client.ts'
import { messageOf, RocketmqWireClient } from '../../cluster/rocketmq/wire-client.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../../cluster/server-process.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { BulkClient } from '../kafka/bulk-client.ts'
import { LoadClient } from '../load-client.ts'
import { BUILDS, ONE_CORE } from './contenders.ts'
import { capacityOf, latencyOf, OfferedLoad, type Operation } from './offered-load.ts'
import { gather } from './peer.ts'
import type { Figures, Readings, Row } from './row.ts'
import { inScope } from './scope.ts'

type Ports = Readonly<Record<'mqtt' | 'kafka' | 'amqp' | 'rocketmq', number>>
/** Creates one of the clients among which a row's operations rotate. */
type Source = (scope: TestScope, ports: Ports, index: number) => Promise<Operation>

const FACTORS = [1, 3, 10] as const
const SOURCES = 16
const TOPIC = 'overload'
/** Large enough that a message costs the broker more than the generator. */
const PAYLOAD = randomBytes(16 * 1024)
const SLOW = { consumers: 8, readEveryMs: 200 } as const
const LOGIN_PATIENCE_MS = 5_000
const DEVICES_PER_SOURCE = 1024
const RECOVERY = { what: 'the latency is normal again', timeoutMs: 60_000 }

/** A device resumes its persistent session, and then loses its connection, which publishes its will message. */
const logins: Source = async (_scope, { mqtt }, index) => {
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

const mqttPublishes: Source = async (_scope, { mqtt }, index) => {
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

const kafkaPublishes: Source = async (scope, { kafka }, index) => {
  if (index === 0) await (await WireClient.connect(scope, kafka)).call(CREATE_TOPICS, { topics: [{ name: TOPIC, partitionCount: 1 }] })
  const client = await BulkClient.connect(scope, kafka)
  const version = 11
  const topics = [{ name: TOPIC, partitions: [{ index: 0, records: sentBatch([{ value: PAYLOAD }]) }] }]
  const request = requestFrame(PRODUCE, { acks: -1, timeoutMs: 30_000, topics }, { version, correlationId: 1 })
  return () => client.call(request, (response) => readResponse(PRODUCE, version, response).topics[0]?.partitions[0]?.error === 0)
}

/** The frames are encoded once. amqplib would copy each message, and send it in a later turn. */
const amqpPublishes: Source = async (scope, { amqp }) => {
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

const rocketmqPublishes: Source = async (scope, { rocketmq }) => {
  const client = new RocketmqWireClient(scope, `127.0.0.1:${rocketmq}`)
  const request = SendMessageRequest.encode({ messages: [messageOf(TOPIC, PAYLOAD)] })
  return async () => (await client.status('SendMessage', request)).message === 'OK'
}

async function addSlowConsumer(scope: TestScope, port: number, index: number): Promise<void> {
  const { client } = await RawClient.connect(port, `slow-${index}`, { keepalive: 0 })
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: TOPIC, qos: 1 }] })
  await client.next('suback')
  client.onPacket = (packet) => {
    client.stopReading()
    if (packet.cmd === 'publish') client.send({ cmd: 'puback', messageId: packet.messageId ?? 0 })
    return true
  }
  const timer = setInterval(() => client.startReading(), SLOW.readEveryMs)
  scope.after(() => {
    clearInterval(timer)
    client.destroy()
  })
}

async function overload(scope: TestScope, executable: string, source: Source, seconds: number): Promise<Figures> {
  const others = { kafka: await freePort(), amqp: await freePort(), rocketmq: await freePort() }
  const settings = ['mqtt.max_connect_rate=0', ...Object.entries(others).map(([protocol, port]) => `${protocol}.port=${port}`)]
  const environment = { NODE_OPTIONS: '--max-old-space-size=512' }
  const node = await ServerProcess.start({
    directory: temporaryDirectory(scope),
    executable,
    settings,
    environment,
    prefix: ONE_CORE,
    context: scope,
  })
  const sources = await gather(SOURCES, (index) => source(scope, { ...others, mqtt: node.port }, index))
  let count = 0
  const operation: Operation = () => (sources[count++ % SOURCES] as Operation)().catch(() => false)
  await gather(SLOW.consumers, (index) => addSlowConsumer(scope, node.port, index))
  for (const factor of FACTORS) await subscribeAndLeave(node.port, `replay-${factor}`, 1, TOPIC)

  const capacity = await capacityOf(operation, seconds)
  const normalMs = await latencyOf(operation)
  const figures: Record<string, number> = { 'capacity per second': capacity }
  let peak = 0
  for (const factor of FACTORS) {
    const replay = await LoadClient.connect(node.port, `replay-${factor}`, { clean: false })
    const load = new OfferedLoad(operation, factor * capacity)
    // While its buffers fill, the node works on thousands of messages that it acknowledges only later.
    await load.run(seconds / 2)
    const [startUs, replayedBefore] = [processorUs(node), replay.received]
    const { offered, sent, useful } = await load.run(seconds)
    const endMs = performance.now()
    const cpuUs = processorUs(node) - startUs
    replay.destroy()
    await until(async () => (await latencyOf(operation)) <= 2 * normalMs + 5, RECOVERY)
    peak = Math.max(peak, useful)
    figures[`useful per second at ${factor}×`] = useful
    figures[`useful per CPU second at ${factor}×`] = (useful * seconds * 1e6) / cpuUs
    figures[`multiple offered at ${factor}×`] = offered / capacity
    figures[`node's CPU % at ${factor}×`] = cpuUs / seconds / 1e4
    if (factor !== FACTORS.at(-1)) continue
    figures['multiple sent at 10×'] = sent / capacity
    figures['% of peak at 10×'] = (100 * useful) / peak
    figures['seconds until normal latency'] = (performance.now() - endMs) / 1000
    if (source !== logins) figures['replayed per second at 10×'] = (replay.received - replayedBefore) / seconds
  }
  return { ...figures, 'peak resident MiB': residentKiB(node).peak / 1024 }
}

const overloadRow = (name: string, source: Source): Row => ({
  name: `overload, ${name}`,
  seconds: 10,
  measure: async (contenders, seconds) => {
    const readings: Readings = new Map()
    for (const build of BUILDS) {
      const executable = contenders.executableOf(build)
      if (executable !== undefined) readings.set(build, await inScope((scope) => overload(scope, executable, source, seconds)))
    }
    return readings
  },
})

export const OVERLOAD_ROWS: readonly Row[] = [
  overloadRow('logins', logins),
  overloadRow('MQTT publishes', mqttPublishes),
  overloadRow('Kafka publishes', kafkaPublishes),
  overloadRow('AMQP publishes', amqpPublishes),
  overloadRow('RocketMQ publishes', rocketmqPublishes),
]
