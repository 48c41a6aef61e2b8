// SPDX-License-Identifier: Apache-2.0
// Backup of nodes under load, and restore, with the operator's commands.
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture } from '../operator-command.ts'
import { Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { storedStates, topicTables } from '../released/stored-states.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const PASSWORD = 'password of the test'
const ALL_ROLES = 'roles=meta,broker,engine'
const SMALL_FILES = 'engine.segment_bytes=1MiB'
/** Small, because these tests check stored data rather than throughput. */
const WINDOW = 20
const BEFORE_BACKUP = 300

interface Outcome {
  readonly code: number | string
  readonly stdout: string
  readonly stderr: string
}

async function run(...words: readonly string[]): Promise<Outcome> {
  const command = await ServerProcess.run(words)
  const code = await command.exited
  return { code, stdout: command.stdout, stderr: command.stderr }
}

async function logIn({ httpPort }: ServerProcess): Promise<string> {
  const login = await fetch(`http://127.0.0.1:${httpPort}/api/v1/login`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ username: 'admin', password: PASSWORD }),
  })
  return ((await login.json()) as { readonly token: string }).token
}

/** Runs `robustmq ctl` as a logged-in operator. */
async function ctl(node: ServerProcess, ...words: readonly string[]): Promise<Outcome> {
  const environment = { ROBUSTMQ_URL: `127.0.0.1:${node.httpPort}`, ROBUSTMQ_TOKEN: await logIn(node) }
  const command = await ServerProcess.run(['ctl', ...words], undefined, environment)
  const code = await command.exited
  return { code, stdout: command.stdout, stderr: command.stderr }
}

/** Asserts that every message acknowledged before the backup began is delivered in order. */
async function assertHeld(port: number, publisher: Publisher, acknowledged: ReadonlySet<number>): Promise<void> {
  const last = Math.max(...acknowledged)
  const sequenceOf = (payload: Buffer | string): number => Number(/:(\d+)\./.exec(payload.toString('latin1'))?.[1])
  const received = await readAll(port, 'reader of load', (messages) => messages.some(({ payload }) => sequenceOf(payload) >= last))
  const sequences = [...new Set(received.map(({ payload }) => sequenceOf(payload)))]
  assert.deepEqual(
    [...acknowledged].filter((sequence) => !sequences.includes(sequence)),
    [],
    `acknowledged messages of ${publisher.name} are missing`,
  )
  assert.deepEqual(
    sequences,
    sequences.toSorted((a, b) => a - b),
  )
}

test('a backup under load has every acknowledged message, and an incomplete backup is refused', async (context: TestContext) => {
  const files = temporaryDirectory(context)
  const options = { settings: [SMALL_FILES, `admin.password=${PASSWORD}`], config: topicTables(), context }
  const old = await ServerProcess.start({ ...options, directory: temporaryDirectory(context) })
  const states = storedStates('restored')
  for (const state of states) await state.write(old.port)
  await done(ctl(old, 'acl-rules', 'put', 'first', 'deny', 'all', 'a/#', '--user', 'nobody'))
  await subscribeAndLeave(old.port, 'reader of load', 1)
  const publisher = new Publisher('p1', { qos: 1, window: WINDOW, payloadBytes: 2000 })
  await publisher.connect(old.port)
  await publisher.untilAcknowledged(BEFORE_BACKUP)

  const acknowledged = new Set(publisher.acknowledged)
  const said = await done(ctl(old, 'backup', files))
  publisher.destroy()
  assert.match(said, /rules +1\n/)
  const [name = ''] = readdirSync(files)
  const backup = `${files}/${name}`
  assert.match(name, /\.backup$/)
  assert.equal(statSync(backup).mode & 0o777, 0o600)
  assert.match((await ctl(old, 'backup', backup)).stderr, /exists already/)
  await old.kill()

  await context.test('restoring a truncated or corrupt backup leaves an empty directory', async () => {
    const bytes = readFileSync(backup)
    writeFileSync(`${files}/cut`, bytes)
    truncateSync(`${files}/cut`, bytes.length - 1)
    bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1)
    writeFileSync(`${files}/changed`, bytes)
    const refused = async (file: string, problem: RegExp): Promise<void> => {
      const directory = temporaryDirectory(context)
      const { code, stderr } = await run('restore', `${files}/${file}`, '--set', `data_path=${directory}`)
      assert.equal(code, 1)
      assert.match(stderr, problem)
      assert.deepEqual(readdirSync(directory), [])
    }
    await Promise.all([refused('cut', /the backup is cut short/), refused('changed', /the backup is corrupt at byte/)])
  })

  const directory = temporaryDirectory(context)
  writeFileSync(`${directory}/restore.unfinished`, '')
  const broken = await ServerProcess.spawn({ ...options, directory })
  assert.equal(await broken.exited, 1)
  assert.match(broken.stderr, /run robustmq restore again/)
  await done(run('restore', backup, '--set', `data_path=${directory}`))
  assert.match((await run('restore', backup, '--set', `data_path=${directory}`)).stderr, /holds data already/)
  const restored = await ServerProcess.start({ ...options, directory })
  await assertHeld(restored.port, publisher, acknowledged)
  for (const state of states) await context.test(state.what, () => state.read(restored.port))
  assert.match(await done(ctl(restored, 'acl-rules')), /a\/#/)
  assert.equal(await restored.stop(), 0)
})

test('a backup of a cluster is restored to one node, which grows to three', { timeout: 600_000 }, async (context) => {
  const file = `${temporaryDirectory(context)}/cluster.backup`
  const settings = [ALL_ROLES, SMALL_FILES, 'engine.stripes=2', `admin.password=${PASSWORD}`]
  const old = await MetaCluster.start(context, { settings })
  await subscribeAndLeave(old.process(1).port, 'reader of load', 1)
  const publisher = new Publisher('p1', { qos: 1, window: WINDOW })
  await publisher.connect(old.process(1).port)
  await publisher.untilAcknowledged(BEFORE_BACKUP)
  const acknowledged = new Set(publisher.acknowledged)
  await done(ctl(old.process(3), 'backup', file))
  publisher.destroy()
  for (const node of old.nodes) await old.process(node).kill()

  const cluster = await MetaCluster.start(context, {
    nodes: 1,
    settings: settings.filter((setting) => !setting.startsWith('engine.stripes')),
    prepare: async (directory) => {
      await done(run('restore', file, '--set', `data_path=${directory}`))
      assert.ok(existsSync(directory))
    },
  })
  const joiners = [await cluster.spawnJoiner(4, 1), await cluster.spawnJoiner(5, 1)]
  for (const node of [4, 5]) await done(cluster.ctl('add', String(node), cluster.addressOf(node)))
  await done(cluster.ctl('promote', '4', '5'))
  for (const joiner of joiners) await joiner.untilReady()
  for (const { voters } of (await picture(cluster)).groups) assert.deepEqual(voters, [1, 4, 5])
  await cluster.process(1).kill()
  await assertHeld(cluster.process(5).port, publisher, acknowledged)
})
