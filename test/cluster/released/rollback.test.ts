// SPDX-License-Identifier: Apache-2.0
// A standalone node goes from the previous release to this one and back, as docs/operate/upgrading.md describes, and is then finalized.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ctl } from '../amqp/admin-calls.ts'
import { tomlTable } from '../archives/real-stores.ts'
import { ConnectorApi } from '../connector-api.ts'
import { ProtocolTraffic } from '../protocol-traffic.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { byTopic, publishAll, readStored } from '../transform/transform-fixture.ts'
import { PREVIOUS_RELEASE, RELEASED_COMMITS, releaseAt } from './commits.ts'
import { listing } from './data-listing.ts'
import { buildReleased } from './program.ts'
import { statesOf } from './release-states.ts'
import { topicTables } from './stored-states.ts'

const release = RELEASED_COMMITS.find(({ commit }) => commit === PREVIOUS_RELEASE) ?? assert.fail('the release is listed')
const previous = buildReleased(PREVIOUS_RELEASE).executable

async function assertRefused(
  directory: string,
  launch = (executable: string) => ServerProcess.spawn({ directory, executable }),
): Promise<void> {
  const before = listing(directory)
  const refused = await launch(previous)
  assert.equal(await refused.exited, 1, refused.stderr)
  assert.match(refused.stderr, /by a newer version of RobustMQ|format version 12, .*run a newer one/)
  assert.deepEqual(listing(directory), before)
}

test('a new installation is final at once', async (context) => {
  const directory = temporaryDirectory(context)
  await (await ServerProcess.start({ directory, context })).kill()
  await assertRefused(directory)
})

test('an upgrade can be rolled back until it is finalized', async (context) => {
  const [directory, files] = [temporaryDirectory(context), temporaryDirectory(context)]
  const { states, settings, listeners } = await statesOf(context, release, 'killed')
  const config =
    tomlTable('archive', { name: 'cold', type: 'directory', path: temporaryDirectory(context) }) +
    tomlTable('topic', { filter: 'steps', archive: 'cold' }) +
    topicTables()
  const start = (executable: string, ...more: readonly string[]) =>
    ServerProcess.start({ directory, config, context, executable, settings: [...settings, ...more] })
  const runOn = (path: string, executable: string, ...words: readonly string[]) =>
    ServerProcess.run([...words, '--config', `${directory}/config.toml`, '--set', `data_path=${path}`], executable)
  const restored = async (executable: string, ...words: readonly string[]): Promise<string> => {
    const path = temporaryDirectory(context)
    const command = await runOn(path, executable, ...words)
    assert.equal(await command.exited, 0, command.stderr)
    return path
  }
  const stepsAt = async ({ httpPort }: ServerProcess) => byTopic(await readStored(await ConnectorApi.login(httpPort), 'steps'))['steps']
  let node = await start(previous)
  const traffic = new ProtocolTraffic(context, 'rollback', () => [{ ...listeners, process: node }])
  const write = (step: string) => Promise.all([traffic.progress(), publishAll(node.port, [['steps', step]])])
  await write('released')
  assert.equal(await node.stop(), 0)

  node = await start(EXECUTABLE, 'cluster.finalize_after=never')
  const status = await ctl(node.httpPort, 'cluster', 'upgrade-status')
  assert.ok(status.includes(`rollback to ${releaseAt(release.commit).name} is possible`), status)
  await write('upgraded')
  await ctl(node.httpPort, 'backup', `${files}/unfinalized`)
  for (const state of states) await state.write(node)
  await node.kill()

  node = await start(previous)
  for (const state of states) await context.test(`the previous release reads ${state.what}`, () => state.read(node))
  await write('rolled back')
  assert.equal(await node.stop(), 0)

  node = await start(EXECUTABLE)
  await ctl(node.httpPort, 'archive', 'snapshot')
  const fromArchive = await restored(previous, 'ctl', 'archive', 'restore')
  await ctl(node.httpPort, 'cluster', 'finalize')
  await ctl(node.httpPort, 'backup', `${files}/finalized`)
  await ctl(node.httpPort, 'archive', 'snapshot')
  await write('finalized')
  await node.kill()

  await context.test('the previous release then refuses the data, later backups and the archive, and changes nothing', async () => {
    await assertRefused(directory)
    const empty = temporaryDirectory(context)
    await assertRefused(empty, (older) => runOn(empty, older, 'restore', `${files}/finalized`))
    await assertRefused(empty, (older) => runOn(empty, older, 'ctl', 'archive', 'restore'))
    await assertRefused(await restored(EXECUTABLE, 'restore', `${files}/finalized`))
  })
  await context.test('nothing was lost on the way', async () => {
    node = await start(EXECUTABLE)
    await traffic.verify()
    assert.deepEqual(await stepsAt(node), ['released', 'upgraded', 'rolled back', 'finalized'])
    await node.kill()
  })
  await context.test('the previous release restores an earlier backup and archive', async () => {
    for (const [path, steps] of [
      [await restored(previous, 'restore', `${files}/unfinalized`), ['released', 'upgraded']],
      [fromArchive, ['released', 'upgraded', 'rolled back']],
    ] as const) {
      const copy = await ServerProcess.start({ directory: path, config, settings, context, executable: previous })
      assert.deepEqual(await stepsAt(copy), steps)
      await copy.kill()
    }
  })
})
