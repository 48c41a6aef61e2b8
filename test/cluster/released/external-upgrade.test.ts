// SPDX-License-Identifier: Apache-2.0
// External topics during a rolling upgrade from a release that cannot read pointers.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { must } from '#base/assert'
import { tomlTable } from '../archives/real-stores.ts'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { untilMetric } from '../process-figures.ts'
import { readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { temporaryDirectory } from '../server-process.ts'
import { ROLLING_UPGRADE_FROM } from './commits.ts'
import { buildReleased } from './program.ts'

const EXTERNAL = { storage: 'external', archive: 'lake' }

test('external storage is refused until the last node is upgraded, and nothing else stores its messages', async (context) => {
  const { executable } = buildReleased(must(ROLLING_UPGRADE_FROM[0], 'there is a release'))
  const lake = tomlTable('archive', { name: 'lake', type: 'directory', path: temporaryDirectory(context) })
  const settings = ['roles=meta,broker,engine', `admin.password=${PASSWORD}`]
  const cluster = await MetaCluster.start(context, { settings, config: lake, executable })
  const upgrade = async (node: number): Promise<void> => {
    await cluster.process(node).stop()
    await (await cluster.spawn(node)).untilReady()
  }
  await upgrade(1)
  const upgraded = cluster.process(1)
  await subscribeAndLeave(upgraded.port, 'reader', 1, 'plant/#')
  const api = await ConnectorApi.login(upgraded.httpPort)
  const setAtRunTime = (): Promise<unknown> => api.ask('PUT', '/topic-settings/logs', { settings: { filter: 'logs/#', ...EXTERNAL } })
  await assert.rejects(setAtRunTime(), /needs every node of the cluster to be upgraded first/)

  await upgraded.reload(lake + tomlTable('topic', { filter: 'plant/#', ...EXTERNAL }))
  const { client } = await RawClient.connectPatiently(upgraded.port, 'writer', { protocolVersion: 5 })
  const publish = async (payload: string): Promise<number | undefined> => {
    client.send({ cmd: 'publish', topic: 'plant/a', payload, qos: 1, dup: false, retain: false, messageId: 1 })
    return (await client.next('puback')).reasonCode
  }
  assert.equal(await publish('early'), 0x97)
  await upgraded.untilWritten('needs every node of the cluster to be upgraded first')

  for (const node of [2, 3]) await upgrade(node)
  await untilMetric(upgraded, 'robustmq_alarm{alarm="external_store"}', (value) => value === 0)
  await until(async () => (await publish('late')) === 0)
  await setAtRunTime()
  const received = await readAll(cluster.process(3).port, 'reader', (packets) => packets.length > 0)
  assert.deepEqual(
    received.map(({ payload }) => String(payload)),
    ['late'],
  )
})
