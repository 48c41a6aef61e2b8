// SPDX-License-Identifier: Apache-2.0
// Wrong wall clocks. Offline sessions hold a backlog that is far younger than any age limit, and the delivery oracle fails the run if a
// session or a message of theirs is lost.
import { isBrokerNode } from '#base/node-kind'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import type { Stage } from './stage.ts'

const MONTH_MS = 30 * 86_400_000
const TOPICS = Array.from({ length: 8 }, (_, at) => `t/${at % 2}/${at}`)
/** Unread messages that are kept would survive a wrong age too. */
const RETENTION = [
  'engine.retention.unread=delete',
  'engine.retention.max_age=7d',
  'engine.retention.max_bytes=1GiB',
  'engine.retention.check_interval=1s',
]
/** Shorter than the scenarios that use it, so that only the vote protects the data. */
const SHORT_HOLD = 'meta.clock_jump_hold=3s'
/** After any hold, a running clock's jump is a correction that ages no data, which would hide a wrong vote. */
const NO_HOLD = 'meta.clock_jump_hold=0s'
const WRONG_FOR_MS = 15_000

const DIRECTIONS = [
  ['ahead', MONTH_MS],
  ['behind', -MONTH_MS],
] as const

export const CLOCK_SCENARIOS: readonly BrokerScenario[] = DIRECTIONS.flatMap(([direction, stepMs]): readonly BrokerScenario[] => [
  {
    name: `wrong clock: one machine of three and its three workers are a month ${direction}`,
    brokers: 3,
    settings: [...RETENTION, NO_HOLD],
    play: (stage) => {
      const workers = stage.cluster.servers().filter(({ id }) => isBrokerNode(id))
      return keepBacklog(stage, [stage.random.pick(stage.cluster.nodes()), ...workers], stepMs)
    },
  },
  {
    name: `wrong clock: one machine of two is a month ${direction}, and both restart`,
    nodes: 2,
    settings: [...RETENTION, SHORT_HOLD],
    play: (stage) => keepBacklog(stage, [stage.random.pick(stage.cluster.nodes())], stepMs, () => restartAll(stage)),
  },
  ...[1, 3].flatMap((nodes): readonly BrokerScenario[] => {
    const subject = nodes === 1 ? 'a standalone node' : 'the whole cluster'
    return [
      {
        name: `wrong clock: ${subject} jumps a month ${direction}`,
        nodes,
        settings: RETENTION,
        play: (stage) => keepBacklog(stage, stage.cluster.nodes(), stepMs),
      },
      {
        name: `wrong clock: ${subject} starts a month ${direction}`,
        nodes,
        settings: RETENTION,
        play: (stage) => keepBacklog(stage, stage.cluster.nodes(), stepMs, () => restartAll(stage)),
      },
    ]
  }),
])

/** Sets the clocks of `wrong`, runs `afterStep`, and corrects the clocks later. Sessions go offline before and during the wrong time. */
async function keepBacklog(stage: Stage, wrong: readonly BrokerNode[], stepMs: number, afterStep?: () => Promise<void>): Promise<void> {
  const step = (byMs: number): void => {
    for (const { time } of wrong) time.step(byMs)
  }
  const subscriber = (id: string) => stage.client(id, { subscriptions: [{ filter: '#', qos: 1 }] }, { sessionExpirySeconds: 7_200 })
  const [early, late] = [subscriber('early'), subscriber('late')]
  const publish = (id: string) => stage.client(id, { topics: TOPICS, everyMs: 200 })
  // Append times never decrease, so a clock that is behind shows only in logs that were empty.
  const sources = stepMs > 0 ? [publish('before')] : []
  await stage.ready()
  early.leave('farewell')
  await stage.runFor(3_000)
  step(stepMs)
  await afterStep?.()
  await stage.runFor(WRONG_FOR_MS / 2)
  await stage.until('the second subscriber is connected', () => late.isReady)
  late.leave('farewell')
  sources.push(publish('during'))
  await stage.runFor(WRONG_FOR_MS / 2)
  for (const source of sources) source.silence()
  step(-stepMs)
  await stage.runFor(WRONG_FOR_MS)
  for (const scenarioClient of [early, late]) scenarioClient.comeBack()
  await stage.ready()
}

async function restartAll(stage: Stage): Promise<void> {
  const { cluster } = stage
  cluster.beginFaultPhase()
  await stage.act(() => cluster.freeze(cluster.nodes()))
  cluster.thaw()
  await stage.until('all nodes serve again', () => cluster.isServing)
}
