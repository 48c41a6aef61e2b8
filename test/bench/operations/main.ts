// SPDX-License-Identifier: Apache-2.0
// Times everyday operations at two sizes, beside a peer or a baseline. test/bench/README.md describes the method.
//
//   npm run bench -- operations [--nodes 3] [--tenant] [--no-peers] [--no-growth] [--seconds 0.5] [--profile DIRECTORY]
//     [--executable FILE] [--smoke] [--list] [SUITE-OR-ROW ...]
import { mkdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { messageOf } from '#base/error'
import type { TestScope } from '../../cluster/server-process.ts'
import { newScope } from '../table/scope.ts'
import { measure } from './measure.ts'
import type { Baseline, Operation, Suite } from './operation.ts'
import { Robustmq } from './robustmq.ts'
import { SUITES } from './rows/suites.ts'
import type { Server } from './server.ts'

const flag = { type: 'boolean', default: false } as const
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    nodes: { type: 'string', default: '1' },
    seconds: { type: 'string', default: '0.5' },
    profile: { type: 'string' },
    executable: { type: 'string' },
    tenant: flag,
    'no-peers': flag,
    'no-growth': flag,
    smoke: flag,
    list: flag,
  },
})
const GROWTH = 10
const durationMs = values.smoke ? 0 : Number(values.seconds) * 1000
const layout = {
  nodes: Number(values.nodes),
  tenant: values.tenant ? 'acme' : undefined,
  isProfiled: values.profile !== undefined,
  executable: values.executable && resolve(values.executable),
}
const isPlain = layout.nodes === 1 && !values.tenant
const hasGrowth = !values['no-growth'] && !values.smoke

const format = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: value < 1 ? 2 : 3 })
const print = (...cells: readonly string[]): void => console.log(`| ${cells.join(' | ')} |`)

/** Reports a failure in place of the figure, so that the other rows still run. */
async function attempt(name: string, work: () => Promise<number>): Promise<number | undefined> {
  try {
    return await work()
  } catch (error) {
    console.error(`${name} failed: ${messageOf(error).split('\n--- log')[0]}`)
    process.exitCode = 1
    return undefined
  }
}

async function runSuite(scope: TestScope, { peer, config, rows }: Suite): Promise<void> {
  const node = await Robustmq.start(scope, layout, config?.(scope))
  const servers = new Map<Baseline['start'], Server | undefined>([[undefined, node]])
  const plain: Baseline = {
    name: 'a plain node',
    start: () => Robustmq.start(scope, { ...layout, nodes: 1, tenant: undefined, isProfiled: false }, config?.(scope)),
  }
  const compare = async ({ name, prepare, baseline: own = peer }: Operation, size: number, cost: number): Promise<readonly string[]> => {
    const baseline = isPlain ? own : plain
    if (baseline === undefined || values['no-peers']) return ['', '']
    if (!servers.has(baseline.start)) servers.set(baseline.start, await baseline.start?.(scope))
    const server = servers.get(baseline.start)
    if (server === undefined) return [`${baseline.name} is not installed`, '']
    // As long as the node's warm-up and its run at the smaller size.
    const plan = { size, warmUpMs: 2 * durationMs, durationMs }
    const other = await attempt(`${name} on ${baseline.name}`, () => measure(server, baseline.prepare ?? prepare, plan))
    return other === undefined ? ['', ''] : [`${baseline.name} ${format(other)}`, format(cost / other)]
  }
  const smallCosts = new Map<Operation, number | undefined>()
  for (const row of hasGrowth ? rows : [])
    smallCosts.set(
      row,
      await attempt(row.name, () => measure(node, row.prepare, { size: row.size[0], warmUpMs: 1.5 * durationMs, durationMs })),
    )
  for (const row of rows) {
    const [count, counted] = row.size
    const [size, small] = [values.smoke ? Math.ceil(count / GROWTH) : count * GROWTH, smallCosts.get(row)]
    if (small === undefined && hasGrowth) continue
    const profile = layout.isProfiled
      ? (work: () => Promise<unknown>) => node.profile(join(values.profile ?? '', row.name), work)
      : undefined
    const warmUpMs = hasGrowth ? durationMs / 2 : 2 * durationMs
    const cost = await attempt(row.name, () => measure(node, row.prepare, { size, warmUpMs, durationMs, profile }))
    if (cost === undefined) continue
    const growth = small === undefined ? '' : format(cost / small)
    print(
      row.name,
      `${size.toLocaleString('en')} ${counted}`,
      `${format(cost)} per ${row.unit}`,
      growth,
      ...(await compare(row, size, cost)),
    )
  }
}

const isChosen = (suite: Suite, { name, isClusterWide }: Operation): boolean =>
  !(values.tenant && isClusterWide) &&
  (positionals.length === 0 || positionals.some((word) => word === name || `${suite.name}-`.startsWith(`${word}-`)))

const chosen = SUITES.map((suite) => ({ ...suite, rows: suite.rows.filter((row) => isChosen(suite, row)) })).filter(
  ({ rows }) => rows.length > 0,
)
if (chosen.length === 0) {
  console.error('no suite or row has such a name: --list shows them')
  process.exit(2)
}
if (values.profile !== undefined) mkdirSync(values.profile, { recursive: true })
const { context, stop } = newScope()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void stop().finally(() => process.exit(1)))
if (!values.list) console.log('| row | size | CPU µs | growth | beside | ratio |\n|---|---|---|---|---|---|')
for (const suite of chosen) {
  if (values.list) console.log(`${suite.name}: ${suite.rows.map(({ name }) => name).join(' ')}`)
  else await runSuite({ ...context }, suite).finally(stop)
}
// A workload that has failed may have left sockets and timers.
process.exit()
