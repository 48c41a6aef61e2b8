// SPDX-License-Identifier: Apache-2.0
// A backup that is taken while transactions commit has each of them whole or not at all, together with its offsets.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { FIND_COORDINATOR } from '../../../src/protocol/kafka/group/message/member-messages.ts'
import { CREATE_TOPICS } from '../../../src/protocol/kafka/topic/request/create-topics.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { startKafkaCluster, startKafkaNode } from './kafka-nodes.ts'
import { runKcat } from './kcat.ts'
import { WireClient } from './wire-client.ts'
import { WireProducer } from './wire-producer.ts'

const NAMES = ['one', 'two', 'three']
const PARTITIONS = [0, 1, 2, 3]
const settings = ['engine.stripes=1', 'meta.data_groups=1']

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

/** Transaction n writes n to every partition, and commits offset n + 1. */
class Ledger {
  committed = 0
  isStopping = false
  readonly done: Promise<void>

  constructor(context: TestContext, wire: WireClient, name: string) {
    this.done = this.#write(context, wire, name)
  }

  async #write(context: TestContext, wire: WireClient, name: string): Promise<void> {
    const coordinator = async (keyType: number): Promise<WireClient> =>
      await WireClient.connect(
        context,
        await until(async () => Math.max(0, (await wire.call(FIND_COORDINATOR, { key: name, keyType }, 3)).port) || false),
      )
    const [ofGroup, producer] = [await coordinator(0), new WireProducer(await coordinator(1), name)]
    assert.equal(await producer.init(), 0)
    for (; !this.isStopping; this.committed++) {
      for (const index of PARTITIONS) assert.equal(await producer.send(String(this.committed), index), 0)
      const { sender } = producer
      assert.equal(await Object.assign(new WireProducer(ofGroup, name), { sender }).sendOffset(this.committed + 1), 0)
      assert.equal(await producer.end('commit'), 0)
    }
  }
}

async function backUpAndCompare(context: TestContext, cluster: MetaCluster, kafkaPort: number): Promise<void> {
  const [file, directory] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
  const wire = await WireClient.connect(context, kafkaPort)
  await wire.call(CREATE_TOPICS, { topics: NAMES.map((name) => ({ name, partitionCount: PARTITIONS.length })) })
  const ledgers = NAMES.map((name) => new Ledger(context, wire, name))
  await until(() => ledgers.every(({ committed }) => committed > 1))
  const acknowledged = ledgers.map(({ committed }) => committed)
  await run('ctl', 'backup', file, '--set', `data_path=${cluster.directoryOf(1)}`, '--set', `http_port=${cluster.process(1).httpPort}`)
  for (const ledger of ledgers) ledger.isStopping = true
  await Promise.all(ledgers.map(({ done }) => done))

  await run('restore', file, '--set', `data_path=${directory}`)
  const node = await startKafkaNode(context, { directory })
  for (const [at, name] of NAMES.entries()) {
    const successor = new WireProducer(await WireClient.connect(context, node.kafkaPort), name)
    assert.equal(await successor.init(), 0)
    for (const index of PARTITIONS) assert.equal(await successor.send('end', index), 0)
    assert.equal(await successor.end('commit'), 0)
    const offset = await until(async () => Number(await successor.offset()) || false)
    assert.ok(offset >= (acknowledged[at] as number), `offset ${offset} covers what was acknowledged before the backup`)
    const expected = [...Array.from({ length: offset }, (_, count) => String(count)), 'end']
    const read = (index: number): Promise<string[]> => runKcat(node.bootstrap, `-C -e -q -t ${name} -p ${index}`)
    for (const index of PARTITIONS)
      assert.deepEqual(await until(async () => ((values) => values.at(-1) === 'end' && values)(await read(index))), expected)
  }
}

test('a backup that is collected from split roles', async (context) => {
  const port = await freePort()
  const settingsOf = (node: number): string[] => (node === 1 ? [`kafka.port=${port}`] : [])
  const layout = { founders: ['meta,broker'], joiners: ['engine'] }
  await backUpAndCompare(context, await MetaCluster.startLayout(context, layout, { settings, settingsOf }), port)
})

test('the image of a cluster node that has every log', async (context) => {
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { settings })
  await backUpAndCompare(context, cluster, kafkaPortOf(1))
})
