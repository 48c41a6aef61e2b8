// SPDX-License-Identifier: Apache-2.0
// Real producers and consumer groups on shared partitions, through brokers that store nothing. kills.test.ts has them on three nodes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetaCluster } from '../../meta-cluster.ts'
import { freePort } from '../../server-process.ts'
import { CONFLUENT_PROGRAM, KAFKA_PYTHON_PROGRAM, type Line, PARTITIONS, SEEK_OFFSET, SteadyClients } from '../steady-clients.ts'

test('consumer groups on shared partitions with split roles', { timeout: 900_000 }, async (parent) => {
  const settings = ['engine.stripes=2', 'kafka.default_model=shared', `kafka.default_partitions=${PARTITIONS.length}`]
  const cluster = await MetaCluster.startLayout(parent, { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }, { settings })
  const port = await freePort()
  await (await cluster.spawnBroker('broker', { settings: [...settings, `kafka.port=${port}`] })).untilReady()
  for (const [topic, program, engine] of [
    ['confluent-kafka', CONFLUENT_PROGRAM, 2],
    ['kafka-python', KAFKA_PYTHON_PROGRAM, 3],
  ] as const)
    await parent.test(`${topic} gets each message at its offset, across a rebalance and the loss of an engine`, async (context) => {
      const clients = new SteadyClients(context, program, { bootstrap: `127.0.0.1:${port}`, topic, roundMs: 50, codecs: ['none', 'gzip'] })
      await clients.untilProgress()
      clients.changeGroup('join')
      await cluster.process(engine).kill()
      await clients.untilProgress()
      await (await cluster.spawnJoiner(engine, 1)).untilReady()
      await clients.until(({ kind, partition, offset }) => kind === 'consumed' && partition === PARTITIONS.at(-1) && offset > SEEK_OFFSET)
      await clients.finish()
      for (const partition of PARTITIONS) {
        const placed = (kind: Line['kind']): readonly string[] =>
          clients.lines(kind, partition).map(({ offset, number }) => `${offset}: ${number}`)
        const wanted = clients.lines('sent', partition).map(({ number }, offset) => `${offset}: ${number}`)
        assert.deepEqual([placed('stored'), placed('acknowledged')], [wanted, wanted])
        assert.deepEqual(new Set(placed('consumed')), new Set(wanted))
      }
    })
})
