// SPDX-License-Identifier: Apache-2.0
// Release 0.4.0 would deliver a queue without its packed messages, so none is packed until the upgrade is finalized.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stringify } from 'smol-toml'
import { range } from '../amqp/numbered-messages.ts'
import { publishIds, takeIds } from '../archives/queued-bodies.ts'
import { channelAt } from '../backups/rescued-queues.ts'
import { directoryArchive, pathsIn, Site } from '../backups/site.ts'
import { eventually, until } from '../eventually.ts'
import { EXECUTABLE, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const POLICY = { pattern: '^jobs$', definition: { archive: 'cold' } }

test('the policy key archive waits for finalization, also if 0.4.0 has imported it', async (context) => {
  const [cold, released] = [temporaryDirectory(context), buildReleased(RELEASE_0_4_0).executable]
  const archive = [{ ...directoryArchive('cold', cold), pack_bytes: '256KiB', pack_age: '1s' }]
  const config = stringify({ cluster: { finalize_after: 'never' }, archive, topic: [{ filter: 'marker', archive: 'cold' }] })
  const site = await Site.start(context, config, { executable: released })
  const restart = async (executable: string): Promise<void> => {
    await site.process.stop()
    await site.start({ executable })
  }
  const packs = (): number => pathsIn(cold).filter((path) => path.endsWith('.pack')).length
  const channel = await channelAt(site.ports.amqp)
  await channel.assertQueue('jobs')
  await publishIds(channel, 'jobs', 0, 800)
  await site.api.ask('POST', '/amqp/definitions', { policies: [{ vhost: '/', name: 'imported', ...POLICY }] })

  await restart(EXECUTABLE)
  await assert.rejects(site.api.ask('PUT', '/amqp/policies/deep', POLICY), /'archive' is available once the upgrade is finalized/)
  assert.doesNotMatch(JSON.stringify(await site.api.ask('GET', '/amqp/queues/jobs')), /"archive/)
  // The queue would have been packed before this topic, which waits for pack_age.
  await site.publish('marker', ['one'])
  await until(() => packs() > 0)
  assert.equal(packs(), 1)

  await restart(released)
  assert.deepEqual(await takeIds(await channelAt(site.ports.amqp), 'jobs', 200), range(0, 200))

  await restart(EXECUTABLE)
  await eventually(() => site.api.ask('POST', '/cluster/finalize'))
  await until(() => packs() > 1)
  assert.deepEqual(await takeIds(await channelAt(site.ports.amqp), 'jobs', 600), range(200, 800))
  await until(() => packs() === 1)
})
