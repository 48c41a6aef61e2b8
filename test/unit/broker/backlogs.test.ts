// SPDX-License-Identifier: Apache-2.0
// The largest backlogs and the depth history, on nodes that are fed rounds of samples.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { Backlogs, SeriesBudget } from '../../../src/broker/backlog/backlogs.ts'
import { ManualClock } from '../engine/engine-node.ts'

const DAY_MS = 86_400_000
type Handlers = Record<string, (...parameters: unknown[]) => Promise<unknown>>

/** One tenant on any number of nodes. */
function cluster() {
  const clock = new ManualClock()
  clock.nowMs = 1000 * DAY_MS
  const services: Handlers[] = []
  const all = async (method: string, parameters: unknown[]) => ({
    answers: await Promise.all(services.map(async (service, node) => ({ node, value: await service[method]?.(...parameters) }))),
    missing: [],
  })
  const share = (_name: string, handlers: Handlers) => {
    services.push(handlers)
    return { all }
  }
  const measure = (node: Backlogs, depths: Readonly<Record<string, number>>, afterMs = 5000): void => {
    clock.nowMs += afterMs
    const round = node.startRound('kafka-group')
    for (const [name, messages] of Object.entries(depths)) round.add({ name, messages })
    round.end()
  }
  return { measure, node: (budget = new SeriesBudget()) => new Backlogs(clock, { share } as unknown as ClusterQueries, budget) }
}

const depthsOf = async (node: Backlogs, name: string, range: '5m' | '24h' = '5m') =>
  (await node.history('kafka-group', { name }, range)).entries.map(([, [messages]]) => messages)
const largestOf = async (node: Backlogs) => (await node.largest(3)).entries.map(({ name, messages }) => `${name} ${messages}`)
const groups = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, at) => [`g${at}`, at]))

it('joins the history of a group that moves, and counts it once while two nodes report it', async () => {
  const { node, measure } = cluster()
  const [one, two] = [node(), node()]
  measure(one, { moved: 5, empty: 0 })
  measure(one, { moved: 9, empty: 0 })
  measure(two, { moved: 8, other: 20 }, 100)
  measure(two, { moved: 2, other: 20 })
  assert.deepEqual(await depthsOf(one, 'moved'), [5, 9, 2])
  assert.deepEqual(await depthsOf(two, 'moved', '24h'), [9])
  assert.deepEqual(await largestOf(one), ['other 20', 'moved 2'])
})

it('bridges a late round, but not an absence or a jump of the clock', async () => {
  const { node, measure } = cluster()
  const one = node()
  measure(one, { g: 1 })
  measure(one, { g: 2 }, 10_000)
  measure(one, {})
  assert.deepEqual(await largestOf(one), [])
  measure(one, { g: 3 })
  assert.deepEqual(await depthsOf(one, 'g'), [1, 2, 2, 3])
  measure(one, { g: 4 }, 300_000)
  assert.deepEqual(await depthsOf(one, 'g'), [4])
  measure(one, { g: 1 }, -DAY_MS)
  assert.deepEqual(await depthsOf(one, 'g'), [1])
})

it('records the 500 deepest of many groups, one that has just drained, and one that is viewed', async () => {
  const { node, measure } = cluster()
  const one = node()
  measure(one, groups(5000))
  assert.deepEqual(await largestOf(one), ['g4999 4999', 'g4998 4998', 'g4997 4997'])
  assert.deepEqual([await depthsOf(one, 'g4500'), await depthsOf(one, 'g4499'), await depthsOf(one, 'g0')], [[4500], [], []])
  measure(one, { ...groups(5000), g4999: 0 })
  assert.deepEqual([await depthsOf(one, 'g4999'), await depthsOf(one, 'g0'), await depthsOf(one, 'g4501')], [[4999, 0], [0], []])
})

it('divides the series of a process among the tenants that have groups', async () => {
  const budget = new SeriesBudget()
  const tenants = Array.from({ length: 100 }, (_, at) => {
    const { node, measure } = cluster()
    const backlogs = node(budget)
    measure(backlogs, at < 20 ? groups(200) : {})
    return backlogs
  })
  const [first, last] = [tenants[0], tenants[99]] as [Backlogs, Backlogs]
  assert.deepEqual([await depthsOf(first, 'g100'), await depthsOf(first, 'g99'), await depthsOf(last, 'g100')], [[100], [], []])
  for (const tenant of tenants.slice(10)) tenant.stop()
  assert.equal(budget.share, 200)
})
