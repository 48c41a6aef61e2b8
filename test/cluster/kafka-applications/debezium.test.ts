// SPDX-License-Identifier: Apache-2.0
// Kafka Connect in distributed mode, with Debezium's PostgreSQL connector as an exactly-once source.
import assert from 'node:assert/strict'
import { cpSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { classPath, JavaProcess, withoutJava } from '../java.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { linesOf } from '../kafka/kcat.ts'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { PASSWORD, startPostgresql } from '../sources/user-servers.ts'
import {
  byKey,
  committedRecords,
  KEYS,
  type KeyValue,
  numbered,
  PARTITIONS,
  propertiesText,
  SteadyInput,
  untilApplication,
} from './workload.ts'

const TOPIC = 'shop.public.counters'

/** Resolves once the worker's REST API is ready. */
async function startWorker(context: TestContext, bootstrap: string): Promise<{ readonly worker: JavaProcess; readonly url: string }> {
  const directory = temporaryDirectory(context)
  cpSync(dirname(classPath('debezium')), join(directory, 'plugins', 'debezium'), { recursive: true })
  const url = `http://127.0.0.1:${await freePort()}`
  const file = join(directory, 'worker.properties')
  const properties = {
    'bootstrap.servers': bootstrap,
    listeners: url,
    'group.id': 'connect',
    'config.storage.topic': 'connect-configs',
    'offset.storage.topic': 'connect-offsets',
    'status.storage.topic': 'connect-status',
    'key.converter': 'org.apache.kafka.connect.json.JsonConverter',
    'value.converter': 'org.apache.kafka.connect.json.JsonConverter',
    'key.converter.schemas.enable': false,
    'value.converter.schemas.enable': false,
    'exactly.once.source.support': 'enabled',
    'plugin.path': join(directory, 'plugins'),
    'plugin.discovery': 'service_load',
  }
  writeFileSync(file, propertiesText(properties))
  const main = 'org.apache.kafka.connect.cli.ConnectDistributed'
  const worker = JavaProcess.start(context, { classPath: classPath('kafka-connect'), main, args: [file] })
  await untilApplication(worker, 'the worker is healthy', async () => (await fetch(`${url}/health`).catch(() => undefined))?.ok === true)
  return { worker, url }
}

/** Reduces a change event to its row's id, its operation and the new value. */
function summarize({ key, value }: KeyValue): KeyValue {
  if (value === '') return { key: JSON.parse(key).id, value: 'tombstone' }
  const { op, after } = JSON.parse(value)
  return { key: JSON.parse(key).id, value: after === null ? op : `${op} ${after.n}` }
}

test('Debezium delivers the snapshot and each change once and in order while each node is killed', {
  skip: withoutJava,
}, async (context) => {
  const database = await startPostgresql(context, ['-c', 'wal_level=logical'])
  if (database === undefined) return
  const connection = `host=127.0.0.1 port=${database.port} user=robustmq password='${PASSWORD}' dbname=postgres`
  const sql = (statements: string): Promise<string[]> => linesOf('psql', ['-X', '-v', 'ON_ERROR_STOP=1', connection], statements)
  const rows = numbered(KEYS).map(({ key }) => key)
  await sql(`CREATE TABLE counters (id text PRIMARY KEY, n int); INSERT INTO counters VALUES ${rows.map((id) => `('${id}', -1)`)};`)
  const { cluster, bootstrap } = await startKafkaCluster(context)
  const { worker, url } = await startWorker(context, bootstrap)
  const config = {
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'exactly.once.support': 'required',
    'database.hostname': '127.0.0.1',
    'database.port': database.port,
    'database.user': 'robustmq',
    'database.password': PASSWORD,
    'database.dbname': 'postgres',
    'plugin.name': 'pgoutput',
    'topic.prefix': 'shop',
    'topic.creation.default.partitions': PARTITIONS,
    'topic.creation.default.replication.factor': 3,
  }
  const headers = { 'content-type': 'application/json' }
  const created = await fetch(`${url}/connectors/shop/config`, { method: 'PUT', headers, body: JSON.stringify(config) })
  assert.equal(created.status, 201, await created.text())
  const changeCount = async (): Promise<number> => (await committedRecords(bootstrap, TOPIC)).length - KEYS
  await untilApplication(worker, 'the snapshot is delivered', async () => (await changeCount()) >= 0)
  const input = new SteadyInput(context, {
    application: worker,
    write: (records) => sql(records.map(({ key, value }) => `UPDATE counters SET n = ${value} WHERE id = '${key}';`).join('\n')),
    processed: changeCount,
  })

  await input.killEachNode(cluster)
  const updates = await input.finish()
  await sql('DELETE FROM counters;')
  await untilApplication(worker, 'the deletions are delivered', async () => (await changeCount()) >= updates.length + 2 * KEYS)

  const history = [...byKey(updates)].map(([id, values]) => [id, ['r -1', ...values.map((n) => `u ${n}`), 'd', 'tombstone']] as const)
  assert.deepEqual(byKey((await committedRecords(bootstrap, TOPIC)).map(summarize)), new Map(history))
  const { connector, tasks } = JSON.parse(await (await fetch(`${url}/connectors/shop/status`)).text())
  assert.deepEqual([connector.state, tasks[0].state], ['RUNNING', 'RUNNING'])
})
