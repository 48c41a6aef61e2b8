// SPDX-License-Identifier: Apache-2.0
// Partition logs behave like other logs: offline MQTT sessions get their messages, and backups include them.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { readAll, subscribeAndLeave } from '../../publisher.ts'
import { ServerProcess, temporaryDirectory } from '../../server-process.ts'
import { startKafkaNode } from '../kafka-nodes.ts'

const PASSWORD = 'password of the test'
const FILTERS = ['orders', '+', '$share/billing/orders']

async function backUp({ httpPort }: ServerProcess, file: string): Promise<void> {
  const api = `http://127.0.0.1:${httpPort}/api/v1`
  const body = JSON.stringify({ username: 'admin', password: PASSWORD })
  const login = await fetch(`${api}/login`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  const { token } = (await login.json()) as { readonly token: string }
  const backup = await fetch(`${api}/backup`, { headers: { authorization: `Bearer ${token}` } })
  assert.equal(backup.status, 200)
  writeFileSync(file, Buffer.from(await backup.arrayBuffer()))
}

test('after a restore, offline sessions and a shared subscription get the records of all partitions', async (context) => {
  const node = await startKafkaNode(context, { settings: [`admin.password=${PASSWORD}`] })
  for (const [at, filter] of FILTERS.entries()) await subscribeAndLeave(node.process.port, `away-${at}`, 1, filter)
  const kafka = new Kafka({ brokers: [node.bootstrap], logLevel: logLevel.NOTHING, connectionTimeout: 30_000 })
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })]
  await admin.createTopics({ topics: [{ topic: 'orders', numPartitions: 3 }], timeout: 30_000 })
  await producer.connect()
  const values = ['0a', '0b', '1a', '1b', '2a', '2b']
  await producer.send({ topic: 'orders', messages: values.map((value) => ({ partition: Number(value[0]), value })) })
  await Promise.all([admin.disconnect(), producer.disconnect()])

  const [file, directory] = [`${temporaryDirectory(context)}/backup`, temporaryDirectory(context)]
  await backUp(node.process, file)
  await node.process.kill()
  const restore = await ServerProcess.run(['restore', file, '--set', `data_path=${directory}`])
  assert.equal(await restore.exited, 0, restore.stderr)
  const restored = await startKafkaNode(context, { directory })
  for (const [at, filter] of FILTERS.entries()) {
    const received = await readAll(restored.process.port, `away-${at}`, ({ length }) => length >= values.length)
    assert.deepEqual(
      received.map(({ topic, payload }) => `${topic} ${payload}`).sort(),
      values.map((value) => `orders ${value}`),
      filter,
    )
  }
})
