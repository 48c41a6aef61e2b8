// SPDX-License-Identifier: Apache-2.0
// Internal calls into the processes of a cluster. A call may fail transiently or die with its process, but must not hang or report
// corruption.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import type { BrokerProgram } from '../cluster/broker/broker-program.ts'
import type { SimProbe } from '../port/probe.ts'
import type { Incarnation } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { ArchiveViolation } from './violation.ts'

type Work = (program: BrokerProgram, who: string) => Promise<void>

interface CalledCluster {
  readonly world: World
  readonly probe: SimProbe
  serving(): readonly BrokerNode[]
}

export class Calls {
  readonly #cluster: CalledCluster
  readonly #underWay = new Set<{ readonly incarnation: Incarnation; readonly what: string }>()
  #isStopped = false

  constructor(cluster: CalledCluster) {
    this.#cluster = cluster
  }

  /** The pending calls of live processes. */
  get waiting(): readonly string[] {
    for (const call of this.#underWay) if (!call.incarnation.alive) this.#underWay.delete(call)
    return [...this.#underWay].map(({ incarnation, what }) => `node ${incarnation.node}: ${what}`)
  }

  /** Makes calls on any node that serves, until `stop`. No more than `atOnce` of them wait in one process. */
  repeat(what: string, random: SimRandom, { everyMs, atOnce }: { readonly everyMs: number; readonly atOnce: number }, work: Work): void {
    const next = (): void => {
      if (this.#isStopped) return
      const serving = this.#cluster.serving()
      const node = serving.length === 0 ? undefined : random.pick(serving)
      const waiting = [...this.#underWay].filter((call) => call.what === what && call.incarnation === node?.incarnation)
      if (node !== undefined && waiting.length < atOnce) this.make(what, node, work)
      this.#cluster.world.schedule('client', undefined, random.delayMs(everyMs), next)
    }
    this.#cluster.world.schedule('client', undefined, random.delayMs(everyMs), next)
  }

  stop(): void {
    this.#isStopped = true
  }

  make(what: string, { incarnation, program, id }: BrokerNode, work: Work): void {
    if (program === undefined) return
    const call = { incarnation, what }
    this.#underWay.add(call)
    this.#cluster.world.schedule('client', incarnation, 0, () => {
      void work(program, `node ${id}`)
        .catch((error: unknown) => {
          if (incarnation.alive) this.#refused(`node ${id}: ${what}`, error)
        })
        .finally(() => this.#underWay.delete(call))
    })
  }

  #refused(what: string, error: unknown): void {
    const { world, probe } = this.#cluster
    if (!isPlatformError(error)) world.fail(error)
    else if (error.code === ERROR_CODES.dataDamaged) world.fail(new ArchiveViolation('report', `${what}: ${error.message}`))
    else probe.reached('call.refused')
  }
}
