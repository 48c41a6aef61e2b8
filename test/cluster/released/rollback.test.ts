// SPDX-License-Identifier: Apache-2.0
// A standalone node goes from each supported release to this one and back, as docs/operate/upgrading.md describes, and is then finalized.
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { RELEASES } from '#base/compatibility/table'
import * as schema from '#base/config/schema'
import { ctl } from '../amqp/admin-calls.ts'
import { tomlTable } from '../archives/real-stores.ts'
import { ConnectorApi } from '../connector-api.ts'
import { ProtocolTraffic } from '../protocol-traffic.ts'
import { EXECUTABLE, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { byTopic, publishAll, readStored } from '../transform/transform-fixture.ts'
import { RELEASE_0_2_0, RELEASED_COMMITS, type ReleasedCommit, ROLLING_UPGRADE_FROM, releaseAt } from './commits.ts'
import { buildReleased } from './program.ts'
import { statesOf } from './release-states.ts'
import { topicTables } from './stored-states.ts'

const programOf = (commit: string): string => buildReleased(commit, { withModules: true }).executable
const OVERRIDE = ['config', 'set', 'engine.retention.change_hold=1h']

const listing = (directory: string): readonly string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => {
    const { size, mtimeMs } = statSync(`${directory}/${name}`)
    return `${name} ${size} ${mtimeMs}`
  })

async function assertRefused(
  directory: string,
  launch = (executable: string) => ServerProcess.spawn({ directory, executable }),
): Promise<void> {
  const before = listing(directory)
  for (const commit of ROLLING_UPGRADE_FROM) {
    const refused = await launch(programOf(commit))
    assert.equal(await refused.exited, 1, refused.stderr)
    assert.match(refused.stderr, /by a newer version of RobustMQ|format version 1[01], .*run a newer one/)
    assert.deepEqual(listing(directory), before)
  }
}

for (const commit of ROLLING_UPGRADE_FROM)
  test(`every key that ${releaseAt(commit).name} does not know is listed`, async () => {
    const added = RELEASES.filter(({ version }) => version > releaseAt(commit).version).flatMap(({ addedKeys }) => addedKeys)
    const pathsOf = ({ SCHEMA, keysOf, tablesOf }: typeof schema): readonly string[] => [
      ...keysOf(SCHEMA).map(({ path }) => path),
      ...tablesOf(SCHEMA).flatMap(({ path, tables }) =>
        added.includes(path) ? path : Object.keys(tables.columns).map((name) => `${path}[].${name}`),
      ),
    ]
    const released = new Set(pathsOf(await import(new URL('../src/base/config/schema.js', pathToFileURL(programOf(commit))).href)))
    assert.deepEqual(
      pathsOf(schema)
        .filter((path) => !released.has(path))
        .sort(),
      added.toSorted(),
    )
  })

test('a new installation is final at once', async (context) => {
  const directory = temporaryDirectory(context)
  await (await ServerProcess.start({ directory, context })).kill()
  await assertRefused(directory)
})

for (const release of RELEASED_COMMITS.filter(({ commit }) => ROLLING_UPGRADE_FROM.includes(commit)))
  test(`an upgrade from ${releaseAt(release.commit).name} can be rolled back until it is finalized`, (context) =>
    rollBack(context, release))

async function rollBack(context: TestContext, release: ReleasedCommit): Promise<void> {
  const previous = programOf(release.commit)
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
  assert.equal(status.includes('until cluster.finalize_after is removed'), release.commit === RELEASE_0_2_0, status)
  if (release.commit === RELEASE_0_2_0)
    await assert.rejects(
      ctl(node.httpPort, ...OVERRIDE, 'topic=[{"filter": "a", "inherit": true}]'),
      /change_hold is available once the upgrade is finalized.*inherit is available once/s,
    )
  else for (const words of [OVERRIDE, ['config', 'unset', 'engine.retention.change_hold']]) await ctl(node.httpPort, ...words)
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

  await context.test('earlier releases then refuse the data, later backups and the archive, and change nothing', async () => {
    await assertRefused(directory)
    const empty = temporaryDirectory(context)
    await assertRefused(empty, (older) => runOn(empty, older, 'restore', `${files}/finalized`))
    await assertRefused(empty, (older) => runOn(empty, older, 'ctl', 'archive', 'restore'))
    await assertRefused(await restored(EXECUTABLE, 'restore', `${files}/finalized`))
  })
  await context.test('nothing was lost on the way, and what had to wait works', async () => {
    node = await start(EXECUTABLE)
    await Promise.all([traffic.verify(), ctl(node.httpPort, ...OVERRIDE)])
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
}
