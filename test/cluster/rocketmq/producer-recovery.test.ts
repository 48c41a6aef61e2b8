// SPDX-License-Identifier: Apache-2.0
// The official client's delayed and half messages survive the loss of their nodes and of their producer.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { connect, connectAsync } from 'mqtt'
import { RESOLUTION } from '../../../src/protocol/rocketmq/wire.ts'
import { PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { untilMetric } from '../process-figures.ts'
import { freePort, freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { type MessageView, type RocketmqNode, startClient, startRocketmqNode, untilDisconnected, withoutClient } from './clients.ts'

type Broker = Pick<RocketmqNode, 'process' | 'endpoints'>

const OPTIONS = { skip: withoutClient }
const SETTINGS = ['rocketmq.transaction_check_interval=1s', `admin.password=${PASSWORD}`]
const OPEN = 'robustmq_rocketmq_transactions_open'
const BODY = Buffer.alloc(600_000, 'a body that spans chunks')
const UNDECIDED = 0
const SESSION = { clientId: 'observer', clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } } as const
const topic = 'orders'

/** `fail` resolves with the broker that serves afterwards. */
async function assertRecovery(context: TestContext, first: Broker, fail: () => Promise<Broker>): Promise<void> {
  await context.test('a producer leaves a delayed message and two open transactions', async (scope) => {
    const observer = await connectAsync(`mqtt://127.0.0.1:${first.process.port}`, SESSION)
    await observer.subscribeAsync(topic, { qos: 1 }).finally(() => observer.endAsync())
    const producer = await startClient(scope, 'Producer', { endpoints: first.endpoints, topic, checker: { check: async () => UNDECIDED } })
    for (const tag of ['commit', 'rollback']) await producer.send({ topic, tag, body: BODY }, producer.beginTransaction())
    await untilMetric(first.process, OPEN, (count) => count === 2)
    await producer.send({ topic, tag: 'delayed', body: BODY, delay: 5000 })
  })
  await untilDisconnected(first.process)
  const { process, endpoints } = await fail()
  await context.test('a new producer decides the transactions, and the messages arrive', async (scope) => {
    const [asked, received] = [new Set<unknown>(), new Set<unknown>()]
    const observer = connect(`mqtt://127.0.0.1:${process.port}`, { ...SESSION, reconnectOnConnackError: true }).on('error', () => {})
    scope.after(() => observer.endAsync(true))
    observer.on('message', (_topic, body, { properties }) =>
      received.add(BODY.equals(body) && properties?.userProperties?.['rocketmq.tag']),
    )
    const check = async ({ body, tag, corrupted }: MessageView): Promise<number> => {
      asked.add(BODY.equals(body) && corrupted !== true && tag)
      return tag === 'commit' ? RESOLUTION.commit : RESOLUTION.rollback
    }
    const producer = await startClient(scope, 'Producer', { endpoints, topic, checker: { check } })
    await eventually(() => assert.deepEqual(asked, new Set(['commit', 'rollback'])))
    await untilMetric(process, OPEN, (count) => count === 0)
    await producer.send({ topic, tag: 'last', body: BODY })
    await eventually(() => assert.deepEqual(received, new Set(['commit', 'delayed', 'last'])))
  })
  await untilDisconnected(process)
}

async function run(words: readonly string[], setting: string): Promise<void> {
  const command = await ServerProcess.run([...words, ...[setting, ...SETTINGS].flatMap((each) => ['--set', each])])
  assert.equal(await command.exited, 0, command.stderr)
}

test('a node with workers is killed', OPTIONS, async (context) => {
  const node = await startRocketmqNode(context, { settings: [...SETTINGS, 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`] })
  await assertRecovery(context, node, async () => {
    await node.process.kill()
    await node.restart()
    return node
  })
})

test('a node is restored from its backup', OPTIONS, async (context) => {
  const node = await startRocketmqNode(context, { settings: SETTINGS })
  await assertRecovery(context, node, async () => {
    const [file, directory] = [`${temporaryDirectory(context)}/node.backup`, temporaryDirectory(context)]
    await run(['ctl', 'backup', file], `http_port=${node.process.httpPort}`)
    await node.process.kill()
    await run(['restore', file], `data_path=${directory}`)
    return await startRocketmqNode(context, { directory, settings: SETTINGS })
  })
})

test('the leader of three nodes is killed', OPTIONS, async (context) => {
  const base = await freePortsFrom(4)
  const cluster = await MetaCluster.start(context, {
    settingsOf: (id) => [...SETTINGS, 'roles=meta,broker,engine', `rocketmq.port=${base + id}`],
  })
  const broker = (id: number): Broker => ({ process: cluster.process(id), endpoints: `127.0.0.1:${base + id}` })
  await context.test('the sender is asked repeatedly, although other brokers have producers without a checker', async (scope) => {
    for (const id of [2, 3]) await startClient(scope, 'Producer', { endpoints: broker(id).endpoints, topic })
    let checks = 0
    const check = async (): Promise<number> => (++checks < 3 ? UNDECIDED : RESOLUTION.rollback)
    const sender = await startClient(scope, 'Producer', { endpoints: broker(1).endpoints, topic, checker: { check } })
    await sender.send({ topic, body: BODY }, sender.beginTransaction())
    await until(() => checks >= 3)
    await untilMetric(cluster.process(1), OPEN, (count) => count === 0)
  })
  const leader = await cluster.leader()
  await assertRecovery(context, broker(leader), async () => {
    await cluster.process(leader).kill()
    return broker((leader % 3) + 1)
  })
})

test('with split roles, every node is killed', OPTIONS, async (context) => {
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine'] })
  const startBroker = async (name: string): Promise<Broker> => {
    const port = await freePort()
    const process = await cluster.spawnBroker(name, { settings: [...SETTINGS, `rocketmq.port=${port}`] })
    await process.untilReady()
    return { process, endpoints: `127.0.0.1:${port}` }
  }
  const first = await startBroker('first')
  await assertRecovery(context, first, async () => {
    await Promise.all([first.process, cluster.process(1), cluster.process(2)].map((process) => process.kill()))
    await Promise.all([cluster.spawn(1), cluster.spawnJoiner(2, 1)])
    return await startBroker('second')
  })
})
