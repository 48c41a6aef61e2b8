// SPDX-License-Identifier: Apache-2.0
// Shared partitions reach new replicas whole, and without their deleted records, when the data comes from a restore or from a release.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { runCommand } from '../../backups/deployment.ts'
import { PASSWORD } from '../../connector-api.ts'
import { eventually } from '../../eventually.ts'
import { MetaCluster } from '../../meta-cluster.ts'
import { done } from '../../operator-command.ts'
import { RELEASE_0_4_0 } from '../../released/commits.ts'
import { buildReleased } from '../../released/program.ts'
import { EXECUTABLE, freePort, temporaryDirectory } from '../../server-process.ts'
import { startKafkaNode } from '../kafka-nodes.ts'
import { linesOf } from '../kcat.ts'
import { WireClient } from '../wire-client.ts'
import { TopicClient } from './shared-topic.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=2', 'engine.retention.check_interval=1s']
const ALL_ROLES = 'roles=meta,broker,engine'
const PRODUCER = 1

/** Leaves a stopped standalone node's data in `directory`, or a restore of its backup. */
async function prepare(context: TestContext, directory: string, executable: string, isRestored: boolean): Promise<void> {
  const node = await startKafkaNode(context, { executable, settings: SETTINGS, ...(!isRestored && { directory }) })
  const ctl = (...words: readonly string[]) =>
    done(runCommand(['ctl', ...words, '--set', `http_port=${node.process.httpPort}`, '--set', `admin.password=${PASSWORD}`], executable))
  const wire = await WireClient.connect(context, node.kafkaPort)
  const [kept, deleted] = [await new TopicClient(wire, 'kept').create(4), await new TopicClient(wire, 'deleted').create(4)]
  for (const sequence of [0, 2])
    for (const index of [0, 1, 2, 3])
      for (const topic of [kept, deleted])
        await topic.produce(index, [`v${sequence}`, `v${sequence + 1}`], { producer: PRODUCER, sequence })
  assert.deepEqual([await kept.deleteBefore(1, 3), await kept.deleteBefore(2, 4)], [3, 4])
  await ctl('kafka-topics', 'delete', 'deleted', '--yes')
  const file = `${temporaryDirectory(context)}/backup`
  if (isRestored) await ctl('backup', file)
  assert.equal(await node.process.stop(), 0)
  if (isRestored) await done(runCommand(['restore', file, ...[...SETTINGS, `data_path=${directory}`].flatMap((one) => ['--set', one])]))
}

for (const [origin, isReleased, isRestored] of [
  ['a restore', false, true],
  ["release 0.4.0's data", true, false],
  ["a restore of release 0.4.0's backup", true, true],
] as const)
  test(`new replicas get the shared partitions of ${origin}`, async (context) => {
    const executable = isReleased ? buildReleased(RELEASE_0_4_0).executable : EXECUTABLE
    const ports = [await freePort(), await freePort(), await freePort()]
    const cluster = await MetaCluster.start(context, {
      nodes: 1,
      settings: [ALL_ROLES, ...SETTINGS],
      settingsOf: (node) => [`kafka.port=${ports[node - 1]}`],
      prepare: (directory) => prepare(context, directory, executable, isRestored),
    })
    const clientOf = async (node: number) => new TopicClient(await WireClient.connect(context, ports[node - 1] ?? 0), 'kept')
    const first = await clientOf(1)
    await eventually(async () => assert.equal(await first.produce(3, ['v4'], { producer: PRODUCER, sequence: 4 }), 4))
    for (const node of [2, 3]) {
      await cluster.spawnJoiner(node, 1)
      await cluster.mustCtl('add', String(node), cluster.addressOf(node))
    }
    await cluster.mustCtl('promote', '2', '3')
    await cluster.mustCtl('wait')
    await eventually(async () => {
      for (const { group, voters } of await cluster.status(2)) assert.equal(voters.length, 3, `group ${group}`)
    })
    await cluster.process(1).kill()

    const all = ['0:v0', '1:v1', '2:v2', '3:v3']
    for (const node of [2, 3]) {
      const kept = await clientOf(node)
      const read = () => Promise.all([0, 1, 2, 3].map((index) => kept.readAll(index)))
      await eventually(async () => assert.deepEqual(await read(), [all, ['3:v3'], [], [...all, '4:v4']]))
      assert.equal(await kept.produce(0, ['v2', 'v3'], { producer: PRODUCER, sequence: 2 }), 2, 'a retry is a duplicate')
      const replay = ['-p', String(cluster.process(node).port), '-V', '5', '-D', 'subscribe', 'user-property', 'replay-from', 'earliest']
      const topics = await linesOf('mosquitto_sub', ['-h', '127.0.0.1', ...replay, '-q', '1', '-t', '+', '-F', '%t', '-C', '10'])
      assert.deepEqual(new Set(topics), new Set(['kept']))
    }
    assert.equal(await (await clientOf(3)).produce(2, ['next'], { producer: PRODUCER, sequence: 4 }), 4)
  })
