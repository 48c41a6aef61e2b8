// SPDX-License-Identifier: Apache-2.0
// Every kind of restore brings back external topics, also after the old cluster has deleted the intake objects that a backup refers to.
import assert from 'node:assert/strict'
import { existsSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { type KafkaNode, startKafkaNode } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { type CommandOutcome, MetaCluster } from '../meta-cluster.ts'
import { done } from '../operator-command.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const SETTINGS = ['engine.stripes=1', 'engine.intake_epoch=2s', `admin.password=${PASSWORD}`]
const OPTIONS = { timeout: 600_000 }
const BEFORE = Array.from({ length: 10 }, (_, at) => `before ${at}`)

/** Nothing is packed until a test asks for it. */
const configOf = (bucket: string): string => `
[[archive]]
name = "lake"
type = "directory"
path = "${bucket}"
delete_after = "1s"

[[topic]]
filter = "load/#"
storage = "external"
archive = "lake"

[[topic]]
filter = "orders"
storage = "external"
archive = "lake"
`

interface Endpoint {
  readonly process: ServerProcess
  readonly bootstrap: string
}

async function run(words: readonly string[], settings: readonly string[]): Promise<CommandOutcome> {
  const command = await ServerProcess.run([...words, ...settings.flatMap((setting) => ['--set', setting])])
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

const ctl = ({ httpPort }: ServerProcess, ...words: readonly string[]): Promise<string> =>
  done(run(['ctl', ...words], [`http_port=${httpPort}`, ...SETTINGS]))

const packNow = (node: ServerProcess): Promise<void> => eventually(async () => void (await ctl(node, 'archive', 'snapshot')))

function intakeObjectsIn(bucket: string): readonly string[] {
  const names = existsSync(`${bucket}/intake`) ? readdirSync(`${bucket}/intake`, { recursive: true, encoding: 'utf8' }) : []
  return names.filter((name) => statSync(`${bucket}/intake/${name}`, { throwIfNoEntry: false })?.isFile()).sort()
}

async function write({ process, bootstrap }: Endpoint, texts: readonly string[]): Promise<void> {
  const { client } = await RawClient.connectPatiently(process.port, 'writer')
  for (const payload of texts) {
    client.send({ cmd: 'publish', topic: 'load/a', payload, qos: 1, dup: false, retain: false, messageId: 1 })
    await client.next('puback')
  }
  await client.disconnect()
  await runKcat(bootstrap, '-P -t orders -X enable.idempotence=true', `${texts.join('\n')}\n`)
}

async function fill(endpoint: Endpoint): Promise<void> {
  await (await ConnectorApi.login(endpoint.process.httpPort)).ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
  await subscribeAndLeave(endpoint.process.port, 'away', 1)
  await write(endpoint, BEFORE)
}

/** Both topics have `texts` and accept more. Afterwards the node deletes its own intake objects, and no others. */
async function assertRestored(node: Endpoint, bucket: string, texts: readonly string[]): Promise<void> {
  const foreign = intakeObjectsIn(bucket)
  const expected = [...texts, 'new']
  await write(node, ['new'])
  const received = await readAll(node.process.port, 'away', (all) => String(all.at(-1)?.payload) === 'new')
  assert.deepEqual(
    received.map(({ payload }) => String(payload)),
    expected,
  )
  assert.deepEqual(await runKcat(node.bootstrap, '-C -q -e -t orders'), expected)
  await packNow(node.process)
  await eventually(() => assert.deepEqual(intakeObjectsIn(bucket), foreign))
  await node.process.stop()
}

async function restore(context: TestContext, file: string, bucket: string): Promise<KafkaNode> {
  const directory = temporaryDirectory(context)
  await done(run(['restore', file, '--take-over'], [`data_path=${directory}`]))
  return await startKafkaNode(context, { directory, settings: SETTINGS, config: configOf(bucket) })
}

test('a standalone node', OPTIONS, async (context) => {
  const bucket = temporaryDirectory(context)
  const file = `${temporaryDirectory(context)}/node.backup`
  const old = await startKafkaNode(context, { settings: SETTINGS, config: configOf(bucket) })
  await fill(old)
  await ctl(old.process, 'backup', file)
  const [archive] = JSON.parse(await ctl(old.process, 'archive', 'list', '--output', 'json'))
  assert.ok(archive.packs === 0 && archive.unpackedBytes > 2 * BEFORE.join('').length, JSON.stringify(archive))

  await context.test('is restored from a backup beside the running original', async (step) => {
    await assertRestored(await restore(step, file, bucket), bucket, BEFORE)
  })

  await write(old, ['after'])
  await packNow(old.process)
  await eventually(() => assert.deepEqual(intakeObjectsIn(bucket), []))
  await old.process.kill()

  await context.test('is restored from that backup after its intake objects were deleted', async (step) => {
    await assertRestored(await restore(step, file, bucket), bucket, BEFORE)
  })
})

test('a cluster with split roles', OPTIONS, async (context) => {
  const bucket = temporaryDirectory(context)
  const config = configOf(bucket)
  const scratch = temporaryDirectory(context)
  const layout = { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: SETTINGS, config })
  const kafkaPort = await freePort()
  const process = await cluster.spawnBroker('broker', { settings: [...SETTINGS, `kafka.port=${kafkaPort}`], config })
  await process.untilReady()
  const old = { process, bootstrap: `127.0.0.1:${kafkaPort}` }
  await fill(old)
  await ctl(cluster.process(2), 'backup', `${scratch}/cluster.backup`)
  await write(old, ['after'])
  await packNow(process)
  await eventually(() => assert.deepEqual(intakeObjectsIn(bucket), []))
  await write(old, ['unpacked'])
  await Promise.all([process, ...cluster.nodes.map((node) => cluster.process(node))].map((each) => each.kill()))

  await context.test('is restored from its archive, without the unpacked messages', async (step) => {
    const directory = temporaryDirectory(step)
    writeFileSync(`${scratch}/node.toml`, config)
    await done(run(['ctl', 'archive', 'restore', `${scratch}/node.toml`, '--take-over'], [`data_path=${directory}`]))
    await assertRestored(await startKafkaNode(step, { directory, settings: SETTINGS, config }), bucket, [...BEFORE, 'after'])
  })

  await context.test('is restored from a collected backup whose intake objects were deleted', async (step) => {
    await assertRestored(await restore(step, `${scratch}/cluster.backup`, bucket), bucket, BEFORE)
  })
})

test('the sole survivor of a cluster recovers its unpacked messages', OPTIONS, async (context) => {
  const bucket = temporaryDirectory(context)
  const kafkaPort = await freePort()
  const settingsOf = (node: number): readonly string[] => (node === 1 ? [`kafka.port=${kafkaPort}`] : ['kafka.port=0'])
  const cluster = await MetaCluster.start(context, {
    settings: ['roles=meta,broker,engine', ...SETTINGS],
    settingsOf,
    config: configOf(bucket),
  })
  const bootstrap = `127.0.0.1:${kafkaPort}`
  await cluster.process(3).stop()
  await fill({ process: cluster.process(1), bootstrap })
  await Promise.all([1, 2].map((node) => cluster.process(node).kill()))
  const addresses = cluster.nodes.map((node) => `${node}=${cluster.addressOf(node)}`).join(',')
  const own = ['node_id=1', `data_path=${cluster.directoryOf(1)}`, `grpc_port=${cluster.addressOf(1).split(':')[1]}`]
  await done(
    run(['recover'], [...own, ...SETTINGS, 'roles=meta,broker,engine', `meta_addrs=${addresses}`, 'cluster.secret=a_secret_of_this_test']),
  )
  const process = await cluster.spawn(1)
  await process.untilReady()
  await assertRestored({ process, bootstrap }, bucket, BEFORE)
})
