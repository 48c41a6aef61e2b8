// SPDX-License-Identifier: Apache-2.0
// After every kind of restore, a user can do with a message what was possible before.
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { freePort, temporaryDirectory } from '../server-process.ts'
import { MESSAGE_USES, type User } from './message-uses.ts'
import { directoryArchive, Site } from './site.ts'

test('the uses of messages', { timeout: 900_000 }, async (context) => {
  const file = `${temporaryDirectory(context)}/node.backup`
  const config = stringify({
    archive: [directoryArchive('lake', temporaryDirectory(context)), directoryArchive('vault', temporaryDirectory(context))],
    backup: { archive: 'vault', interval: '1d' },
    topic: [
      { filter: 'logs/#', storage: 'external', archive: 'lake' },
      { filter: '#', archive: 'lake' },
    ],
  })
  const rocketmqPort = await freePort()
  const settings = [`rocketmq.port=${rocketmqPort}`]
  const original = await Site.start(context, config, { settings })
  // The point then has most messages as entries, and the file has them as state.
  await original.writePoint()
  const prepared = new Map<string, (user: User) => Promise<void>>()
  for (const [name, use] of Object.entries(MESSAGE_USES))
    await context.test(`are prepared: ${name}`, async (scope) => {
      prepared.set(name, await use.prepare({ site: original, scope, rocketmqPort }))
    })
  const point = await original.writePoint()
  await original.ctl('backup', file)
  await original.pack()
  await original.process.stop()

  const restores = {
    'a backup file': ['restore', file],
    'a recovery point': ['restore', '--archive', 'vault', '--point', point],
    archives: ['ctl', 'archive', 'restore'],
  }
  for (const [source, words] of Object.entries(restores))
    await context.test(`after a restore of ${source}`, async (step) => {
      const site = await Site.plan(step, config)
      await site.restore(...words)
      await site.start({ settings })
      for (const [name, use] of prepared)
        if (source !== 'archives' || MESSAGE_USES[name]?.isLocal !== true)
          await step.test(name, (scope) => use({ site, scope, rocketmqPort }))
      await site.process.stop()
    })
})
