// SPDX-License-Identifier: Apache-2.0
// Compares one node's RocketMQ messages per CPU second with the calls of a bare grpc-js echo server, which decodes and stores nothing.
// Both get the same signed requests, with one message each. They take turns, and the medians are printed. A first round warms them up.
//
//   node dist/test/bench/rocketmq-rate.js [--in-flight 64] [--bytes 1024] [--messages 10000] [--rounds 3]
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type handleUnaryCall, Server, ServerCredentials } from '@grpc/grpc-js'
import { SendMessageRequest } from '#contract/proto/generated/rocketmq'
import { timeOf } from '../../src/protocol/rocketmq/wire.ts'
import { until } from '../cluster/eventually.ts'
import { processorUs } from '../cluster/process-figures.ts'
import { startRocketmqNode } from '../cluster/rocketmq/clients.ts'
import { messageOf, RocketmqWireClient, signed } from '../cluster/rocketmq/wire-client.ts'
import { ServerProcess, type TestScope } from '../cluster/server-process.ts'

interface Workload {
  readonly name: string
  readonly server: ServerProcess
  /** Handles `messages` messages. */
  run(): Promise<unknown>
}

const { values } = parseArgs({
  options: {
    'in-flight': { type: 'string', default: '64' },
    bytes: { type: 'string', default: '1024' },
    messages: { type: 'string', default: '10000' },
    rounds: { type: 'string', default: '3' },
    'serve-echo': { type: 'boolean' },
  },
})
const messages = Number(values.messages)
const inFlight = Number(values['in-flight'])
/** Messages per poll. As in the official clients, each is acknowledged by a call of its own. */
const BATCH_SIZE = 32
const TOPIC = 'rate'
const LOGIN = signed('bench', 'secret')

function serveEcho(): void {
  const server = new Server({ 'grpc.enable_channelz': 0 })
  const unchanged = (bytes: Buffer): Buffer => bytes
  const echo: handleUnaryCall<Buffer, Buffer> = ({ request }, respond) => respond(null, request)
  server.register('/apache.rocketmq.v2.MessagingService/SendMessage', echo, unchanged, unchanged, 'unary')
  server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, port) => process.stdout.write(`127.0.0.1:${port}`))
}

async function repeat(call: () => Promise<unknown>): Promise<void> {
  let left = messages
  const work = async (): Promise<void> => {
    while (left-- > 0) await call()
  }
  await Promise.all(Array.from({ length: inFlight }, work))
}

async function workloadsOf(scope: TestScope): Promise<readonly Workload[]> {
  const echo = await ServerProcess.run(['--serve-echo'], fileURLToPath(import.meta.url))
  scope.after(() => echo.kill())
  const node = await startRocketmqNode(scope, { config: 'security.users = [{ user_name = "bench", password = "secret" }]' })
  const toEcho = new RocketmqWireClient(scope, await until(() => echo.stdout || undefined))
  const toNode = new RocketmqWireClient(scope, node.endpoints)
  const system = { messageId: randomBytes(17).toString('hex'), tag: 'tag', bornHost: 'bench', bornTimestamp: timeOf(Date.now()) }
  const request = SendMessageRequest.encode({ messages: [messageOf(TOPIC, randomBytes(Number(values.bytes)), system)] })
  const send = async (): Promise<void> => assert.equal((await toNode.status('SendMessage', request, LOGIN)).message, 'OK')
  const subscription = { group: 'bench', topic: TOPIC }
  const consume = async (): Promise<void> => {
    let left = messages
    const work = async (): Promise<void> => {
      while (left > 0) {
        const batch = await toNode.receive(subscription, Math.min(inFlight, BATCH_SIZE), 60_000, LOGIN)
        left -= batch.length
        for (const status of await Promise.all(batch.map((message) => toNode.ack(subscription, message.systemProperties, LOGIN))))
          assert.equal(status.message, 'OK')
      }
    }
    await Promise.all(Array.from({ length: Math.ceil(inFlight / BATCH_SIZE) }, work))
  }
  return [
    { name: 'echo', server: echo, run: () => repeat(() => toEcho.call('SendMessage', request, LOGIN)) },
    { name: 'send', server: node.process, run: () => repeat(send) },
    { name: 'receive and ack', server: node.process, run: consume },
  ]
}

async function compare(scope: TestScope): Promise<void> {
  const results = (await workloadsOf(scope)).map((workload) => ({ ...workload, rates: [] as number[] }))
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const { server, run, rates } of results) {
      const startUs = processorUs(server)
      await run()
      if (round > 0) rates.push(Math.round((messages * 1e6) / (processorUs(server) - startUs)))
    }
  }
  let baseline: number | undefined
  for (const { name, rates } of results) {
    const median = rates.toSorted((a, b) => a - b)[rates.length >> 1] ?? 0
    baseline ??= median
    console.log(`${name}: ${median} per CPU second, ${(median / baseline).toFixed(2)} of echo (${rates.join(', ')})`)
  }
}

if (values['serve-echo'] === true) serveEcho()
else {
  const cleanUps: (() => Promise<void> | void)[] = []
  try {
    await compare({ after: (cleanUp) => void cleanUps.unshift(cleanUp) })
  } finally {
    for (const cleanUp of cleanUps) await cleanUp()
  }
}
