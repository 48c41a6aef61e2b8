// SPDX-License-Identifier: Apache-2.0
// Single-node faults in isolation, to measure failover: clients of the other nodes must be served again within a bound.
import { SimFailure } from '../../../world/world.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import type { Stage } from './stage.ts'

const KILLED_MS_MAX = 2_000
/** Allows for the election timeout and occasional split votes. */
const SILENT_MS_MAX = 4_000
/** More topics than logs, so that every log gets traffic. */
const TOPICS = 12
const PULSING_MS = 500
const SCENARIO_MS = 8_000

/** Thrown when service was interrupted for too long. */
class PauseFailure extends SimFailure {
  readonly checker = 'pause'
}

type InjectFault = (stage: Stage, victim: BrokerNode) => void

export const PAUSE_SCENARIOS: readonly BrokerScenario[] = [
  pause('a node is killed', KILLED_MS_MAX, (_stage, victim) => victim.kill()),
  pause('a node loses power', SILENT_MS_MAX, (_stage, victim) => victim.crash()),
  pause('a node is paused', SILENT_MS_MAX, (_stage, victim) => victim.pause(10_000)),
  pause('a node is cut off', SILENT_MS_MAX, (stage, victim) => stage.isolate(victim)),
  pause('a node can send but not receive', SILENT_MS_MAX, (stage, victim) => {
    for (const other of stage.others(victim)) stage.cut(other, victim)
  }),
  pause('a node can receive but not send', SILENT_MS_MAX, (stage, victim) => {
    for (const other of stage.others(victim)) stage.cut(victim, other)
  }),
  pause('a node stops', KILLED_MS_MAX, (_stage, victim) => victim.stop()),
]

function pause(name: string, pauseMsMax: number, injectFault: InjectFault): BrokerScenario {
  const play = async (stage: Stage): Promise<void> => {
    const victim = stage.cluster.leader() ?? stage.random.pick(stage.cluster.nodes())
    await checkPause(stage, { victim, pauseMsMax, name }, () => injectFault(stage, victim))
  }
  return { name: `${name}: publishers at the other nodes are answered again within ${pauseMsMax} ms`, play }
}

async function checkPause(
  stage: Stage,
  { victim, pauseMsMax, name }: { readonly victim: BrokerNode; readonly pauseMsMax: number; readonly name: string },
  injectFault: () => void,
): Promise<void> {
  const others = stage.others(victim)
  const pulses = Array.from({ length: TOPICS }, (_, at) => stage.latencyProbe(stage.random.pick(others), `t/${at}`))
  await stage.until('all topics are published to', () => pulses.every(({ isBeating }) => isBeating))
  await stage.runFor(PULSING_MS)
  for (const pulse of pulses) pulse.begin()
  await stage.act(injectFault)
  await stage.runFor(SCENARIO_MS)
  const held = pulses.filter(({ longestMs }) => longestMs > pauseMsMax).map(({ topic }) => topic)
  const longestMs = Math.max(...pulses.map((pulse) => pulse.longestMs))
  if (held.length > 0) throw new PauseFailure(`${name} (${victim.id}): ${held.join(' ')} waited for up to ${longestMs.toFixed(0)} ms`)
}
