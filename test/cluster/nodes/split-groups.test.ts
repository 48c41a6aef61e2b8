// SPDX-License-Identifier: Apache-2.0
// Follows docs/cluster/splits.md under load from all four protocols, and restores the backups from before and after.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { PASSWORD } from '../connector-api.ts'
import { MetaCluster, SPLIT_LAYOUT } from '../meta-cluster.ts'
import { type Broker, chooseListeners, listenerSettings, threeBrokers } from '../protocol-traffic.ts'
import { withoutClient } from '../rocketmq/clients.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { assertBacklogs, SteadyLoad, VIEW_SETTING } from './steady-load.ts'

const SETTINGS = [`admin.password=${PASSWORD}`, 'kafka.initial_rebalance_delay=0s', 'meta.election_timeout=4s', VIEW_SETTING]
const PAGE = readFileSync(new URL('../../../../docs/cluster/splits.md', import.meta.url), 'utf8')
const COMMANDS = (/## Running a split\n+```\n(.*?)\n```/s.exec(PAGE)?.[1] ?? '').split('\n')
const INITIAL = { data: 1, offset: 1, stripes: 4 }

interface Layout {
  readonly brokers: readonly Broker[]
  /** The node to which the commands go. */
  readonly admin: ServerProcess
}

const LAYOUTS: Readonly<Record<string, (context: TestContext) => Promise<Layout>>> = {
  'a standalone node': async (context) => {
    const listeners = await chooseListeners()
    const settings = [...SETTINGS, `engine.stripes=${INITIAL.stripes}`, ...listenerSettings(listeners)]
    const process = await ServerProcess.start({ directory: temporaryDirectory(context), settings, context })
    return { brokers: [{ ...listeners, process }], admin: process }
  },
  'three nodes': async (context) => {
    const { settingsOf, brokerOf } = await threeBrokers()
    const cluster = await MetaCluster.start(context, { settings: SETTINGS, settingsOf })
    return { brokers: cluster.nodes.map((node) => brokerOf(cluster.process(node), node)), admin: cluster.process(2) }
  },
  'split roles': async (context) => {
    const cluster = await MetaCluster.startLayout(context, { ...SPLIT_LAYOUT, brokers: 0 }, { settings: SETTINGS })
    const startBroker = async (name: string): Promise<Broker> => {
      const listeners = await chooseListeners()
      const process = await cluster.spawnBroker(name, { settings: [...SETTINGS, ...listenerSettings(listeners)] })
      await process.untilReady()
      return { ...listeners, process }
    }
    return { brokers: await Promise.all([startBroker('first'), startBroker('second')]), admin: cluster.process(1) }
  },
}

/** Runs a command line that must succeed, with `config.toml` standing for the node's configuration. */
async function run(context: TestContext, node: ServerProcess, line: string): Promise<string> {
  const config = `${temporaryDirectory(context)}/config.toml`
  writeFileSync(config, `http_port = ${node.httpPort}\n[admin]\npassword = "${PASSWORD}"\n`)
  const command = await ServerProcess.run(line.replace('config.toml', config).split(' ').slice(1))
  assert.equal(await command.exited, 0, `${line}\n${command.stderr}`)
  return command.stdout
}

async function countsAt(context: TestContext, node: ServerProcess): Promise<Record<string, number>> {
  const table = await run(context, node, COMMANDS.at(-1) ?? '')
  assert.doesNotMatch(table, /waiting|running/)
  return Object.fromEntries(Array.from(table.matchAll(/^([a-z]+) +(\d+)/gm), ([, kind, groups]) => [kind, Number(groups)]))
}

for (const [name, start] of Object.entries(LAYOUTS))
  test(`the manual's splits on ${name} lose, repeat and reorder nothing`, { skip: withoutClient }, async (context) => {
    const { brokers, admin } = await start(context)
    const directory = temporaryDirectory(context)
    const backups: { file: string; published: SteadyLoad['published']; counts: Record<string, number> }[] = []
    const counts: Record<string, number> = { ...INITIAL }

    await context.test('under load', async (scope) => {
      const load = await SteadyLoad.start(scope, brokers)
      const backUp = async (): Promise<void> => {
        const backup = { file: `${directory}/${backups.length}.backup`, published: structuredClone(load.published), counts: { ...counts } }
        await run(scope, admin, `robustmq ctl backup ${backup.file} --config config.toml`)
        backups.push(backup)
      }
      await backUp()
      for (const line of COMMANDS.slice(0, -1)) {
        const [, kind = '', to] = /split (\w+) --to (\d+)/.exec(line) ?? []
        if (kind === 'stripes') await assert.rejects(run(scope, admin, line), /RocketMQ group 'orders'.*view.*--force/)
        assert.match(await run(scope, admin, kind === 'stripes' ? `${line} --force` : line), new RegExp(`^the cluster has ${to} `))
        counts[kind] = Number(to)
        await load.progress()
      }
      assert.deepEqual(counts, { data: 4, offset: 2, stripes: 8 })
      for (const node of new Set([admin, ...brokers.map(({ process }) => process)])) assert.deepEqual(await countsAt(scope, node), counts)
      await backUp()
      await load.verify()
      context.diagnostic(`the longest requests in ms: ${JSON.stringify(load.longestMs)}`)
    })

    for (const [at, { file, published, counts: expected }] of backups.entries())
      await context.test(`the backup from ${at === 0 ? 'before' : 'after'} restores`, async (scope) => {
        const restored = temporaryDirectory(scope)
        await run(scope, admin, `robustmq restore ${file} --set data_path=${restored}`)
        const node = await ServerProcess.start({ directory: restored, settings: SETTINGS, context: scope })
        assert.deepEqual(await countsAt(scope, node), expected)
        await assertBacklogs(scope, node.port, published)
      })
  })
