// SPDX-License-Identifier: Apache-2.0
// No offset of a memory topic names two records, while librdkafka's idempotent producers and a consumer group run through kills and restores.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { depth } from '../../../depth.ts'
import { PASSWORD } from '../../connector-api.ts'
import { ServerProcess, temporaryDirectory } from '../../server-process.ts'
import { startKafkaCluster, startKafkaNode } from '../kafka-nodes.ts'
import { RECENT_PYTHON, WITHOUT_RECENT_PYTHON } from '../recent-librdkafka.ts'
import { CONFLUENT_PROGRAM, PARTITIONS, SteadyClients } from '../steady-clients.ts'
import { WireClient } from '../wire-client.ts'
import { assertOneRecordPerOffset, createInMemory, homeOf } from './memory-topic.ts'

const KILLS = depth(3, 20)
const OPTIONS = { timeout: 1_800_000, skip: WITHOUT_RECENT_PYTHON }
const settings = [`admin.password=${PASSWORD}`, 'engine.stripes=1']

interface Deployment {
  readonly bootstrap: string
  /** A port of `bootstrap`, which the restored node takes. */
  readonly kafkaPort: number
  /** Kills a home and starts it again. */
  restartHome(round: number, clients: SteadyClients): Promise<void>
  /** The node that takes the backup. */
  backupNode(): { readonly directory: string; readonly process: ServerProcess }
  killAll(): Promise<unknown>
}

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

async function killAndRestore(context: TestContext, deployment: Deployment): Promise<void> {
  const { bootstrap, kafkaPort } = deployment
  const file = `${temporaryDirectory(context)}/backup`
  await createInMemory(await WireClient.connect(context, kafkaPort), 'ticks', PARTITIONS.length)
  const program = CONFLUENT_PROGRAM.with(0, RECENT_PYTHON as string)
  const clients = new SteadyClients(context, program, { bootstrap, topic: 'ticks', roundMs: 20, codecs: ['none', 'lz4'] })
  await clients.untilProgress()
  // The backup is older than every later reservation.
  const { directory, process } = deployment.backupNode()
  await run('ctl', 'backup', file, '--set', `data_path=${directory}`, '--set', `http_port=${process.httpPort}`)

  for (let round = 0; round < KILLS; round++) {
    await deployment.restartHome(round, clients)
    await clients.untilProgress()
  }
  await deployment.killAll()
  for (let restores = 0; restores < 2; restores++) {
    const restored = temporaryDirectory(context)
    await run('restore', file, '--set', `data_path=${restored}`)
    const node = await ServerProcess.start({ directory: restored, context, settings: [...settings, `kafka.port=${kafkaPort}`] })
    await clients.untilProgress()
    await node.kill()
  }

  assertOneRecordPerOffset([...clients.lines('acknowledged'), ...clients.lines('consumed')])
  let gaps = 0
  for (const partition of PARTITIONS) {
    const acknowledged = clients.lines('acknowledged', partition)
    assert.deepEqual(
      acknowledged.map(({ number }) => number),
      acknowledged.map((_, at) => partition + at * PARTITIONS.length),
      'the producer has every record acknowledged once and in order',
    )
    const steps = acknowledged.slice(1).map(({ offset }, at) => offset - (acknowledged[at]?.offset ?? 0))
    assert.ok(Math.min(...steps) > 0, 'offsets only rise')
    gaps += steps.filter((step) => step > 1).length
  }
  assert.ok(gaps >= KILLS + 2 * PARTITIONS.length, `every kill and restore has given partitions a new home, with ${gaps} gaps`)
  context.diagnostic(
    `${clients.lines('acknowledged').length} records, ${gaps} new homes, longest pause ${clients.longestPauseMs('acknowledged')} ms`,
  )
}

test(`one node: no offset names two records over ${KILLS} kills and two restores of one backup`, OPTIONS, async (context) => {
  let node = await startKafkaNode(context, { settings })
  await killAndRestore(context, {
    ...node,
    restartHome: async () => {
      await node.process.kill()
      node = await node.again()
    },
    backupNode: () => node,
    killAll: () => node.process.kill(),
  })
})

test(`three nodes: no offset names two records over ${KILLS} kills and two restores of one backup`, OPTIONS, async (context) => {
  const { cluster, bootstrap, kafkaPortOf } = await startKafkaCluster(context, { settings })
  await killAndRestore(context, {
    bootstrap,
    kafkaPort: kafkaPortOf(1),
    restartHome: async (round, clients) => {
      const wire = await WireClient.connect(context, kafkaPortOf(1))
      const home = await homeOf(wire, 'ticks', round % PARTITIONS.length)
      await cluster.process(home).kill()
      // The other brokers take over after the fence, or else the node returns before it.
      if (round % 3 === 0) await clients.untilProgress()
      await (await cluster.spawn(home)).untilReady()
    },
    backupNode: () => ({ directory: cluster.directoryOf(1), process: cluster.process(1) }),
    killAll: () => Promise.all(cluster.nodes.map((node) => cluster.process(node).kill())),
  })
})
