// SPDX-License-Identifier: Apache-2.0
// A failing store raises the alarm and blocks no client, and backups resume unaided.
import assert from 'node:assert/strict'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { SmallDisk } from '../disk/fault-disk.ts'
import { eventually, until } from '../eventually.ts'
import { done, refused } from '../operator-command.ts'
import { metric } from '../process-figures.ts'
import { ProtocolTraffic } from '../protocol-traffic.ts'
import { Deployment } from './deployment.ts'
import { backupSection, directoryVault, startS3Vault } from './stores.ts'

/** A node with backups and clients of all protocols. */
async function startBusyNode(context: TestContext, vault: string) {
  let node = await Deployment.start(context, 'standalone', vault + backupSection())
  const traffic = new ProtocolTraffic(context, 'busy', () => [node.broker])
  await traffic.progress()
  await node.untilNextPoint()
  return {
    node,
    /** `heal` runs once the alarm is raised, and the clients have made progress since. */
    async assertOutage(cause: RegExp, heal: () => unknown): Promise<void> {
      await traffic.during(async () => {
        await eventually(async () => assert.match((await node.alarm()) ?? '', cause))
        assert.equal((await node.status()).state, 'failing')
        assert.ok((await metric(node.process(), 'robustmq_backup_age_seconds')) > 3)
      }, 200)
      await heal()
      await node.untilNextPoint()
      await until(async () => (await node.alarm()) === undefined)
    },
    /** The last point that the node wrote by itself has all that the clients have sent. */
    async assertRestorable(): Promise<void> {
      // The first of these may have begun before the last message.
      for (let points = 0; points < 2; points++) await node.untilNextPoint()
      await node.destroy()
      node = await Deployment.plan(context, 'standalone', vault)
      await node.restoreAndStart('--take-over')
      await traffic.progress()
      await traffic.verify()
    },
  }
}

test('an S3 server that fails', async (context) => {
  const vault = await startS3Vault(context)
  if (vault === undefined) return
  const { proxy } = vault
  const { node, assertOutage, assertRestorable } = await startBusyNode(context, vault.table)

  await context.test('is slow', async () => {
    proxy.inject({ kind: 'delay', ms: 15_000 })
    await assertOutage(/no complete recovery point for \d+s: a point takes longer than backup.interval: archive 'vault'/, () =>
      proxy.heal(),
    )
  })
  await context.test('is down', async () => {
    proxy.inject({ kind: 'stop' })
    await assertOutage(/no recovery point could be written: .*vault/, async () => {
      await refused(node.ctl('backups', 'list'), /the recovery points cannot be listed: .*vault/)
      proxy.heal()
    })
  })
  await context.test('and nothing is missing afterwards', assertRestorable)
})

test('a directory that fails', async (context) => {
  const disk = SmallDisk.mount(context, 32)
  if (disk === undefined) return context.skip('mounting a file system needs root')
  const { node, assertOutage, assertRestorable } = await startBusyNode(context, directoryVault(disk.directory))

  await context.test('is full', async () => {
    disk.fill()
    await assertOutage(/no recovery point could be written: .*(full|space)/, async () => {
      await refused(node.ctl('backups', 'now'), /no recovery point could be written/)
      assert.match(await done(node.restore(['--check'])), /the point is intact/)
      disk.clear()
    })
  })
  await context.test('is emptied, and so counts as unmounted until its marker is back', async () => {
    for (const name of readdirSync(disk.directory)) rmSync(`${disk.directory}/${name}`, { recursive: true, maxRetries: 10 })
    await assertOutage(/has lost its archive marker/, () => writeFileSync(`${disk.directory}/+robustmq-archive`, ''))
    await node.process().untilWritten('is missing')
  })
  await context.test('and nothing is missing afterwards', assertRestorable)
})
