// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { temporaryDirectory } from '../server-process.ts'
import { Deployment } from './deployment.ts'
import { backupSection, directoryVault } from './stores.ts'

test('the empty nodes that wait to join a restored cluster outlast a restart of its first node', async (context) => {
  const cluster = await Deployment.start(context, 'combined', directoryVault(temporaryDirectory(context)) + backupSection())
  await cluster.writePoint()
  await cluster.destroy()
  cluster.beforeJoining = async () => {
    for (const node of [2, 3]) await cluster.process(node).untilWritten('waiting to be readmitted')
    await cluster.restartAlone(1)
  }
  await cluster.restoreAndStart('--take-over')
  await cluster.writePoint()
})
