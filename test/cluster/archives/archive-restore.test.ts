// SPDX-License-Identifier: Apache-2.0
// A cluster loses all its nodes and is restored from its archive with the operator's commands.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { startKafkaCluster } from '../kafka/kafka-nodes.ts'
import { runKcat } from '../kafka/kcat.ts'
import type { CommandOutcome } from '../meta-cluster.ts'
import { done, picture } from '../operator-command.ts'
import { Publisher, readAll, subscribeAndLeave } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const SETTINGS = [`admin.password=${PASSWORD}`]
const ORDERS = Array.from({ length: 20 }, (_, at) => `order ${at}`)
const ORDERS_READ = 5

interface ShownArchive {
  readonly packs: number
  readonly snapshotAt?: string
}

interface Report {
  readonly cluster: string
  readonly archivedMessages: number
  readonly missing: readonly string[]
}

const configOf = (bucket: string): string => `
[[archive]]
name = "cold"
type = "directory"
path = "${bucket}"
pack_bytes = "32KiB"

[[topic]]
filter = "load/#"
archive = "cold"
`

async function ctl(...words: readonly string[]): Promise<CommandOutcome> {
  const command = await ServerProcess.run(['ctl', ...words])
  const code = await command.exited
  return { code, stdout: command.stdout, stderr: command.stderr }
}

/** Retries during leader changes, as an operator would. */
async function snapshotAt({ httpPort }: ServerProcess): Promise<void> {
  const settings = [`http_port=${httpPort}`, ...SETTINGS].flatMap((setting) => ['--set', setting])
  for (let attempt = 1; ; attempt++) {
    const { code, stderr } = await ctl('archive', 'snapshot', ...settings)
    if (code === 0) return
    assert.ok(attempt < 10, stderr)
  }
}

async function untilArchive(api: ConnectorApi, isSo: (archive: ShownArchive) => boolean): Promise<ShownArchive> {
  return await until(async () => {
    const [archive] = ((await api.ask('GET', '/archives')) as { readonly data: readonly ShownArchive[] }).data
    return archive !== undefined && isSo(archive) && archive
  })
}

async function publish(port: number, topic: string, payload: string, retain = false): Promise<void> {
  const { client } = await RawClient.connect(port, 'writer')
  client.send({ cmd: 'publish', topic, payload, qos: 1, dup: false, retain, messageId: 1 })
  await client.next('puback')
  await client.disconnect()
}

/** The hash of each file, by its path. */
function objectsIn(directory: string): ReadonlyMap<string, string> {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => statSync(`${directory}/${name}`).isFile())
  const hashOf = (name: string): string =>
    createHash('sha256')
      .update(readFileSync(`${directory}/${name}`))
      .digest('hex')
  return new Map(files.map((name) => [name, hashOf(name)]))
}

test('a cluster is restored from the archive after losing all nodes', { timeout: 900_000 }, async (context) => {
  const bucket = temporaryDirectory(context)
  const config = configOf(bucket)
  const file = `${temporaryDirectory(context)}/node.toml`
  writeFileSync(file, config)
  const restore = (directory: string, ...more: readonly string[]): Promise<CommandOutcome> =>
    ctl('archive', 'restore', file, '--take-over', '--set', `data_path=${directory}`, ...more)

  const old = await startKafkaCluster(context, { config, settings: [...SETTINGS, 'engine.stripes=2'] })
  const { port } = old.cluster.process(1)
  const oldApi = await ConnectorApi.login(old.cluster.process(2).httpPort)
  await oldApi.ask('PUT', '/topic-settings/orders', { settings: { filter: 'orders', archive: 'cold' } })
  await oldApi.ask('POST', '/kafka/topics', { name: 'orders', partitions: 1 })
  await runKcat(old.bootstrap, '-P -t orders -X enable.idempotence=true', `${ORDERS.join('\n')}\n`)
  await oldApi.ask('POST', '/kafka/groups/billing/reset', { topic: 'orders', to: String(ORDERS_READ) })
  await subscribeAndLeave(port, 'away', 1)
  await publish(port, 'state/door', 'open', true)
  const publisher = new Publisher('p1', { qos: 1, window: 5, payloadBytes: 500 })
  await publisher.connect(port)
  await untilArchive(oldApi, ({ snapshotAt }) => snapshotAt !== undefined)
  const beforeSnapshot = publisher.acknowledged.size
  await snapshotAt(old.cluster.process(3))
  const { packs } = await untilArchive(oldApi, () => true)
  await untilArchive(oldApi, (now) => now.packs > packs + 1)
  await Promise.all(old.cluster.nodes.map((node) => old.cluster.process(node).kill()))
  for (const node of old.cluster.nodes) old.cluster.wipe(node)
  const objects = objectsIn(bucket)

  let report: Report | undefined
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, {
    nodes: 1,
    config,
    settings: SETTINGS,
    prepare: async (directory) => {
      report = JSON.parse(await done(restore(directory, '--output', 'json')))
      assert.deepEqual(objectsIn(bucket), objects)
    },
  })
  assert.ok(report !== undefined)
  assert.match(report.missing.join('\n'), /state\/door/)
  const archived = report.archivedMessages - ORDERS.length
  assert.ok(archived > beforeSnapshot)
  const joiners = [await cluster.spawnJoiner(4, 1), await cluster.spawnJoiner(5, 1)]
  for (const node of [4, 5]) await done(cluster.ctl('add', String(node), cluster.addressOf(node)))
  await done(cluster.ctl('promote', '4', '5'))
  for (const joiner of joiners) await joiner.untilReady()
  for (const { voters } of (await picture(cluster)).groups) assert.deepEqual(voters, [1, 4, 5])
  const node = cluster.process(5)

  await context.test('an offline session gets every archived message once and in order, then the new ones', async () => {
    await publish(node.port, 'load/p1', 'p1:0.')
    const sequenceOf = (payload: Buffer | string | undefined): number => Number(/:(\d+)\./.exec(payload?.toString('latin1') ?? '')?.[1])
    const received = await readAll(node.port, 'away', (messages) => sequenceOf(messages.at(-1)?.payload) === 0)
    assert.deepEqual(
      received.map(({ payload }) => sequenceOf(payload)),
      [...Array.from({ length: archived }, (_, at) => at + 1), 0],
    )
  })

  await context.test('retained messages and settings are restored', async () => {
    const { client } = await RawClient.connect(node.port, 'looker')
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'state/#', qos: 0 }] })
    await client.next('suback')
    assert.equal((await client.next('publish')).payload.toString(), 'open')
    client.destroy()
    const api = await ConnectorApi.login(node.httpPort)
    assert.match(JSON.stringify(await api.ask('GET', '/topic-settings')), /"filter":"orders"/)
  })

  await context.test('a Kafka group resumes at its offset, and its topic accepts new messages', async () => {
    const bootstrap = `127.0.0.1:${kafkaPortOf(1)}`
    await runKcat(bootstrap, '-P -t orders -X enable.idempotence=true', 'new order\n')
    const expected = [...ORDERS.slice(ORDERS_READ), 'new order']
    assert.deepEqual(await runKcat(bootstrap, `-q -c ${expected.length} -G billing orders`), expected)
  })

  await context.test('the new cluster leaves the old objects as they are, and can be restored itself', async () => {
    await snapshotAt(node)
    for (const each of cluster.nodes) await cluster.process(each).kill()
    const now = objectsIn(bucket)
    for (const [name, hash] of objects) assert.equal(now.get(name), hash, name)
    const directory = temporaryDirectory(context)
    const again: Report = JSON.parse(await done(restore(directory, '--check', '--output', 'json')))
    assert.notEqual(again.cluster, report?.cluster)
    assert.equal(again.archivedMessages, archived + ORDERS.length + 2)
    assert.deepEqual(readdirSync(directory), [])
  })
})
