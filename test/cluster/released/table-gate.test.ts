// SPDX-License-Identifier: Apache-2.0
// Release 0.4.0 knows neither the table format nor the batch that a table saves in its progress, so a table waits for the finalization.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

test('format = "table" is refused until the upgrade is finalized', async (context) => {
  const options = {
    directory: temporaryDirectory(context),
    context,
    settings: [`admin.password=${PASSWORD}`, 'cluster.finalize_after=never'],
  }
  await (await ServerProcess.start({ ...options, executable: buildReleased(RELEASE_0_4_0).executable })).stop()
  const api = await ConnectorApi.login((await ServerProcess.start({ ...options, executable: EXECUTABLE })).httpPort)
  const setFormat = (format: string) => api.set('lake', { type: 'directory', filter: 'plant/#', batch_time: '10ms', format })

  await assert.rejects(setFormat('table'), /once the upgrade is finalized/)
  await setFormat('parquet')
  await assert.rejects(setFormat('table'), /once the upgrade is finalized/)
  await api.remove('lake')

  await eventually(() => api.ask('POST', '/cluster/finalize'))
  await eventually(() => setFormat('table'))
  await api.ask('POST', '/publish', { topic: 'plant/1', payload: '{}', qos: 1 })
  await api.until('lake', ({ written }) => written === 1)
})
