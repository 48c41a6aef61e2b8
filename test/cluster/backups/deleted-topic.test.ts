// SPDX-License-Identifier: Apache-2.0
// A point is a base and the entries since, so a deletion reaches it only as an entry.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { eventually } from '../eventually.ts'
import { temporaryDirectory } from '../server-process.ts'
import { directoryArchive, Site } from './site.ts'

for (const storage of ['rocksdb', 'segment'])
  test(`a point of a standalone node lacks the ${storage} messages that were deleted after its base`, async (context) => {
    const config = stringify({
      engine: { default_storage: storage },
      archive: [directoryArchive('vault', temporaryDirectory(context))],
      backup: { archive: 'vault' },
    })
    const original = await Site.start(context, config)
    for (const topic of ['deleted', 'reused', 'kept']) await original.publish(topic, [`old of ${topic}`])
    await original.writePoint()
    for (const topic of ['deleted', 'reused']) await original.api.ask('DELETE', `/topics/${topic}`)
    await original.publish('reused', ['new of reused'])
    const point = await original.writePoint()

    const copy = await Site.plan(context, config)
    await copy.restore('restore', '--archive', 'vault', '--point', point, '--trial')
    await copy.start()
    const stored = () => Promise.all(['deleted', 'reused', 'kept'].map((topic) => copy.stored(topic)))
    await eventually(async () => assert.deepEqual(await stored(), [[], ['new of reused'], ['old of kept']]), { timeoutMs: 20_000 })
  })
