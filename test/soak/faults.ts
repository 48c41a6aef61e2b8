// SPDX-License-Identifier: Apache-2.0
// The soak's faults. Each strikes while messages are in flight, and resolves when it is over.

import { setTimeout as pause } from 'node:timers/promises'
import { childrenOf } from '../cluster/process-figures.ts'
import type { SimRandom } from '../sim/world/random.ts'
import { type Deployment, ZONES } from './deployment.ts'
import type { SoakNode, SoakScope } from './node.ts'
import type { Traffic } from './traffic.ts'

export interface Soak {
  readonly scope: SoakScope
  readonly deployment: Deployment
  readonly traffic: Traffic
  readonly random: SimRandom
}

/** From less than an election timeout to more than the time after which nodes are fenced and uploads are given up. */
const OUTAGE_SECONDS = [1, 3, 8, 14, 25]
const SLOW_STORE_SECONDS = 40

async function outage({ scope, traffic, random }: Soak, what: string, begin: () => unknown, end: () => unknown): Promise<void> {
  const seconds = random.pick(OUTAGE_SECONDS)
  await traffic.inFlight()
  scope.log(`fault: ${what} for ${seconds} s`)
  await begin()
  await pause(seconds * 1000)
  await end()
}

/** Half of the crashes also discard what was not synced. */
export function crash(soak: Soak, nodes: readonly SoakNode[]): Promise<void> {
  const cutsPower = soak.random.chance(0.5)
  const kill = async (): Promise<void> => {
    await Promise.all(nodes.map((node) => node.kill()))
    if (cutsPower) for (const { disk, dataPath } of nodes) disk.cutPower(dataPath)
  }
  const what = `${cutsPower ? 'power cut' : 'kill -9'} of ${nodes.map(({ name }) => name).join(', ')}`
  return outage(soak, what, kill, () => Promise.all(nodes.map((node) => node.start())))
}

const crashOne = (role: SoakNode['role']) => (soak: Soak) =>
  crash(soak, [soak.random.pick(soak.deployment.having(role).filter(({ zone }) => zone !== soak.deployment.stableZone))])

function crashZone(soak: Soak): Promise<void> {
  const { nodes, stableZone } = soak.deployment
  const lost = soak.random.pick(ZONES.filter((zone) => zone !== stableZone))
  return crash(
    soak,
    [...nodes].filter(({ zone }) => zone === lost),
  )
}

const stallDisk = (role: SoakNode['role']) => (soak: Soak) => {
  const { name, disk } = soak.random.pick(soak.deployment.having(role))
  return outage(
    soak,
    `stalled disk of ${name}`,
    () => disk.stall(),
    () => disk.resume(),
  )
}

function suspend(soak: Soak): Promise<void> {
  const node = soak.random.pick([...soak.deployment.nodes])
  const send = (signal: string) => () => process.kill(node.process.pid, signal)
  return outage(soak, `SIGSTOP of ${node.name}`, send('SIGSTOP'), send('SIGCONT'))
}

const stopStore = (soak: Soak): Promise<void> =>
  outage(
    soak,
    'PostgreSQL down',
    () => soak.deployment.stopStore(),
    () => soak.deployment.startStore(),
  )

/** Every statement takes seconds, so uploads overlap and some run into their timeouts. */
async function slowStore({ scope, deployment: { storeProxy }, random }: Soak): Promise<void> {
  const ms = random.pick([1000, 2000, 4000])
  scope.log(`fault: PostgreSQL responds ${ms} ms late for ${SLOW_STORE_SECONDS} s`)
  storeProxy.inject({ kind: 'delay', ms })
  await pause(SLOW_STORE_SECONDS * 1000)
  storeProxy.heal()
}

/** The worker's node restarts it. */
async function killWorker({ scope, deployment, traffic, random }: Soak): Promise<void> {
  const node = deployment.having('broker').find(({ hasWorkers }) => hasWorkers) as SoakNode
  await traffic.inFlight()
  scope.log(`fault: kill -9 of a worker of ${node.name}`)
  process.kill(random.pick(childrenOf(node.process)), 'SIGKILL')
}

export const reconnectStorm = ({ traffic }: Soak): Promise<void> => traffic.reconnectStorm()

export const FAULTS: readonly ((soak: Soak) => Promise<void>)[] = [
  crashOne('meta'),
  crashOne('engine'),
  crashOne('broker'),
  crashZone,
  (soak) => crash(soak, [soak.deployment.edge]),
  stallDisk('meta'),
  stallDisk('engine'),
  suspend,
  stopStore,
  slowStore,
  killWorker,
  reconnectStorm,
]
