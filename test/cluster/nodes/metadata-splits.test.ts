// SPDX-License-Identifier: Apache-2.0
// Splits of data and offset groups under QoS 2 load, and the restore of their backups, as docs/cluster/splits.md describes them.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import { type CommandOutcome, MetaCluster } from '../meta-cluster.ts'
import { done } from '../operator-command.ts'
import { freePortsFrom, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { OfflineFleet, OnlineFleet } from './device-fleet.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.stripes=1']
const FIRST_GROUP = { offset: 0x100, data: 0x200 }
const ONLINE_DEVICES = 8
const SLOW = { timeout: 900_000 }
const fleet = new OfflineFleet(40)

interface SplitStatus {
  readonly kind: string
  readonly groups?: number
  readonly split?: { readonly state: string }
  readonly step?: { readonly parent: number }
}

async function run(words: readonly string[], settings: readonly string[]): Promise<CommandOutcome> {
  const command = await ServerProcess.run([...words, ...settings.flatMap((setting) => ['--set', setting])])
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

const ctl = ({ httpPort }: ServerProcess, ...words: readonly string[]): Promise<string> =>
  done(run(['ctl', ...words], [`http_port=${httpPort}`, ...SETTINGS]))

const statusOf = async (api: ConnectorApi, kind: string): Promise<SplitStatus | undefined> =>
  ((await api.ask('GET', '/splits')) as { data: SplitStatus[] }).data.find((status) => status.kind === kind)

async function countsOf({ httpPort }: ServerProcess): Promise<readonly unknown[]> {
  const api = await ConnectorApi.login(httpPort)
  return [(await statusOf(api, 'data'))?.groups, (await statusOf(api, 'offset'))?.groups]
}

async function split(api: ConnectorApi, kind: string, to: number, meanwhile?: () => Promise<void>): Promise<void> {
  await api.ask('POST', '/splits', { kind, to })
  await meanwhile?.()
  await until(async () => (await statusOf(api, kind).catch(() => undefined))?.split?.state === 'done', { timeoutMs: 300_000 })
}

async function underLoad({ port }: ServerProcess, work: () => Promise<unknown>): Promise<void> {
  const online = new OnlineFleet()
  await online.start(port, ONLINE_DEVICES)
  await Promise.all([work(), fleet.send(port, 'during')]).finally(() => online.stop())
}

/** Starts a standalone node on the data that `restore` writes. */
async function verifyRestore(context: TestContext, restore: readonly string[], counts: number[], backlog: string[], config = '') {
  const directory = temporaryDirectory(context)
  await done(run(restore, [`data_path=${directory}`]))
  const node = await ServerProcess.start({ directory, settings: SETTINGS, config, context })
  assert.deepEqual(await countsOf(node), counts)
  await fleet.verify(node.port, backlog)
  await split(await ConnectorApi.login(node.httpPort), 'data', (counts[0] ?? 0) + 1)
  await fleet.send(node.port, 'restored')
  await fleet.verify(node.port, ['restored'])
}

test('a standalone node splits its groups', SLOW, async (context) => {
  const [directory, files] = [temporaryDirectory(context), temporaryDirectory(context)]
  const config = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\n[[topic]]\nfilter = "#"\narchive = "cold"\n`
  const node = await ServerProcess.start({ directory, settings: SETTINGS, config, context })
  await fleet.create(node.port)
  await fleet.send(node.port, 'before')
  await ctl(node, 'backup', `${files}/before`)
  await underLoad(node, async () => {
    await ctl(node, 'cluster', 'split', 'data', '--to', '4')
    await ctl(node, 'cluster', 'split', 'offset', '--to', '3')
  })
  await ctl(node, 'backup', `${files}/after`)
  await ctl(node, 'archive', 'snapshot')
  await node.kill()
  writeFileSync(`${files}/node.toml`, config)

  const both = ['before', 'during']
  await context.test('an earlier backup restores', (inner) => verifyRestore(inner, ['restore', `${files}/before`], [1, 1], ['before']))
  await context.test('a later backup restores', (inner) => verifyRestore(inner, ['restore', `${files}/after`], [4, 3], both))
  await context.test('a snapshot in an archive restores', (inner) =>
    verifyRestore(inner, ['ctl', 'archive', 'restore', `${files}/node.toml`, '--take-over'], [4, 3], both, config),
  )

  await context.test('the node restarts with workers, which follow further splits', async (inner) => {
    const settings = [...SETTINGS, 'broker.workers=2', `grpc_port=${await freePortsFrom(3)}`]
    const restarted = await ServerProcess.start({ directory, settings, config, context: inner })
    await fleet.verify(restarted.port, both)
    const api = await ConnectorApi.login(restarted.httpPort)
    await underLoad(restarted, () => split(api, 'data', 5).then(() => split(api, 'offset', 4)))
    await fleet.verify(restarted.port, ['during'])
  })
})

test('split roles: the leader of a splitting group dies', SLOW, async (context) => {
  const settings = [...SETTINGS, 'meta.replicas=3']
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta', 'meta', 'meta', 'meta'], joiners: ['engine'] }, { settings })
  const broker = await cluster.spawnBroker('broker', { settings })
  await broker.untilReady()
  const api = await ConnectorApi.login(broker.httpPort)
  await fleet.create(broker.port)
  await fleet.send(broker.port, 'before')
  const groups = async () => (await Promise.all([1, 2, 3, 4].map((node) => cluster.status(node)))).flat()
  const killLeaderOf = async (kind: 'data' | 'offset'): Promise<void> => {
    await until(async () => (await statusOf(api, kind))?.step !== undefined)
    const { leader } = await until(async () => (await groups()).find(({ group, role }) => group === FIRST_GROUP[kind] && role === 'leader'))
    await cluster.process(leader).kill()
    await (await cluster.spawn(leader)).untilReady()
  }
  await underLoad(broker, async () => {
    await split(api, 'data', 4, () => killLeaderOf('data'))
    await split(api, 'offset', 3, () => killLeaderOf('offset'))
  })

  await context.test('the new groups have three replicas each, spread evenly', async () => {
    await eventually(
      async () => {
        const replicas = (await groups()).filter(({ group }) => group >= FIRST_GROUP.offset)
        for (const { voters } of replicas) assert.equal(voters.length, 3)
        assert.equal(replicas.length, 7 * 3)
        for (const node of [1, 2, 3, 4]) assert.ok(replicas.filter(({ voters }) => voters.includes(node)).length >= 4 * 3, `node ${node}`)
      },
      { timeoutMs: 120_000 },
    )
  })

  const file = `${temporaryDirectory(context)}/collected`
  await ctl(broker, 'backup', file)
  await fleet.verify(broker.port, ['before', 'during'])
  await context.test('a collected backup restores', (inner) => verifyRestore(inner, ['restore', file], [4, 3], ['before', 'during']))
})

test('three nodes: one survives a split halfway, and is recovered', SLOW, async (context) => {
  const settings = [...SETTINGS, 'roles=meta,broker,engine']
  const cluster = await MetaCluster.start(context, { settings })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await fleet.create(cluster.process(2).port)
  await fleet.send(cluster.process(3).port, 'before')
  await underLoad(cluster.process(2), () => split(api, 'offset', 2).then(() => split(api, 'data', 2)))
  // With two nodes left, the survivor's logs have everything that is committed.
  await cluster.process(3).stop()
  await fleet.send(cluster.process(1).port, 'after')
  await api.ask('POST', '/splits', { kind: 'data', to: 4 })
  await until(async () => (await statusOf(api, 'data'))?.step !== undefined)
  await Promise.all([1, 2].map((node) => cluster.process(node).kill()))

  const address = cluster.addressOf(1)
  const own = [`data_path=${cluster.directoryOf(1)}`, `grpc_port=${address.split(':')[1]}`, `meta_addrs=1=${address}`]
  await done(run(['recover'], [...settings, ...own, 'cluster.secret=a_secret_of_this_test']))
  const recovered = await cluster.spawn(1)
  await recovered.untilReady()
  await eventually(async () => assert.deepEqual(await countsOf(recovered), [4, 2]))
  await fleet.verify(recovered.port, ['before', 'during', 'after'])
})
