// SPDX-License-Identifier: Apache-2.0
// Consumers notice the offsets that a restore reuses, and nothing else disturbs them. librdkafka checks epochs from version 2.1 on.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { KAFKA_ERROR } from '../../../../src/protocol/kafka/codec/kafka-error.ts'
import { FETCH, LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH } from '../../../../src/protocol/kafka/fetch/fetch-api.ts'
import { OFFSET_COMMIT } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { BATCH_AT } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { eventually, until } from '../../eventually.ts'
import { MetaCluster } from '../../meta-cluster.ts'
import { PREVIOUS_RELEASE } from '../../released/commits.ts'
import { buildReleased } from '../../released/program.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../../server-process.ts'
import { startKafkaCluster, startKafkaNode } from '../kafka-nodes.ts'
import { runKcat } from '../kcat.ts'
import { RECENT_PYTHON, WITHOUT_RECENT_PYTHON } from '../recent-librdkafka.ts'
import { WireClient } from '../wire-client.ts'

const name = 'orders'
const PROGRAM = fileURLToPath(new URL('../../../../../test/cluster/kafka/epochs/consumer.py', import.meta.url))
const WITH_CLIENT = { timeout: 900_000, skip: WITHOUT_RECENT_PYTHON }

/** librdkafka on partition 0. With `reset` set to 'error' it reports a truncation; otherwise it seeks to where the logs diverge. */
class Consumer {
  readonly #child
  #lines: string[] = []

  constructor(context: TestScope, bootstrap: string, reset: 'latest' | 'error', group = 'none', topic = name) {
    this.#child = spawn(RECENT_PYTHON as string, ['-B', PROGRAM, bootstrap, topic, group, reset], { stdio: ['ignore', 'pipe', 'inherit'] })
    context.after(() => void this.#child.kill('SIGKILL'))
    createInterface(this.#child.stdout).on('line', (line) => this.#lines.push(line))
  }

  /** Waits for the next lines. */
  async gets(...expected: readonly string[]): Promise<void> {
    await until(() => this.#lines.length >= expected.length, { timeoutMs: 120_000 }).catch(() => {})
    assert.deepEqual(this.#lines.splice(0), expected)
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal)
  }
}

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

const ctl = (directory: string, { httpPort }: ServerProcess, ...words: readonly string[]): Promise<void> =>
  run('ctl', ...words, '--set', `data_path=${directory}`, '--set', `http_port=${httpPort}`)

const produce = (bootstrap: string, ...values: readonly string[]): Promise<unknown> =>
  runKcat(bootstrap, `-P -t ${name} -p 0 -X enable.idempotence=true`, `${values.join('\n')}\n`)

const epochOf = async (wire: WireClient): Promise<number | undefined> =>
  (await wire.call(METADATA, { topics: [{ name }] })).topics[0]?.partitions[0]?.leaderEpoch

async function endOf(wire: WireClient, leaderEpoch: number, currentEpoch = -1): Promise<readonly unknown[]> {
  const { topics } = await wire.call(OFFSET_FOR_LEADER_EPOCH, { topics: [{ name, partitions: [{ index: 0, currentEpoch, leaderEpoch }] }] })
  const found = topics[0]?.partitions[0]
  return [found?.error, found?.leaderEpoch, found?.endOffset]
}

test('running consumers notice each restore of a backup or an archive', WITH_CLIENT, async (context) => {
  const [port, files] = [await freePort(), temporaryDirectory(context)]
  const bootstrap = `127.0.0.1:${port}`
  const config = `
[[archive]]
name = "cold"
type = "directory"
path = "${temporaryDirectory(context)}"

[[topic]]
filter = "${name}"
archive = "cold"

[[kafka.topic]]
name = "view"
filter = "sensors/+"
`
  writeFileSync(`${files}/node.toml`, config)
  const settings = [`kafka.port=${port}`, 'engine.stripes=1']
  let directory = temporaryDirectory(context)
  let node = await ServerProcess.start({ directory, config, settings, context })
  const publish = (payload: string) => run('pub', '-p', String(node.port), '-q', '1', '-t', 'sensors/1', '-m', payload)
  await produce(bootstrap, 'a', 'b')
  await publish('a')
  await ctl(directory, node, 'backup', `${files}/backup`)
  await produce(bootstrap, 'c')
  await ctl(directory, node, 'archive', 'snapshot')
  await produce(bootstrap, 'lost')
  await publish('lost')
  const seeking = new Consumer(context, bootstrap, 'latest')
  const failing = new Consumer(context, bootstrap, 'error')
  const ofView = new Consumer(context, bootstrap, 'latest', 'none', 'view')
  for (const consumer of [seeking, failing]) await consumer.gets('0 a', '1 b', '2 c', '3 lost')
  await ofView.gets('0 a', '1 lost')

  /** The consumers sleep until the new log is longer than the old one, so only the epoch can tell them. */
  const restore = async (words: readonly string[], write: () => Promise<unknown>): Promise<void> => {
    for (const consumer of [seeking, failing, ofView]) consumer.signal('SIGSTOP')
    await node.kill()
    directory = temporaryDirectory(context)
    await run(...words, `${files}/node.toml`, '--set', `data_path=${directory}`)
    node = await ServerProcess.start({ directory, config, settings, context })
    await write()
    for (const consumer of [seeking, failing, ofView]) consumer.signal('SIGCONT')
  }
  await restore(['ctl', 'archive', 'restore'], () => produce(bootstrap, 'd', 'e'))
  await seeking.gets('3 d', '4 e')
  await failing.gets('truncated')

  await restore(['restore', `${files}/backup`], async () => {
    await produce(bootstrap, 'f', 'g', 'h', 'i')
    for (const payload of ['b', 'c']) await publish(payload)
  })
  await seeking.gets('2 f', '3 g', '4 h', '5 i')
  await ofView.gets('1 b', '2 c')

  await restore(['restore', `${files}/backup`], () => produce(bootstrap, 'j', 'k', 'l', 'm', 'n'))
  await seeking.gets('2 j', '3 k', '4 l', '5 m', '6 n')
})

test('a rolling upgrade and failovers truncate nothing, and a recovery does', WITH_CLIENT, async (context) => {
  const { executable } = buildReleased(PREVIOUS_RELEASE)
  const { cluster, bootstrap, kafkaPortOf } = await startKafkaCluster(context, { executable, settings: ['engine.stripes=1'] })
  const epochAt = async (node: number) => await epochOf(await WireClient.connect(context, kafkaPortOf(node)))
  await produce(bootstrap, 'v0')
  const [seeking, failing] = [new Consumer(context, bootstrap, 'latest'), new Consumer(context, bootstrap, 'error')]
  for (const consumer of [seeking, failing]) await consumer.gets('0 v0')
  let end = 1
  const passOne = async (): Promise<void> => {
    await produce(bootstrap, `v${end}`)
    for (const consumer of [seeking, failing]) await consumer.gets(`${end} v${end}`)
    end++
  }
  for (const node of cluster.nodes) {
    assert.equal(await epochAt(1), 0, 'while a node runs the release')
    await cluster.process(node).stop()
    await (await cluster.spawn(node)).untilReady()
    await passOne()
  }
  for (const node of cluster.nodes) await eventually(async () => assert.equal(await epochAt(node), 0))
  await passOne()
  for (const node of cluster.nodes) {
    await cluster.process(node).kill()
    await passOne()
    await (await cluster.spawn(node)).untilReady()
  }

  // Node 1 has everything up to here, and a group has committed a later offset, as if its metadata were ahead of its log.
  const kept = end
  const commit = { groupId: 'ahead', memberId: '', generation: -1 }
  const topics = [{ name, partitions: [{ index: 0, offset: kept + 1, leaderEpoch: 0, metadata: '' }] }]
  await until(async () => {
    for (const node of cluster.nodes) {
      const wire = await WireClient.connect(context, kafkaPortOf(node))
      if ((await wire.call(OFFSET_COMMIT, { ...commit, topics }, 8)).topics[0]?.partitions[0]?.error === 0) return true
    }
    return false
  })
  await eventually(async () => assert.deepEqual(await endOf(await WireClient.connect(context, kafkaPortOf(1)), 0), [0, 0, kept]))
  await cluster.process(1).stop()
  await passOne()
  for (const consumer of [seeking, failing]) consumer.signal('SIGSTOP')
  for (const node of [2, 3]) await cluster.process(node).kill()
  const own = [
    'roles=meta,broker,engine',
    'node_id=1',
    `data_path=${cluster.directoryOf(1)}`,
    `meta_addrs=${cluster.nodes.map((id) => `${id}=${cluster.addressOf(id)}`).join(',')}`,
    `grpc_port=${cluster.addressOf(1).split(':')[1]}`,
    'cluster.secret=a_secret_of_this_test',
  ]
  await run('recover', ...own.flatMap((setting) => ['--set', setting]))
  await (await cluster.spawn(1)).untilReady()
  await produce(bootstrap, 'x', 'y')
  for (const consumer of [seeking, failing]) consumer.signal('SIGCONT')
  await seeking.gets(`${kept} x`, `${kept + 1} y`)
  await failing.gets('truncated')
  await new Consumer(context, bootstrap, 'latest', 'ahead').gets(`${kept} x`, `${kept + 1} y`)
})

test('all requests agree on the epochs after a collected backup is restored', async (context) => {
  const [port, file, directory] = [await freePort(), `${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
  const settingsOf = (node: number): string[] => (node === 1 ? [`kafka.port=${port}`] : [])
  const layout = { founders: ['meta,broker'], joiners: ['engine'] }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: ['engine.stripes=1'], settingsOf })
  const large = 'b'.repeat(20_000)
  for (const value of ['a', large]) await produce(`127.0.0.1:${port}`, value)
  await ctl(cluster.directoryOf(1), cluster.process(1), 'backup', file)
  await run('restore', file, '--set', `data_path=${directory}`)
  const node = await startKafkaNode(context, { directory })
  for (const value of [large, 'd']) await produce(node.bootstrap, value)
  const wire = await WireClient.connect(context, node.kafkaPort)
  const epoch = (await epochOf(wire)) as number
  assert.ok(epoch > 1)

  const fetch = async (leaderEpoch: number) => {
    const partitions = [{ index: 0, leaderEpoch, offset: 0, bytesMax: 1 << 20 }]
    const request = { waitMsMax: 0, bytesMin: 0, bytesMax: 1 << 20, topics: [{ name, partitions }] }
    return (await wire.call(FETCH, request, 12)).topics[0]?.partitions[0] ?? assert.fail('no partition')
  }
  const list = async (timeMs: number, leaderEpoch = epoch) => {
    const { topics } = await wire.call(LIST_OFFSETS, { topics: [{ name, partitions: [{ index: 0, leaderEpoch, timeMs }] }] })
    const found = topics[0]?.partitions[0]
    return [found?.error, found?.leaderEpoch, found?.offset]
  }
  const ofBatches: number[] = []
  const records = (await fetch(epoch)).records as Buffer
  for (let at = 0; at < records.length; at += BATCH_AT.leaderEpoch + records.readInt32BE(at + BATCH_AT.length))
    ofBatches.push(records.readInt32BE(at + BATCH_AT.leaderEpoch))
  assert.deepEqual(ofBatches, [0, 0, epoch, epoch])
  assert.deepEqual(await runKcat(node.bootstrap, `-C -e -q -t ${name}`), ['a', large, large, 'd'])
  assert.deepEqual(await list(-2), [0, 0, 0])
  assert.deepEqual(await list(-1), [0, epoch, 4])
  assert.deepEqual(await list(-3), [0, epoch, 3])
  assert.deepEqual(await list(-6), [0, -1, -1])
  assert.deepEqual(await endOf(wire, 0, epoch), [0, 0, 2])
  assert.deepEqual(await endOf(wire, epoch, epoch), [0, epoch, 4])
  for (const [known, error] of [
    [0, KAFKA_ERROR.fencedLeaderEpoch],
    [epoch + 1, KAFKA_ERROR.unknownLeaderEpoch],
    [-1, KAFKA_ERROR.none],
  ] as const)
    assert.deepEqual([(await fetch(known)).error, (await list(-1, known))[0], (await endOf(wire, 0, known))[0]], [error, error, error])
})
