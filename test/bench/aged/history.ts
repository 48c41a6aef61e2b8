// SPDX-License-Identifier: Apache-2.0
// Writes the history of a standalone node in accelerated time. main.ts runs this file as a process.
//
//   node dist/test/bench/aged/history.js DIRECTORY messages|files COUNT
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { DELETE_GROUPS } from '../../../src/protocol/kafka/group/message/admin-messages.ts'
import { OFFSET_COMMIT } from '../../../src/protocol/kafka/group/message/offset-messages.ts'
import { PRODUCE } from '../../../src/protocol/kafka/produce/produce-api.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { connectAmqp, endpointAt, openChannel } from '../../cluster/amqp/amqp-nodes.ts'
import { eventually } from '../../cluster/eventually.ts'
import { freePort } from '../../cluster/free-ports.ts'
import { WireClient } from '../../cluster/kafka/wire-client.ts'
import { chooseListeners, listenerSettings } from '../../cluster/protocol-traffic.ts'
import { sentBatch } from '../../unit/protocol/kafka/record/sent-batch.ts'
import { LoadClient } from '../load-client.ts'
import { SkippingClock, startAccelerated } from './accelerated-node.ts'
import { COMMANDS, DEVICES, HISTORY_FILE, type History, KAFKA_TOPIC, PAYLOAD_BYTES, RESUMED } from './workload.ts'

/** The engine writes its index this often, so a longer step would make fewer rows than real time does. */
const STEP_MS = 100
const MESSAGES_PER_STEP = (DEVICES * STEP_MS) / 1000
/** Written beyond the count, so that retention deletes as many. */
const EXPIRED_SHARE = 0.25
/** `live` is the steady-state count of each object type. Every `steps` steps, one object is created and the oldest is deleted. */
const CHURN = {
  retained: { live: DEVICES, steps: 10 },
  sessions: { live: DEVICES, steps: 25 },
  queues: { live: 20, steps: 100 },
  groups: { live: 20, steps: 100 },
} as const
/** Every entry gets a file of its own. */
const TINY_SEGMENT_BYTES = 64
const NO_BYTES = Buffer.alloc(0)

const [directory = '', kind, count] = process.argv.slice(2)
const keptSteps = Math.ceil(Number(count) / (kind === 'files' ? 1 : MESSAGES_PER_STEP))
const expiredSteps = kind === 'files' ? 0 : Math.floor(keptSteps * EXPIRED_SHARE)
const steps = expiredSteps + keptSteps

const [port, listeners] = [await freePort(), await chooseListeners()]
const clock = new SkippingClock(Date.now() - steps * STEP_MS)
const settings = [
  ...[`data_path=${directory}`, `mqtt.tcp_port=${port}`, `http_port=${await freePort()}`, ...listenerSettings(listeners)],
  ...['mqtt.tls_port=0', 'mqtt.ws_port=0', 'mqtt.wss_port=0', 'log.level=warn', 'broker.coalesce=false', 'engine.scrub_rate=0'],
  `engine.retention.max_age=${Math.max(keptSteps * STEP_MS, 600_000)}ms`,
]
const { defaultTenant: engine } = await startAccelerated(clock, settings, kind === 'files' ? TINY_SEGMENT_BYTES : undefined)
const mqtt = await LoadClient.connect(port, 'publisher', { clean: true })
const kafka = await WireClient.connect({ after: () => {} }, listeners.kafka)
const amqp = await openChannel(await connectAmqp({ url: `${endpointAt(listeners.amqp).url}?heartbeat=0` }))

const noise = randomBytes(1 << 20)
let noiseAt = 0
function payload(): Buffer {
  noiseAt = (noiseAt + PAYLOAD_BYTES + 1) % (noise.length - PAYLOAD_BYTES)
  return noise.subarray(noiseAt, noiseAt + PAYLOAD_BYTES)
}

const builder = new RecordBatchBuilder()
const TOPICS = Array.from({ length: DEVICES }, (_, device) => `fleet/${device}/state`)

/** Appends each message as a Raft entry of its own, as the broker does for devices that send one at a time. */
function sendTelemetry(step: number): Promise<void> {
  return new Promise((resolve) => {
    let pending = MESSAGES_PER_STEP
    for (let at = 0; at < MESSAGES_PER_STEP; at++) {
      const device = (step * MESSAGES_PER_STEP + at) % DEVICES
      const topic = TOPICS[device] as string
      builder.append(builder.topic(topic), 1, device + 1, 0, -1, NO_BYTES, payload(), 0, PAYLOAD_BYTES)
      engine.append(engine.logOf('segment', topic), builder.build(), (outcome) => {
        assert.equal(outcome.kind, 'appended')
        if (--pending === 0) resolve()
      })
    }
  })
}

const ofPartition = <Partition>(partition: Partition) => [{ name: KAFKA_TOPIC, partitions: [{ index: 0, ...partition }] }]

async function produce(): Promise<void> {
  const records = sentBatch([{ value: payload(), timeMs: clock.realtime() }])
  const { topics } = await kafka.call(PRODUCE, { acks: -1, timeoutMs: 60_000, topics: ofPartition({ records }) }, 9)
  assert.equal(topics[0]?.partitions[0]?.error, 0)
}

async function visit(clientId: string, filter?: string): Promise<void> {
  const client = await LoadClient.connect(port, clientId, { clean: filter === undefined })
  if (filter !== undefined) await client.subscribe(filter, 1)
  await client.disconnect()
}

const LIFECYCLES: Record<keyof typeof CHURN, { create(id: number): Promise<unknown>; delete(id: number): Promise<unknown> }> = {
  retained: {
    create: (id) => mqtt.publish([{ topic: `status/${id}`, payload: payload() }], { retain: true }),
    delete: (id) => mqtt.publish([{ topic: `status/${id}`, payload: NO_BYTES }], { retain: true }),
  },
  sessions: { create: (id) => visit(`visitor-${id}`, `visitors/${id}/#`), delete: (id) => visit(`visitor-${id}`) },
  queues: {
    async create(id) {
      await amqp.assertQueue(`jobs-${id}`)
      amqp.sendToQueue(`jobs-${id}`, payload(), { persistent: true })
      await amqp.waitForConfirms()
    },
    delete: (id) => amqp.deleteQueue(`jobs-${id}`),
  },
  groups: {
    create: (id) =>
      eventually(async () => {
        const commit = { groupId: `group-${id}`, generation: -1, memberId: '', topics: ofPartition({ offset: 0, metadata: null }) }
        assert.equal((await kafka.call(OFFSET_COMMIT, commit, 8)).topics[0]?.partitions[0]?.error, 0)
      }),
    delete: async (id) => assert.equal((await kafka.call(DELETE_GROUPS, { groupIds: [`group-${id}`] })).results[0]?.error, 0),
  },
}

async function churn(step: number): Promise<void> {
  for (const [name, { live, steps: period }] of Object.entries(CHURN)) {
    if (step % period !== 0) continue
    await LIFECYCLES[name as keyof typeof CHURN].create(live + step / period)
    await LIFECYCLES[name as keyof typeof CHURN].delete(step / period)
  }
}

/** Devices go offline when the kept history begins, and miss commands that are spread over it. */
async function commandOfflineDevices(keptStep: number): Promise<void> {
  const devices = Array.from({ length: RESUMED }, (_, device) => device)
  const interval = Math.floor(keptSteps / (COMMANDS + 2))
  const round = keptStep / interval
  if (round === 1) for (const device of devices) await visit(`device-${device}`, `fleet/${device}/command/#`)
  else if (Number.isInteger(round) && round > 1 && round <= COMMANDS + 1)
    await mqtt.publish(devices.map((device) => ({ topic: `fleet/${device}/command/run`, payload: payload() })))
}

const topic = { name: KAFKA_TOPIC, partitionCount: 1 }
assert.equal((await kafka.call(CREATE_TOPICS, { topics: [topic] })).topics[0]?.error, 0)
await eventually(produce)
if (kind === 'messages')
  for (const [name, { live }] of Object.entries(CHURN))
    for (let id = 0; id < live; id++) await LIFECYCLES[name as keyof typeof CHURN].create(id)

const startMs = clock.monotonic()
for (let step = 0; step < steps; step++) {
  if (kind === 'files') await produce()
  else await Promise.all([sendTelemetry(step), produce(), churn(step).then(() => commandOfflineDevices(step - expiredSteps))])
  clock.skipTo(startMs + (step + 1) * STEP_MS)
  await nextTurn()
  if (step % 10_000 === 9_999) console.log(`${directory}: ${Math.round((100 * step) / steps)} %`)
}
const history: History = { middleMs: clock.realtime() - (keptSteps * STEP_MS) / 2 }
writeFileSync(`${directory}/${HISTORY_FILE}`, JSON.stringify(history))
process.kill(process.pid, 'SIGTERM')
