// SPDX-License-Identifier: Apache-2.0
// Rebuilding a cluster from a sole survivor, as docs/operate/recovery.md describes it.
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { type CommandOutcome, MetaCluster } from '../meta-cluster.ts'
import { done, refused } from '../operator-command.ts'
import { Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const ALL_ROLES = 'roles=meta,broker,engine'
const ONE_STRIPE = 'engine.stripes=1'
const OWN_LOGS = '[[topic]]\nfilter = "own/#"\nmodel = "independent"\n'
const TOPICS = ['own/a', 'shared/a']

const start = (words: readonly string[], settings: readonly string[]): Promise<ServerProcess> =>
  ServerProcess.run([...words, ...settings.flatMap((setting) => ['--set', setting])])

async function run(words: readonly string[], settings: readonly string[]): Promise<CommandOutcome> {
  const command = await start(words, settings)
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

const settingsOf = (cluster: MetaCluster, node: number): readonly string[] => [
  ALL_ROLES,
  `node_id=${node}`,
  `data_path=${cluster.directoryOf(node)}`,
  `grpc_port=${cluster.addressOf(node).split(':')[1]}`,
  `meta_addrs=${cluster.nodes.map((id) => `${id}=${cluster.addressOf(id)}`).join(',')}`,
  'cluster.secret=a_secret_of_this_test',
]

async function publish({ port }: ServerProcess, payload: string): Promise<void> {
  const { client } = await RawClient.connectPatiently(port, 'sensor')
  for (const topic of TOPICS) {
    client.send({ cmd: 'publish', topic, payload, qos: 1, dup: false, retain: true, messageId: 1 })
    await client.next('puback')
  }
  await client.disconnect()
}

/** The persistent session has exactly these payloads waiting in each topic. */
async function assertBacklog({ port }: ServerProcess, clientId: string, payloads: readonly string[]): Promise<void> {
  const received = await readAll(port, clientId, (all) => all.filter(({ retain }) => !retain).length >= payloads.length * TOPICS.length)
  for (const topic of TOPICS)
    assert.deepEqual(
      received.filter((one) => one.topic === topic && !one.retain).map(({ payload }) => String(payload)),
      payloads,
    )
}

const assertRetained = ({ port }: ServerProcess, payload: string): Promise<void> =>
  eventually(async () => {
    const { client } = await RawClient.connectPatiently(port, 'dashboard')
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: '+/a', qos: 0 }] })
    await client.next('suback')
    for (const _ of TOPICS) assert.equal(String((await client.next('publish')).payload), payload)
    await client.disconnect()
  })

test('one of three nodes survives', { timeout: 600_000 }, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: [ALL_ROLES, ONE_STRIPE], config: OWN_LOGS })
  const settings = settingsOf(cluster, 1)
  const directory = cluster.directoryOf(1)
  const identity = readFileSync(`${directory}/identity`)
  await subscribeAndLeave(cluster.process(1).port, 'archive', 1, '+/a')
  await subscribeAndLeave(cluster.process(1).port, 'reader', 1)
  await publish(cluster.process(1), 'before')
  // From here on, whatever is acknowledged is in the log of node 1, even if that node never hears of the commit.
  await cluster.process(3).stop()

  await context.test('the command refuses while there is a quorum, or it cannot tell', async () => {
    await refused(run(['recover'], settings), /the cluster has a quorum \(nodes 1, 2 of 1, 2, 3\)/)
    await refused(run(['recover'], settingsOf(cluster, 3)), /the cluster has a quorum/)
    await refused(run(['recover'], [...settings, 'cluster.secret=not_the_secret_of_this_test']), /cannot tell whether there is a quorum/)
  })

  const publisher = new Publisher('p1', { qos: 1, window: 20 })
  await publisher.connect(cluster.process(2).port)
  await publisher.untilAcknowledged(300)
  await Promise.all([1, 2].map((node) => cluster.process(node).kill()))
  publisher.destroy()
  const survivor = await cluster.spawn(1)

  await context.test('the survivor, restarted without a quorum, serves a backup that includes per-topic logs', async (inner) => {
    const [file, target] = [`${temporaryDirectory(inner)}/last.backup`, temporaryDirectory(inner)]
    const local = [...settings, `http_port=${survivor.httpPort}`]
    await survivor.untilWritten('waiting for a')
    await refused(run(['ctl', 'backup', file], local), /asItIs/)
    await done(run(['ctl', 'backup', file, '--as-it-is'], local))
    await done(run(['restore', file], [`data_path=${target}`]))
    await assertBacklog(await ServerProcess.start({ directory: target, config: OWN_LOGS, context: inner }), 'archive', ['before'])
  })

  await context.test('the running node ends, and its next start finishes a command that was killed', async () => {
    process.kill(survivor.pid, 'SIGSTOP')
    const command = await start(['recover'], settings)
    await eventually(() => assert.ok(existsSync(`${directory}/recovery/requested`)))
    await command.kill()
    process.kill(survivor.pid, 'SIGCONT')
    await survivor.exited
    assert.match(survivor.stderr, /stopped by "robustmq recover"/)

    const rebuilt = await cluster.spawn(1)
    await rebuilt.untilReady()
    assert.match(readFileSync(`${directory}/recovery/report.txt`, 'utf8'), /"own\/a": kept up to offset 1, .*\nMay be lost/)
    const kept = readdirSync(directory).find((name) => name.startsWith('before-recovery-'))
    assert.deepEqual(readFileSync(`${directory}/${kept}/identity`), identity)
    const received = await readAll(rebuilt.port, 'reader', (all) => all.length >= publisher.acknowledged.size)
    const sequences = new Set(received.map(({ payload }) => Number(/:(\d+)/.exec(String(payload))?.[1])))
    assert.deepEqual(
      [...publisher.acknowledged].filter((sequence) => !sequences.has(sequence)),
      [],
    )
  })

  await context.test('old members that return do not disturb the recovered node, even as a quorum', async () => {
    const old = await Promise.all([cluster.spawn(2), cluster.spawn(3)])
    for (const node of old) await node.untilReady()
    assert.equal(await cluster.process(1).stop(), 0)
    await (await cluster.spawn(1)).untilReady()
    await publish(cluster.process(1), 'after')
    for (const { voters, learners } of await cluster.status(1)) assert.deepEqual([voters, learners], [[1], []])
    for (const node of old) await node.kill()
  })

  await context.test('the recovered cluster grows again', async () => {
    const joiner = await cluster.spawnJoiner(4, 1)
    await cluster.mustCtl('add', '4', cluster.addressOf(4))
    await joiner.untilReady()
    await assertBacklog(joiner, 'archive', ['before', 'after'])
  })
})

test('a stopped survivor of split roles is recovered with its local data, and new messages are not skipped', {
  timeout: 600_000,
}, async (context) => {
  const layout = { founders: ['meta'], joiners: ['engine', 'meta,broker'] }
  const cluster = await MetaCluster.startLayout(context, layout, { settings: [ONE_STRIPE], config: OWN_LOGS })
  const broker = cluster.process(3)
  await subscribeAndLeave(broker.port, 'archive', 1, '+/a')
  await publish(broker, 'read')
  await assertBacklog(broker, 'archive', ['read'])
  await publish(broker, 'unread')
  await assertRetained(broker, 'unread')
  await cluster.mustCtl('wait')
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
  assert.match((await run(['recover'], [...settingsOf(cluster, 1), 'roles=meta'])).stderr, /add "meta" and "engine" to its roles/)

  const rebuild = async (node: number, inner: TestContext): Promise<{ readonly report: string; readonly rebuilt: ServerProcess }> => {
    const settings = [...settingsOf(cluster, node), `admin.password=${PASSWORD}`]
    const directory = cluster.directoryOf(node)
    // Simulates a crash just after the node began to delete its replica of a data group.
    writeFileSync(`${directory}/deleting-group-512`, '')
    const report = await done(run(['recover'], settings))
    return { report, rebuilt: await ServerProcess.start({ directory, settings, config: OWN_LOGS, context: inner }) }
  }

  for (const node of [1, 3])
    await context.test([...layout.founders, ...layout.joiners][node - 1], async (inner) => {
      const { report, rebuilt } = await rebuild(node, inner)
      assert.match(report, /"own\/a": LOST, this node had no replica/)
      assert.doesNotMatch(report, /(data|offset) groups/)
      await assertRetained(rebuilt, 'unread')
      await publish(rebuilt, 'new')
      await assertRetained(rebuilt, 'new')
      await assertBacklog(rebuilt, 'archive', ['new'])
    })

  await context.test('engine', async (inner) => {
    const { report, rebuilt } = await rebuild(2, inner)
    assert.match(report, /1 of 1 data groups \(512\): LOST with their sessions.*\n1 of 1 offset groups \(256\): LOST/)
    assert.match(report, /"own\/a": kept up to offset 2/)
    await subscribeAndLeave(rebuilt.port, 'archive', 1, '+/a')
    await publish(rebuilt, 'new')
    await assertRetained(rebuilt, 'new')
    await assertBacklog(rebuilt, 'archive', ['new'])
    const api = await ConnectorApi.login(rebuilt.httpPort)
    for (const topic of TOPICS) {
      const { data } = (await api.ask('GET', `/messages?topic=${topic}`)) as { readonly data: readonly { readonly payload: string }[] }
      assert.deepEqual(data.map(({ payload }) => payload).sort(), ['new', 'read', 'unread'])
    }
  })
})
