// SPDX-License-Identifier: Apache-2.0
// Archive faults: backend outages, a node that dies at an archiving step, and a leader that is isolated during an upload.
import type { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { ArchiveCluster } from './archive-cluster.ts'
import type { ArchiveSetup } from './archive-configuration.ts'
import type { BackendCall } from './backend.ts'

const OUTAGE_MS_MEAN = 3_000
/** Long enough for the others to elect a leader, and for the new leader to write a pack. */
const ISOLATION_MS = 4_000

export class ArchiveFaults {
  readonly #cluster: ArchiveCluster<ArchiveSetup>
  readonly #random: SimRandom
  #isIsolating = false
  #isStopped = false

  constructor(cluster: ArchiveCluster<ArchiveSetup>, random: SimRandom) {
    this.#cluster = cluster
    this.#random = random
    cluster.onCall = (call, incarnation) => this.#onCall(call, incarnation)
    cluster.probe.onStep = () => this.#mayDie(cluster.world.eventIncarnation, 2)
    this.#scheduleOutage()
  }

  /** Stops injecting faults. The cluster heals the active ones. */
  stop(): void {
    this.#isStopped = true
  }

  #onCall(call: BackendCall, incarnation: Incarnation): number {
    const { backend, faults, cluster } = this.#cluster.configuration
    if (call !== 'read' || this.#random.chance(0.1)) this.#mayDie(incarnation, 2 * backend.delayMs)
    if (call !== 'put' || this.#isIsolating || this.#isStopped || cluster.voters === 1 || !this.#random.chance(faults.isolationRatio))
      return 0
    const { peers } = this.#cluster.nodes
    const others = this.#cluster.nodes.nodes().filter(({ id }) => id !== incarnation.node)
    const links = others.flatMap(({ id }) => [[id, incarnation.node] as const, [incarnation.node, id] as const])
    this.#isIsolating = true
    this.#cluster.probe.reached('fault.rival')
    for (const [from, to] of links) peers.cut(from, to)
    this.#later(ISOLATION_MS, () => {
      this.#isIsolating = false
      for (const [from, to] of links) peers.restore(from, to)
    })
    // The old leader's proposal may arrive before or after the new leader's.
    return this.#random.fraction() * 2 * ISOLATION_MS
  }

  /** `withinMs`: about as long as the step takes. */
  #mayDie(incarnation: Incarnation | undefined, withinMs: number): void {
    if (incarnation === undefined || this.#isStopped || !this.#random.chance(this.#cluster.configuration.faults.deathRatio)) return
    const ending = this.#random.pick(['crash', 'crash', 'kill', 'stop'] as const)
    this.#later(this.#random.delayMs(withinMs), () => {
      const node = this.#cluster.nodes.nodeOf(incarnation)
      this.#cluster.probe.reached(`fault.step-${ending}`)
      node?.[ending]()
    })
  }

  #scheduleOutage(): void {
    const { outagePeriodMs } = this.#cluster.configuration.faults
    if (outagePeriodMs === undefined) return
    this.#later(this.#random.delayMs(outagePeriodMs), () => {
      const backend = this.#random.pick([...this.#cluster.backends.values()])
      const spell = this.#random.pick(['slow', 'down', 'read-only', 'cut-off'] as const)
      this.#cluster.probe.reached(`fault.backend-${spell}`)
      if (spell === 'cut-off') backend.cutOff.add(this.#random.pick(this.#cluster.nodes.nodes()).id)
      else backend.state = spell
      this.#later(this.#random.delayMs(OUTAGE_MS_MEAN), () => {
        backend.state = 'up'
        backend.cutOff.clear()
      })
      this.#scheduleOutage()
    })
  }

  #later(delayMs: number, act: () => void): void {
    this.#cluster.world.schedule('fault', undefined, delayMs, () => {
      if (!this.#isStopped) act()
    })
  }
}
