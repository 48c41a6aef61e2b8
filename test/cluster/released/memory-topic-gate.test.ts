// SPDX-License-Identifier: Apache-2.0
// Release 0.4.0 would store the records of a Kafka topic in memory on disk, from offset 0, so such a topic waits for the finalization.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

test('robustmq.storage is refused until the upgrade is finalized, and a rollback works meanwhile', async (context) => {
  const [directory, released] = [temporaryDirectory(context), buildReleased(RELEASE_0_4_0).executable]
  let node: ServerProcess | undefined
  const start = async (executable: string): Promise<ConnectorApi> => {
    await node?.stop()
    const settings = [`admin.password=${PASSWORD}`, 'cluster.finalize_after=never']
    node = await ServerProcess.start({ directory, context, executable, settings })
    return await ConnectorApi.login(node.httpPort)
  }
  let api = await start(released)
  const create = () => api.ask('POST', '/kafka/topics', { name: 'ticks', settings: { 'robustmq.storage': 'memory' } })
  const produce = (name: string) => api.ask('POST', `/kafka/topics/${name}/messages`, { payload: 'a' })
  await api.ask('POST', '/kafka/topics', { name: 'orders' })

  api = await start(EXECUTABLE)
  await assert.rejects(create, /once the upgrade is finalized/)
  await assert.rejects(
    api.ask('PATCH', '/kafka/topics/orders', { settings: { 'robustmq.storage': 'disk' } }),
    /once the upgrade is finalized/,
  )
  assert.deepEqual(await produce('orders'), { partition: 0, offset: 0 })

  api = await start(released)
  assert.deepEqual(await produce('orders'), { partition: 0, offset: 1 })

  api = await start(EXECUTABLE)
  await eventually(() => api.ask('POST', '/cluster/finalize'))
  await eventually(create)
  assert.deepEqual(await produce('ticks'), { partition: 0, offset: 0 })
})
