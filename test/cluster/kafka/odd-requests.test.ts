// SPDX-License-Identifier: Apache-2.0
// Fuzzes every supported API with unusual values and corrupt frames. The node must stay up, release all memory and keep serving another
// client. Set SEED and ROUNDS for other or longer runs.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import type { Api } from '../../../src/protocol/kafka/codec/api.ts'
import { API_VERSIONS } from '../../../src/protocol/kafka/connection/api-versions.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { Seeded } from '../../fuzz/seeded.ts'
import { metrics, residentKiB, untilMetric } from '../process-figures.ts'
import { startKafkaNode } from './kafka-nodes.ts'
import { damaged, describedApis, RandomRequests, USUAL_NAMES } from './random-requests.ts'
import { readResponse, WireClient } from './wire-client.ts'

const SEED = Number(process.env['SEED'] ?? 1)
const ROUNDS = Number(process.env['ROUNDS'] ?? 30)
const GROWTH_KIB_MAX = 200 * 1024

/** Sends the bytes, and disconnects when a response starts or on timeout. Resolves with the bytes received. */
async function exchange(port: number, bytes: Buffer, timeoutMs: number): Promise<Buffer> {
  const socket = connect({ port, host: '127.0.0.1' })
  const chunks: Buffer[] = []
  socket.on('data', (chunk: Buffer) => chunks.push(chunk))
  socket.once('data', () => socket.end())
  socket.write(bytes)
  const timer = setTimeout(() => socket.end(), timeoutMs)
  await once(socket, 'close').catch(() => {})
  clearTimeout(timer)
  return Buffer.concat(chunks)
}

test(`unusual and corrupt requests of every kind, seed ${SEED}`, async (context) => {
  const config =
    '[[kafka.topic]]\nname = "view"\nfilter = "sensors/#"\n[[security.acl]]\npermission = "deny"\naction = "publish"\ntopics = ["range"]'
  const { process: server, kafkaPort } = await startKafkaNode(context, {
    config,
    settings: ['mqtt.max_connect_rate=0', 'engine.independent_logs_max=32'],
  })
  const bystander = await WireClient.connect(context, kafkaPort)
  // This subscriber makes the node unpack every stored batch.
  const subscriber = await connectAsync({ port: server.port, host: '127.0.0.1', protocolVersion: 5, reconnectPeriod: 0 })
  context.after(() => void subscriber.end(true))
  await subscriber.subscribeAsync('#', { qos: 1 })
  const described = await describedApis()
  const served = (await bystander.call(API_VERSIONS, {})).apis.map(
    ({ key }) => described.get(key) ?? assert.fail(`request ${key} is described`),
  )
  const random = new Seeded(SEED)
  const requests = new RandomRequests(random)
  const answered = new Set<Api>()
  const before = residentKiB(server).now

  const tryOut = async (api: Api): Promise<void> => {
    const version = api.versions[0] + random.below(api.versions[1] - api.versions[0] + 1)
    const frame = requests.frameOf(api, version)
    const [response] = await Promise.all([
      exchange(kafkaPort, frame, random.pick([0, 100])),
      exchange(kafkaPort, damaged(frame, random), 0),
    ])
    if (response.length === 0) return
    assert.equal(response.readInt32BE(0), response.length - 4, `${api.name} ${version} has one whole response`)
    answered.add(api)
    // This client's decoder has the same element limit as requests.
    if (response.length < 100_000) requests.learn(readResponse(api, version, response.subarray(4)))
  }
  for (let round = 0; round < ROUNDS; round++) {
    await subscriber.publishAsync('sensors/1', 'reading', { qos: 1 })
    const topics = USUAL_NAMES.map((name) => ({ name }))
    requests.learn(await bystander.call(METADATA, { topics }))
    await Promise.all(served.map(tryOut))
    await bystander.call(API_VERSIONS, {}).catch(() => assert.fail(`round ${round} has ended the node:\n${server.stderr.slice(-3000)}`))
  }

  assert.deepEqual(
    served.filter((api) => !answered.has(api)).map(({ name }) => name),
    [],
    'every kind was answered at least once',
  )
  await untilMetric(server, 'robustmq_kafka_connections{listener="kafka"}', (count) => count === 1)
  await untilMetric(server, 'robustmq_kafka_request_memory_bytes', (bytes) => bytes === 0)
  assert.deepEqual(await metrics(server, 'robustmq_kafka_response_memory_bytes'), [0])
  const grownKiB = residentKiB(server).peak - before
  context.diagnostic(`${served.length} kinds of request; resident memory has grown by ${grownKiB} KiB`)
  assert.ok(grownKiB < GROWTH_KIB_MAX)
  assert.equal(await server.stop(), 0, server.stderr.slice(-3000))
})
