// SPDX-License-Identifier: Apache-2.0
// Whole nodes that come back with a stale, empty or truncated disk. A run fails when a node with an untouched disk ends, when a node reports a second history, or when
// an acknowledged message does not reach the offline subscriber.
import { type DataCopy, withTornTails } from '../../cluster-node.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScenarioFailure, type Stage } from './stage.ts'

const TOPICS = ['t/0', 't/1', 't/2', 't/3']
/** Long enough for several elections, and shorter than the grace period after a torn tail. */
const ELECTIONS_MS = 8_000

export const DISK_SCENARIOS: readonly BrokerScenario[] = [
  ...(['stale', 'empty'] as const).map(
    (kind): BrokerScenario => ({
      name: `wrong disk: a node returns ${kind} to a running cluster`,
      identified: true,
      play: async (stage) => {
        const { healthy, odd } = drawNodeRoles(stage)
        await startTraffic(stage, healthy)
        const copy = await copyOf(stage, odd)
        await stage.until('the copied node is back', () => odd.serving)
        await stage.runFor(stage.random.range(500, 3_000))
        await replaceDisk(stage, odd, kind === 'stale' ? copy : undefined)
        await stage.until('the node is refused or resynchronized', () => odd.hasLostData || (kind === 'stale' && odd.serving))
      },
    }),
  ),
  {
    name: 'wrong disk: a truncated node and a lagging one start before the node that has everything',
    play: async (stage) => {
      const { healthy, lagging, odd } = drawNodeRoles(stage)
      await startTraffic(stage, healthy)
      await keepDown(stage, lagging)
      await stage.runFor(3_000)
      const copy = await copyOf(stage, odd)
      await stage.until('the copied node is back', () => odd.serving)
      await stage.runFor(2_000)
      await keepDown(stage, healthy)
      await replaceDisk(stage, odd, withTornTails(copy))
      await stage.runFor(ELECTIONS_MS)
      await stage.act(() => healthy.start())
      await stage.until('the truncated node is resynchronized', () => odd.serving)
    },
  },
  {
    name: 'wrong disk: a stale node and a lagging one form a second history, and the node with the first stays up',
    allowsSecondHistory: true,
    // A snapshot would replace the first history without comparing it.
    host: { walBytesMax: 1 << 29 },
    play: async (stage) => {
      const { healthy, lagging, odd } = drawNodeRoles(stage)
      const isFirstLonger = stage.random.chance(0.6)
      await publishAt(stage, healthy, 'shared', 20)
      // If the lagging node misses the next election, both histories use the same terms.
      if (stage.random.chance(0.5)) await keepDown(stage, lagging)
      const copy = await copyOf(stage, odd)
      await stage.until('the copied node is back', () => odd.serving)
      await keepDown(stage, lagging)
      await publishAt(stage, healthy, 'first', isFirstLonger ? 150 : 30)
      await keepDown(stage, healthy)
      await replaceDisk(stage, odd, copy)
      await publishAt(stage, lagging, 'second', isFirstLonger ? 10 : 80)
      await stage.act(() => healthy.start())
      await stage.runFor(ELECTIONS_MS)
      const isReported = stage.cluster.nodes().some(({ program }) => program?.host.divergence !== undefined)
      // A shorter history with the same terms can pass for a prefix of the second (docs/operate/recovery.md). It must not crash its node either.
      if (isFirstLonger && !isReported) throw new ScenarioFailure(`no node reports the conflict\n  ${stage.cluster.describe()}`)
      // The operator keeps the second history, and restarts its nodes in case they were quarantined.
      await stage.act(() => {
        healthy.loseData()
        for (const node of [lagging, odd]) node.kill()
      })
    },
  },
]

function drawNodeRoles(stage: Stage): Readonly<Record<'healthy' | 'lagging' | 'odd', BrokerNode>> {
  const healthy = stage.random.pick(stage.cluster.nodes())
  const odd = stage.random.pick(stage.others(healthy))
  return { healthy, odd, lagging: stage.random.pick(stage.others(healthy).filter((node) => node !== odd)) }
}

/** Starts a continuous publisher, and a persistent session that stays offline until the scenario ends. */
async function startTraffic(stage: Stage, node: BrokerNode): Promise<void> {
  const at = (): number => node.id
  const listener = stage.client('listener', { subscriptions: [{ filter: '#', qos: 2 }] }, { at })
  stage.client('source', { topics: TOPICS, qos: [1, 2], everyMs: 100 }, { at })
  await stage.ready()
  await stage.act(() => listener.leave('farewell'))
}

/** Publishes some acknowledged messages that have no subscriber. */
async function publishAt(stage: Stage, node: BrokerNode, client: string, count: number): Promise<void> {
  const at = (): number => (node.hasLostData ? stage.random.pick(stage.others(node)) : node).id
  const source = stage.client(client, { topics: TOPICS, qos: [1], everyMs: 50 }, { at, sessionExpirySeconds: 0 })
  await stage.until('messages are published', () => source.published >= count)
  source.silence()
  await stage.until('they are acknowledged', () => source.client.backlog === 0)
  await stage.act(() => source.leave('farewell'))
}

/** Stops the node, and lets the previously stopped nodes restart. */
function keepDown(stage: Stage, node: BrokerNode): Promise<void> {
  return stage.act(() => {
    node.kill()
    stage.cluster.thaw()
    stage.cluster.freeze([node])
  })
}

/** Copies the node's data while it is down. The supervisor restarts it. */
async function copyOf(stage: Stage, node: BrokerNode): Promise<DataCopy> {
  await stage.act(() => node.kill())
  return node.copyData()
}

function replaceDisk(stage: Stage, node: BrokerNode, data: DataCopy | undefined): Promise<void> {
  return stage.act(() => {
    node.kill()
    node.replaceData(data)
  })
}
