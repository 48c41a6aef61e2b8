// SPDX-License-Identifier: Apache-2.0
// Backups, archives and recovery of a cluster with split roles, in which no node has all data.
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import type { IPublishPacket } from 'mqtt-packet'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireProducer } from '../kafka/wire-producer.ts'
import { type CommandOutcome, MetaCluster } from '../meta-cluster.ts'
import { done, picture, refused } from '../operator-command.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { storedStates, topicTables } from '../released/stored-states.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const META = 1
const ENGINES = [2, 3, 4, 5]
const SETTINGS = ['engine.stripes=1', 'engine.segment_bytes=1MiB', `admin.password=${PASSWORD}`]
const ORDERS = Array.from({ length: 20 }, (_, at) => `order ${at}`)
const ORDERS_READ = 5
const ARCHIVED_TOPICS = Array.from({ length: 8 }, (_, at) => `cold/${at}`)
/** Log 0 is copied before the other MQTT logs, and gets more than the socket buffers hold. A paused download therefore stops inside it. */
const BALLAST = { messages: 64, payloadBytes: 512 * 1024 }
const PAUSE_AT_BYTES = 1024 * 1024

const configOf = (bucket: string): string => `${topicTables()}
[[archive]]
name = "cold"
type = "directory"
path = "${bucket}"
delete_after = "1s"

[[topic]]
filter = "cold/#"
model = "independent"
archive = "cold"
`

async function run(words: readonly string[], settings: readonly string[] = []): Promise<CommandOutcome> {
  const command = await ServerProcess.run([...words, ...settings.flatMap((setting) => ['--set', setting])])
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

const ctl = ({ httpPort }: ServerProcess, ...words: readonly string[]): Promise<CommandOutcome> =>
  run(['ctl', ...words], [`http_port=${httpPort}`, ...SETTINGS])

/** Publishes a retained QoS 2 message. Each call raises the epoch of the same persistent session. */
async function publish({ port }: ServerProcess, topic: string, payload: string): Promise<void> {
  const { client } = await RawClient.connectPatiently(port, 'sensor', { clean: false })
  client.send({ cmd: 'publish', topic, payload, qos: 2, dup: false, retain: true, messageId: 1 })
  await client.next('pubrec')
  client.send({ cmd: 'pubrel', messageId: 1 })
  await client.next('pubcomp')
  await client.disconnect()
}

async function assertBacklog({ port }: ServerProcess, clientId: string, payloads: readonly string[]): Promise<void> {
  const stored = (all: readonly IPublishPacket[]): string[] => all.filter(({ retain }) => !retain).map(({ payload }) => String(payload))
  const received = await readAll(port, clientId, (all) => stored(all).length >= payloads.length)
  assert.deepEqual(stored(received).sort(), payloads.toSorted())
}

async function stop(publisher: Publisher): Promise<void> {
  publisher.stopping = true
  await until(() => publisher.outstanding === 0)
  publisher.destroy()
}

class Fixture {
  readonly load = new Publisher('p1', { qos: 1, window: 2, payloadBytes: 4000 })
  /** Without the delayed messages and wills, which would come due during the backup. */
  readonly states = storedStates('restored').slice(0, -2)
  readonly cluster: MetaCluster
  readonly broker: ServerProcess
  readonly api: ConnectorApi
  readonly bucket: string
  readonly config: string
  readonly kafkaPort: number

  static async start(context: TestContext): Promise<Fixture> {
    const bucket = temporaryDirectory(context)
    const config = configOf(bucket)
    const layout = { founders: ['meta'], joiners: ENGINES.map(() => 'engine') }
    const cluster = await MetaCluster.startLayout(context, layout, { settings: SETTINGS, config })
    const kafkaPort = await freePort()
    const broker = await cluster.spawnBroker('first', { settings: [...SETTINGS, `kafka.port=${kafkaPort}`], config })
    await broker.untilReady()
    const fixture = new Fixture(cluster, broker, await ConnectorApi.login(broker.httpPort), bucket, kafkaPort)
    await fixture.#fill()
    return fixture
  }

  constructor(cluster: MetaCluster, broker: ServerProcess, api: ConnectorApi, bucket: string, kafkaPort: number) {
    this.kafkaPort = kafkaPort
    this.cluster = cluster
    this.broker = broker
    this.api = api
    this.bucket = bucket
    this.config = configOf(bucket)
  }

  async #fill(): Promise<void> {
    const { api, broker, kafkaPort } = this
    for (const state of this.states) await state.write(broker.port)
    for (const name of ['orders', 'temporary', 'payments']) await api.ask('POST', '/kafka/topics', { name, partitions: 1 })
    await runKcat(`127.0.0.1:${kafkaPort}`, '-P -t orders -X enable.idempotence=true', `${ORDERS.join('\n')}\n`)
    await api.ask('POST', '/kafka/groups/billing/reset', { topic: 'orders', to: String(ORDERS_READ) })
    for (const name of ['load', 'cold', 'door']) await subscribeAndLeave(broker.port, name, 1, `${name}/#`)
    for (const topic of ARCHIVED_TOPICS) await publish(broker, topic, topic)
    await publish(broker, 'door', 'before')
    const ballast = new Publisher('ballast', { ...BALLAST, qos: 1, window: 2, topicOf: () => 'rocksdb/shared/ballast' })
    await ballast.connect(broker.port)
    await ballast.untilAcknowledged(BALLAST.messages)
    await stop(ballast)
  }

  /** Splits the engines by whether they store log 0. */
  enginesOfLog0(): Promise<{ readonly hosts: readonly number[]; readonly other: number }> {
    return until(async () => {
      const all = (await Promise.all(ENGINES.map((node) => this.cluster.status(node)))).flat().filter(({ group }) => group === GROUP.log)
      const hosts = [
        ...new Set(all.flatMap(({ voters, learners, partial }) => [...voters, ...learners].filter((node) => !partial.includes(node)))),
      ]
      const other = ENGINES.find((node) => !hosts.includes(node))
      return other !== undefined && { hosts, other }
    })
  }

  /** Downloads a backup over HTTP, and runs `meanwhile` after the metadata has arrived and before log 0 is complete. */
  async download(node: number, file: string, meanwhile: () => Promise<unknown>): Promise<void> {
    const headers = { authorization: `Bearer ${readFileSync(`${this.cluster.directoryOf(node)}/admin-token`, 'utf8').trim()}` }
    const response = await fetch(`http://127.0.0.1:${this.cluster.process(node).httpPort}/api/v1/backup`, { headers })
    if (!response.ok || response.body === null) assert.fail(await response.text())
    const chunks: Uint8Array[] = []
    let bytes = 0
    for await (const chunk of response.body) {
      if (bytes < PAUSE_AT_BYTES && bytes + chunk.length >= PAUSE_AT_BYTES) await meanwhile()
      bytes += chunk.length
      chunks.push(chunk)
    }
    writeFileSync(file, Buffer.concat(chunks))
  }
}

async function archiveAndRestore(context: TestContext, { api, broker, bucket, config }: Fixture): Promise<void> {
  const packs = (): readonly string[] =>
    readdirSync(bucket, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.pack'))
      .sort()
  await done(ctl(broker, 'archive', 'snapshot'))
  const { data } = (await api.ask('GET', '/archives')) as { readonly data: readonly { packs: number; messages: number }[] }
  assert.deepEqual([data[0]?.packs, data[0]?.messages], [ARCHIVED_TOPICS.length, ARCHIVED_TOPICS.length])

  const kept = packs()
  await publish(broker, 'cold/deleted', 'deleted')
  await api.ask('POST', '/archives/snapshot')
  assert.equal(packs().length, ARCHIVED_TOPICS.length + 1)
  await api.ask('DELETE', `/topics/${encodeURIComponent('cold/deleted')}`)
  await eventually(() => assert.deepEqual(packs(), kept))
  await api.ask('POST', '/archives/snapshot')

  const [file, directory] = [`${temporaryDirectory(context)}/node.toml`, temporaryDirectory(context)]
  writeFileSync(file, config)
  await done(run(['ctl', 'archive', 'restore', file, '--take-over'], [`data_path=${directory}`]))
  await assertBacklog(await ServerProcess.start({ directory, config, context }), 'cold', ARCHIVED_TOPICS)
}

async function backUpAndRestore(context: TestContext, old: Fixture): Promise<void> {
  const { load, config } = old
  const file = `${temporaryDirectory(context)}/changing`
  await load.connect(old.broker.port)
  await load.untilAcknowledged(400)
  const acknowledged = load.acknowledged.size
  const payer = new WireProducer(await WireClient.connect(context, old.kafkaPort), 'payments')
  assert.deepEqual([await payer.init(), await payer.send('committed'), await payer.sendOffset(1)], [0, 0, 0])
  await old.download((await old.enginesOfLog0()).other, file, async () => {
    const late = await old.cluster.spawnBroker('late', { settings: SETTINGS, config })
    await late.untilReady()
    for (const payload of ['during 1', 'during 2']) await publish(late, 'door', payload)
    await old.api.ask('DELETE', '/kafka/topics/temporary')
    await old.api.ask('POST', '/kafka/topics', { name: 'late', partitions: 1 })
    assert.deepEqual([await payer.end('commit'), await payer.send('open')], [0, 0])
    await late.stop()
    await load.untilAcknowledged(load.acknowledged.size + 100)
  })
  await stop(load)

  const prepare = async (directory: string): Promise<void> =>
    void (await done(run(['restore', file, '--take-over'], [`data_path=${directory}`, ...SETTINGS])))
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { nodes: 1, config, settings: SETTINGS, prepare })
  for (const state of old.states) await context.test(state.what, () => state.read(cluster.process(1).port))

  await context.test('a Kafka group resumes at its offset', async () => {
    const bootstrap = `127.0.0.1:${kafkaPortOf(1)}`
    await runKcat(bootstrap, '-P -t orders -X enable.idempotence=true', 'new order\n')
    const expected = [...ORDERS.slice(ORDERS_READ), 'new order']
    assert.deepEqual(await runKcat(bootstrap, `-q -c ${expected.length} -G billing orders`), expected)
  })

  await context.test('a transaction that commits during the backup has neither its record nor its offset, and does not hang', async () => {
    const successor = new WireProducer(await WireClient.connect(context, kafkaPortOf(1)), 'payments')
    assert.deepEqual([await successor.init(), await successor.send('new'), await successor.end('commit')], [0, 0, 0])
    await eventually(async () => assert.equal(await successor.offset(), -1))
    assert.deepEqual(await runKcat(`127.0.0.1:${kafkaPortOf(1)}`, '-C -q -c 1 -t payments'), ['new'])
  })

  await context.test('the retained message is the last one in the log', async () => {
    const { client } = await RawClient.connectPatiently(cluster.process(1).port, 'dashboard')
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'door', qos: 0 }] })
    await client.next('suback')
    assert.equal(String((await client.next('publish')).payload), 'during 2')
    await client.disconnect()
  })

  const joiners = [await cluster.spawnJoiner(6, 1), await cluster.spawnJoiner(7, 1)]
  for (const node of [6, 7]) await cluster.mustCtl('add', String(node), cluster.addressOf(node))
  await cluster.mustCtl('promote', '6', '7')
  const broker = await cluster.spawnBroker('new', { settings: SETTINGS, config })
  for (const node of [...joiners, broker]) await node.untilReady()
  for (const { voters } of (await picture(cluster)).groups) assert.deepEqual(voters, [1, 6, 7])
  await cluster.process(1).stop()

  await context.test('ids that were issued during the backup do not make new messages look like duplicates', async () => {
    await publish(broker, 'door', 'after')
    await assertBacklog(broker, 'door', ['before', 'during 1', 'during 2', 'after'])
  })

  await context.test('the new nodes have all that was acknowledged, without gaps', async () => {
    await publish(broker, 'load/p1', 'end')
    const received = await readAll(broker.port, 'load', (all) => String(all.at(-1)?.payload) === 'end')
    const sequences = received.slice(0, -1).map(({ payload }) => Number(/:(\d+)\./.exec(payload.toString('latin1'))?.[1]))
    assert.ok(sequences.length >= acknowledged)
    assert.deepEqual(
      sequences,
      sequences.map((_, at) => at + 1),
    )
  })
}

async function failHosts(context: TestContext, old: Fixture): Promise<void> {
  const { cluster } = old
  const files = temporaryDirectory(context)
  const { hosts, other } = await old.enginesOfLog0()
  const kill = (nodes: readonly number[]): Promise<unknown> => Promise.all(nodes.map((node) => cluster.process(node).kill()))
  const logsIn = (summary: string): string => summary.slice(summary.indexOf('\nlogs'))

  const summary = await done(ctl(cluster.process(META), 'backup', `${files}/all`))
  assert.match(summary, /\nlogs\n/)
  await kill(hosts.slice(0, 1))
  assert.equal(logsIn(await done(ctl(old.broker, 'backup', `${files}/degraded`))), logsIn(summary))

  await old.download(other, `${files}/failed`, () => kill(hosts.slice(1)))
  await refused(run(['restore', `${files}/failed`, '--check']), /could not finish the backup: node \d failed while sending its data/)
  await refused(ctl(cluster.process(other), 'backup', `${files}/refused`), /no quorum is reachable.*raft groups 4096/)
  assert.deepEqual(readdirSync(files).sort(), ['all', 'degraded', 'failed'])
}

/** Any two engines have a replica of every log between them. */
async function recoverWithEngines(context: TestContext, { cluster, broker, config, load }: Fixture): Promise<void> {
  await Promise.all([broker, ...cluster.nodes.map((node) => cluster.process(node))].map((process) => process.kill()))
  const directory = cluster.directoryOf(META)
  const survivors = `${directory}/survivors`
  mkdirSync(survivors)
  for (const node of ENGINES.slice(0, 2)) {
    const engine = await cluster.spawnJoiner(node, META)
    await engine.untilWritten('waiting for a')
    const local = [`data_path=${cluster.directoryOf(node)}`, `http_port=${engine.httpPort}`]
    await done(run(['ctl', 'backup', `${survivors}/engine${node}.backup`, '--as-it-is'], local))
    await engine.kill()
  }
  const address = cluster.addressOf(META)
  const settings = [
    ...SETTINGS,
    `data_path=${directory}`,
    `grpc_port=${address.split(':')[1]}`,
    `meta_addrs=${META}=${address}`,
    'cluster.secret=a_secret_of_this_test',
  ]
  writeFileSync(`${survivors}/cut.backup`, readFileSync(`${survivors}/engine2.backup`).subarray(0, 1000))
  await refused(run(['recover'], settings), /cut\.backup: the backup is cut short/)
  rmSync(`${survivors}/cut.backup`)

  const report = await done(run(['recover'], settings))
  assert.match(report, /"cold\/0": kept up to offset 1 from node [23]/)
  assert.doesNotMatch(report, /LOST/)
  assert.equal(existsSync(survivors), false)
  const rebuilt = await ServerProcess.start({ directory, settings, config, context })
  assertDelivery([load], await readAll(rebuilt.port, 'load', lastReached([load])), { qos: 1 })
  await assertBacklog(rebuilt, 'cold', ARCHIVED_TOPICS)
  await publish(rebuilt, 'door', 'after')
  await assertBacklog(rebuilt, 'door', ['before', 'during 1', 'during 2', 'after'])
}

test('a cluster with more engines than replicas', { timeout: 900_000 }, async (context) => {
  const fixture = await Fixture.start(context)
  await context.test('its archive is counted, swept and restored', (inner) => archiveAndRestore(inner, fixture))
  await context.test('a backup under load is restored to one node, which grows', (inner) => backUpAndRestore(inner, fixture))
  await context.test('a backup tolerates a dead host, and fails when one dies halfway', (inner) => failHosts(inner, fixture))
  await context.test('a meta node and two engines are enough to recover', (inner) => recoverWithEngines(inner, fixture))
})
