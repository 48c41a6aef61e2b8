// SPDX-License-Identifier: Apache-2.0
// Release 0.4.0 knows neither mirrors nor the topic configs of Kafka 4.4, and can take over until the upgrade is finalized.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

test('a kafka-mirror and a new topic config are stored only once the upgrade is finalized', async (context) => {
  const options = {
    directory: temporaryDirectory(context),
    context,
    settings: [`admin.password=${PASSWORD}`, 'cluster.finalize_after=never', `kafka.port=${await freePort()}`],
  }
  await (await ServerProcess.start({ ...options, executable: buildReleased(RELEASE_0_4_0).executable })).stop()
  const api = await ConnectorApi.login((await ServerProcess.start(options)).httpPort)
  const mirror = { type: 'kafka-mirror', brokers: `127.0.0.1:${await freePort()}`, filter: '*' }

  await assert.rejects(api.set('old', mirror), /: 409 .*once the upgrade is finalized/)
  const createTopic = () => api.ask('POST', '/kafka/topics', { name: 'orders', settings: { 'max.decompressed.message.bytes': '1000' } })
  await assert.rejects(createTopic(), /max.decompressed.message.bytes is available once the upgrade is finalized/)

  await eventually(() => api.ask('POST', '/cluster/finalize'))
  await eventually(() => api.set('old', mirror))
  await createTopic()
})
