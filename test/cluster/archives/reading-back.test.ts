// SPDX-License-Identifier: Apache-2.0
// Three nodes archive messages while the archive and the nodes fail. Every kind of reader can read them back.
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { linesOf, runKcat } from '../kafka/kcat.ts'
import { fetchText, untilMetric } from '../process-figures.ts'
import { assertDelivery, lastReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { type ServerProcess, temporaryDirectory } from '../server-process.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=2', 'engine.retention.check_interval=1s']
const ORDERS = Array.from({ length: 50 }, (_, at) => `order ${at}`)
const STORED = 'robustmq_engine_stored_bytes{storage="segment"}'

const configOf = (path: string): string => `
[[archive]]
name = "cold"
type = "directory"
path = "${path}"
pack_bytes = "32KiB"
pack_age = "1s"

[[topic]]
filter = "load/#"
archive = "cold"
keep_local = "1s"

[[kafka.topic]]
name = "load"
filter = "load/#"
`

async function untilWarned(nodes: readonly ServerProcess[], warning: RegExp): Promise<void> {
  await until(async () => {
    const answers = await Promise.all(nodes.map((node) => fetchText(node, '/health/ready')))
    return answers.some(({ text }) => warning.test(text))
  })
}

test('an archive behind three nodes', { timeout: 900_000 }, async (context) => {
  const path = `${temporaryDirectory(context)}/cold`
  renameSync(temporaryDirectory(context), path)
  const setDown = (isDown: boolean): void => renameSync(isDown ? path : `${path}.away`, isDown ? `${path}.away` : path)
  const { cluster, bootstrap } = await startKafkaCluster(context, { config: configOf(path), settings: SETTINGS })
  const all = (): readonly ServerProcess[] => cluster.nodes.map((node) => cluster.process(node))
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
  await runKcat(bootstrap, '-P -t orders -z lz4 -X enable.idempotence=true', `${ORDERS.join('\n')}\n`)
  await api.ask('PUT', '/topic-settings/orders', { settings: { filter: 'orders', archive: 'cold', keep_local: '1s' } })
  for (const clientId of ['away', 'patient', 'afar']) await subscribeAndLeave(cluster.process(2).port, clientId, 1)

  const publisher = new Publisher('p1', { qos: 2, window: 5, payloadBytes: 300 })
  await publisher.connect(cluster.process(1).port)
  await publisher.untilAcknowledged(300)
  setDown(true)
  await untilWarned(all(), /fails at writing.*'cold'/)
  await cluster.process(3).kill()
  await publisher.untilAcknowledged(publisher.acknowledged.size + 200)
  setDown(false)
  await (await cluster.spawn(3)).untilReady()
  publisher.destroy()
  await publisher.finish(cluster.process(2).port)
  for (const node of all()) await untilMetric(node, STORED, (bytes) => bytes === 0)
  const assertAll = async (port: number, clientId: string): Promise<void> => {
    const received = await readAll(port, clientId, lastReached([publisher]))
    assertDelivery([publisher], received, { qos: 2 })
  }

  await context.test(
    'a session that resumes during an archive outage stays connected, can publish, and gets its backlog afterwards',
    async () => {
      setDown(true)
      const { client } = await RawClient.connect(cluster.process(3).port, 'patient', { clean: false })
      await untilWarned([cluster.process(3)], /fails at reading/)
      client.send({ cmd: 'publish', topic: 'status', payload: 'here', qos: 1, dup: false, retain: false, messageId: 1 })
      await client.next('puback')
      setDown(false)
      assert.match((await client.next('publish')).payload.toString('latin1'), /^p1:1\./)
      client.destroy()
      await assertAll(cluster.process(1).port, 'patient')
    },
  )

  await context.test('sessions read archived messages on an engine and on a broker-only node', async () => {
    await assertAll(cluster.process(2).port, 'away')
    const broker = await cluster.spawnBroker('front')
    await broker.untilReady()
    await assertAll(broker.port, 'afar')
  })

  await context.test('replay from a time', async () => {
    const from = ['-D', 'subscribe', 'user-property', 'replay-from', '2020-01-01T00:00:00Z']
    const words = ['-p', String(cluster.process(1).port), '-V', '5', '-q', '1', '-t', 'load/+', '-C', String(publisher.sent), '-F', '%t']
    assert.equal((await linesOf('mosquitto_sub', [...words, ...from])).length, publisher.sent)
  })

  await context.test('Kafka consumers read a topic and a view to the end', async () => {
    assert.deepEqual(await runKcat(bootstrap, '-C -t orders -o beginning -e -q'), ORDERS)
    assert.deepEqual(await runKcat(bootstrap, '-C -t orders -o s@1 -e -q'), ORDERS)
    assert.equal((await runKcat(bootstrap, '-C -t load -o beginning -e -q -f %o\\n')).length, publisher.sent)
  })
})
