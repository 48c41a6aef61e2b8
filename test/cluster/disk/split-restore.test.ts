// SPDX-License-Identifier: Apache-2.0
// Backups and archives of every layout are restored directly into split roles, with the commands of the manual.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import { KAFKA_ERROR } from '../../../src/protocol/kafka/codec/kafka-error.ts'
import { METADATA } from '../../../src/protocol/kafka/topic/request/metadata.ts'
import { connectAmqp, endpointAt, openChannel } from '../amqp/amqp-nodes.ts'
import { PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { createInMemory } from '../kafka/memory/memory-topic.ts'
import { TopicClient } from '../kafka/shared/shared-topic.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { MetaCluster, type RoleLayout } from '../meta-cluster.ts'
import { rememberLog } from '../node-logs.ts'
import { type Broker, chooseListeners, listenerSettings, ProtocolTraffic } from '../protocol-traffic.ts'
import { Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { AMQP_STATES } from '../released/amqp-states.ts'
import { statesOfFormat9 } from '../released/format-9-states.ts'
import { kafkaStates } from '../released/kafka-states.ts'
import { type StoredState, storedStates, topicTables } from '../released/stored-states.ts'
import { EXECUTABLE, freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'

const MANUAL = readFileSync(new URL('../../../../docs/reference/backup-files.md', import.meta.url), 'utf8')
const [RESTORE = '', WAIT = ''] = Array.from(
  MANUAL.slice(MANUAL.indexOf('### Restoring into split roles')).matchAll(/```\n([^`]+)```/g),
  ([, commands]) => commands,
)
/** The new nodes are not told these counts. */
const OLD_SETTINGS = ['engine.stripes=2', 'meta.data_groups=2', `admin.password=${PASSWORD}`]
/** Few logs, so that eight processes can share a small machine. Kafka partitions and queue logs still come from the catalogue. */
const TABLES = topicTables().replaceAll('model = "independent"', 'model = "shared"')
const METAS = ['meta1', 'meta2', 'meta3']
const ENGINES = ['engine1', 'engine2', 'engine3']
const TIMEOUT = { timeout: 900_000 }

/** The configuration files of a new cluster, in one directory. */
class SplitCluster {
  readonly directory: string
  readonly #context: TestContext
  readonly #processes = new Map<string, ServerProcess>()
  #httpPort = 0
  #listeners = { mqtt: 0, kafka: 0, amqp: 0, rocketmq: 0 }

  static async plan(context: TestContext, metas: readonly string[], tables = TABLES): Promise<SplitCluster> {
    const cluster = new SplitCluster(context)
    const ports = new Map<string, number>()
    for (const name of [...metas, ...ENGINES, 'broker']) ports.set(name, await freePort())
    const addresses = metas.map((name, at) => `${at + 1} = "127.0.0.1:${ports.get(name)}"`).join(', ')
    cluster.#listeners = { mqtt: await freePort(), ...(await chooseListeners()) }
    const { mqtt, ...others } = cluster.#listeners
    for (const [name, port] of ports) {
      const httpPort = await freePort()
      if (name === 'broker') cluster.#httpPort = httpPort
      const lines = [
        `roles = ["${name.replace(/\d/, '')}"]`,
        ...(metas.includes(name) ? [`node_id = ${metas.indexOf(name) + 1}`] : []),
        `data_path = "${cluster.directory}/${name}"`,
        `grpc_port = ${port}`,
        `http_port = ${httpPort}`,
        `admin.password = "${PASSWORD}"`,
        `meta_addrs = { ${addresses} }`,
        'cluster.secret = "a_secret_of_this_test"',
        'meta = { heartbeat_interval = "300ms", election_timeout = "3s" }',
        `mqtt = { tcp_port = ${mqtt}, tls_port = 0, ws_port = 0, wss_port = 0 }`,
        ...(name === 'broker' ? listenerSettings(others) : []),
      ]
      writeFileSync(`${cluster.directory}/${name}.toml`, `${lines.join('\n')}\n${tables}`)
    }
    return cluster
  }

  private constructor(context: TestContext) {
    this.#context = context
    this.directory = temporaryDirectory(context)
    writeFileSync(`${this.directory}/robustmq`, `#!/bin/sh\nexec "${process.execPath}" "${EXECUTABLE}" "$@"\n`, { mode: 0o755 })
  }

  /** Runs shell commands beside the configuration files. */
  async run(commands: string): Promise<string> {
    const env = { PATH: `${this.directory}:${process.env['PATH']}`, HOME: this.directory }
    return (await promisify(execFile)('sh', ['-ec', commands], { cwd: this.directory, env })).stdout
  }

  async spawn(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const node = await ServerProcess.run([`${this.directory}/${name}.toml`])
      rememberLog(`${name} (pid ${node.pid})`, () => node.stderr)
      this.#context.after(() => node.kill())
      this.#processes.set(name, node)
    }
  }

  node(name: string): ServerProcess {
    return this.#processes.get(name) ?? assert.fail(`${name} was not started`)
  }

  get broker(): Broker {
    return { ...this.#listeners, process: { port: this.#listeners.mqtt, httpPort: this.#httpPort } as ServerProcess }
  }

  async untilReady(): Promise<void> {
    for (const name of this.#processes.keys()) await this.untilWritten(name, ' ready: ')
  }

  /** Allows for a machine on which the nodes compete for CPU time. */
  async untilWritten(name: string, words: string): Promise<void> {
    const node = this.node(name)
    await until(() => (node.stdout + node.stderr).includes(words), { what: `${name} has not written '${words}'`, timeoutMs: 400_000 })
  }

  async untilReplicated(): Promise<void> {
    await this.untilReady()
    await this.run(WAIT)
  }

  async wipe(name: string): Promise<void> {
    await this.#processes.get(name)?.kill()
    rmSync(`${this.directory}/${name}`, { recursive: true })
  }
}

/** Sessions, retained messages, backlogs, Kafka offsets and queues. The MQTT states with timers are left out. */
function statesOf(context: TestContext): readonly StoredState<Broker>[] {
  const at = (portOf: (broker: Broker) => number) => (state: StoredState) => ({
    what: state.what,
    write: (broker: Broker) => state.write(portOf(broker)),
    read: (broker: Broker) => state.read(portOf(broker)),
  })
  return [
    ...storedStates('restored')
      .slice(0, -2)
      .map(at(({ process }) => process.port)),
    ...kafkaStates(context).map(at(({ kafka }) => kafka)),
    ...AMQP_STATES.map(at(({ amqp }) => amqp)),
  ]
}

interface OldCluster {
  readonly broker: Broker
  /** The command line of `robustmq ctl` for a node with the engine role. */
  readonly ctl: string
  stop(): Promise<unknown>
}

/** Without a layout, the old cluster is a standalone node. Otherwise its last node serves the clients. */
async function startOld(context: TestContext, layout?: RoleLayout, config = TABLES): Promise<OldCluster> {
  const listeners = await chooseListeners()
  const settings = [...OLD_SETTINGS, ...listenerSettings(listeners)]
  const ctlOf = ({ httpPort }: ServerProcess): string => `robustmq ctl --set http_port=${httpPort} --set 'admin.password=${PASSWORD}'`
  if (layout === undefined) {
    const process = await ServerProcess.start({ directory: temporaryDirectory(context), settings, config, context })
    return { broker: { ...listeners, process }, ctl: ctlOf(process), stop: () => process.kill() }
  }
  const last = layout.founders.length + (layout.joiners?.length ?? 0)
  const settingsOf = (node: number): readonly string[] => (node === last ? settings : OLD_SETTINGS)
  const cluster = await MetaCluster.startLayout(context, layout, { settingsOf, config })
  const process = cluster.process(last)
  const stop = (): Promise<unknown> => Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
  return { broker: { ...listeners, process }, ctl: ctlOf(process), stop }
}

async function assertStates(context: TestContext, states: readonly StoredState<Broker>[], { broker }: SplitCluster): Promise<void> {
  for (const state of states) await context.test(state.what, () => state.read(broker))
}

test('the backup of a standalone node is restored despite careless use and kills', TIMEOUT, async (context) => {
  const [old, cluster, states] = [await startOld(context), await SplitCluster.plan(context, METAS), statesOf(context)]
  await cluster.run(`${old.ctl} backup sunday.backup`)
  for (const state of states) await state.write(old.broker)
  await cluster.run(`${old.ctl} backup monday.backup`)
  await old.stop()

  await context.test('nodes that cannot be restored are refused', async () => {
    await assert.rejects(cluster.run('robustmq restore monday.backup broker.toml'), /a broker has no data/)
    const numbered = 'robustmq restore monday.backup engine1.toml --set node_id=4 --set join=true'
    await assert.rejects(cluster.run(numbered), /remove node_id and join/)
  })

  await context.test('meta nodes with different backups form no quorum', async () => {
    await cluster.run('robustmq restore monday.backup meta1.toml; robustmq restore sunday.backup meta2.toml')
    await cluster.spawn('meta1', 'meta2')
    await cluster.untilWritten('meta1', 'has the data of cluster')
    assert.doesNotMatch(cluster.node('meta1').stdout + cluster.node('meta2').stdout, / ready: /)
    await cluster.wipe('meta1')
    await cluster.wipe('meta2')
  })

  await cluster.run(RESTORE)
  assert.equal(existsSync(`${cluster.directory}/meta1/segments`), false)

  await context.test('an engine with another backup is refused, and keeps its data', async () => {
    await cluster.run('robustmq restore sunday.backup engine2.toml')
    await cluster.spawn('engine2', 'meta3', 'meta2')
    assert.equal(await cluster.node('engine2').exited, 2)
    assert.match(
      cluster.node('engine2').stderr,
      /restored from the backup of 20\S+, but the meta nodes were restored from the backup of 20/,
    )
    assert.notDeepEqual(readdirSync(`${cluster.directory}/engine2/wal`), [])
    await cluster.wipe('engine2')
  })

  await context.test('an empty engine and a broker wait for the restored engine', async () => {
    await cluster.spawn('engine2', 'broker', 'meta1')
    await cluster.untilWritten('engine2', 'messages cannot be stored')
  })

  await context.test('the restored engine and a meta node are killed during their first start', async () => {
    for (const stage of ['joined the cluster', 'opened the data', ' ready: ']) {
      await cluster.spawn('engine1')
      await cluster.untilWritten('engine1', stage)
      await cluster.node('engine1').kill()
    }
    await cluster.node('meta1').kill()
    await cluster.spawn('engine1', 'meta1')
  })

  await context.test('a second engine with the same backup joins as a new one', async () => {
    await cluster.run('robustmq restore monday.backup engine3.toml')
    await cluster.spawn('engine3')
    await cluster.untilWritten('engine3', 'another engine has brought the restored logs')
  })

  await cluster.untilReplicated()
  await cluster.wipe('engine1')
  await cluster.wipe('meta2')
  await assertStates(context, states, cluster)

  await context.test('a new Kafka leader epoch has begun', async () => {
    const { topics } = await (await WireClient.connect(context, cluster.broker.kafka)).call(METADATA, { topics: [{ name: 'orders' }] })
    assert.ok((topics[0]?.partitions[0]?.leaderEpoch ?? 0) > 0)
  })

  await context.test('every protocol serves new topics', async (inner) => {
    const traffic = new ProtocolTraffic(inner, 'new', () => [cluster.broker])
    await traffic.progress()
    await traffic.verify()
  })
})

test(
  'a QoS 2 packet id of the backup carries a new message, although its log was down at the first connection',
  TIMEOUT,
  async (context) => {
    const publish = async (port: number, clientId: string, payload: string, dup = false): Promise<void> => {
      const { client } = await RawClient.connectPatiently(port, clientId, { clean: false })
      client.send({ cmd: 'publish', topic: 'load/a', payload, qos: 2, dup, retain: false, messageId: 1 })
      await client.next('pubrec')
      await client.disconnect()
    }
    const [old, cluster] = [await startOld(context, undefined, ''), await SplitCluster.plan(context, ['meta1'], '')]
    await subscribeAndLeave(old.broker.process.port, 'reader', 1)
    await publish(old.broker.process.port, 'early', 'old')
    await publish(old.broker.process.port, 'late', 'resent')
    await cluster.run(`${old.ctl} backup monday.backup`)
    await old.stop()
    await cluster.run('for node in meta1 engine1; do robustmq restore monday.backup $node.toml; done')
    await cluster.spawn('meta1', 'engine1', 'broker')
    await cluster.untilReady()
    const { port } = cluster.broker.process

    await cluster.node('engine1').kill()
    await (await RawClient.connectPatiently(port, 'early', { clean: false })).client.disconnect()
    await cluster.spawn('engine1')
    await cluster.untilReady()
    await publish(port, 'early', 'new')
    await publish(port, 'late', 'resent', true)
    await publish(port, 'other', 'last')

    const received = await readAll(port, 'reader', (all) => String(all.at(-1)?.payload) === 'last')
    assert.deepEqual(
      received.map(({ payload }) => String(payload)),
      ['old', 'resent', 'new', 'last'],
    )
  },
)

const COMBINED: RoleLayout = { founders: ['meta,broker,engine', 'meta,broker,engine', 'meta,broker,engine'] }
const SOURCES = [
  { what: 'a backup of three combined nodes', layout: COMBINED, options: '' },
  { what: 'a backup taken without asking for a quorum', layout: COMBINED, options: '--as-it-is' },
  { what: 'a backup collected from split roles', layout: { founders: ['meta'], joiners: ['broker,engine'] }, options: '' },
]

for (const { what, layout, options } of SOURCES)
  test(`${what} is restored into split roles`, TIMEOUT, async (context) => {
    const [old, cluster, states] = [await startOld(context, layout), await SplitCluster.plan(context, METAS), statesOf(context)]
    for (const state of states) await state.write(old.broker)
    // An ordinary backup makes the node catch up, which the other kind does not.
    if (options !== '') await cluster.run(`${old.ctl} backup first.backup`)
    await cluster.run(`${old.ctl} backup monday.backup ${options}`)
    await old.stop()

    await cluster.run(RESTORE)
    await cluster.spawn('broker', 'engine1', 'meta3', 'meta1')
    await cluster.untilReady()
    await assertStates(context, states, cluster)
  })

test('tenants, transforms, the audit log and split groups are restored into split roles', TIMEOUT, async (context) => {
  const [old, cluster, states] = [
    await startOld(context, undefined, ''),
    await SplitCluster.plan(context, ['meta1'], ''),
    statesOfFormat9(),
  ]
  for (const state of states) await state.write(old.broker.process)
  await cluster.run(`${old.ctl} backup monday.backup`)
  await old.stop()

  await cluster.run('robustmq restore monday.backup meta1.toml; robustmq restore monday.backup engine1.toml')
  await cluster.spawn('meta1', 'engine1', 'broker')
  await cluster.untilReady()
  for (const state of states) await context.test(state.what, () => state.read(cluster.broker.process))
})

test('an archive is restored into split roles', TIMEOUT, async (context) => {
  const tables = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\n\n[[topic]]\nfilter = "load/#"\narchive = "cold"\n`
  const [old, cluster] = [await startOld(context, undefined, tables), await SplitCluster.plan(context, METAS, tables)]
  await subscribeAndLeave(old.broker.process.port, 'reader', 1)
  const publisher = new Publisher('p1', { qos: 1, window: 4 })
  await publisher.connect(old.broker.process.port)
  await publisher.untilAcknowledged(200)
  publisher.destroy()
  await (await openChannel(await connectAmqp(endpointAt(old.broker.amqp)))).assertQueue('jobs')
  await until(() => cluster.run(`${old.ctl} archive snapshot`).catch(() => false))
  const payloadsAt = async ({ process }: Broker): Promise<readonly string[]> =>
    (await readAll(process.port, 'reader', (all) => all.length >= 200)).slice(0, 200).map(({ payload }) => String(payload))
  const expected = await payloadsAt(old.broker)
  await old.stop()

  await cluster.run(RESTORE.replaceAll('restore monday.backup', 'ctl archive restore'))
  await cluster.spawn('meta2', 'meta3', 'engine1', 'broker')
  await cluster.untilReady()
  assert.deepEqual(await payloadsAt(cluster.broker), expected)
  await until(() => cluster.node('engine1').stderr.includes('recreated a queue'))
})

test('a Kafka topic in memory gets no offsets until the restored engine has begun the leader epoch', TIMEOUT, async (context) => {
  const [old, cluster] = [await startOld(context, undefined, ''), await SplitCluster.plan(context, ['meta1'], '')]
  const before = await createInMemory(await WireClient.connect(context, old.broker.kafka), 'ticks', 1)
  await cluster.run(`${old.ctl} backup monday.backup`)
  assert.equal(await before.produce(0, ['after the backup']), 0)
  await old.stop()
  await cluster.run('for node in meta1 engine1; do robustmq restore monday.backup $node.toml; done')
  await cluster.spawn('meta1', 'broker')
  const after = new TopicClient(await until(() => WireClient.connect(context, cluster.broker.kafka).catch(() => undefined)), 'ticks')
  assert.equal(await after.produce(0, ['early']), -KAFKA_ERROR.notLeaderOrFollower)
  await cluster.spawn('engine1')
  await until(async () => (await after.produce(0, ['new'])) > 0)
})
