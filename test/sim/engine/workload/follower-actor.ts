// SPDX-License-Identifier: Apache-2.0
// Follows the tail as a broker does: registers a growing set of permanent filters with each process, and some temporary ones.

import type { SimRandom } from '../../world/random.ts'
import type { EngineProcess } from '../engine-node.ts'
import { type ActorDependencies, EngineActor } from './engine-actor.ts'

const ACTION_MS = 100
/** The maximum number of temporary filters. */
const TEMPORARY_MAX = 3

export class FollowerActor extends EngineActor {
  readonly #filters: readonly string[]
  #process: EngineProcess | undefined
  /** How many of the filters are registered with the current process. */
  #registered = 0
  #temporary: string[] = []

  constructor(dependencies: ActorDependencies, random: SimRandom) {
    super(dependencies, random, ACTION_MS)
    const some = Array.from({ length: random.range(1, 4) }, () => dependencies.plan.drawFilters(random)[0] as string)
    this.#filters = random.chance(0.6) ? ['#', ...some] : some
  }

  get settled(): boolean {
    return true
  }

  protected abandonLostCalls(): void {}

  protected act(process: EngineProcess): void {
    if (this.#process !== process) {
      this.#process = process
      this.#registered = 0
      this.#temporary = []
    }
    const filter = this.#filters[this.#registered]
    if (filter !== undefined && (this.#registered === 0 || this.random.chance(0.3))) {
      this.#registered++
      this.#register(process, filter)
    } else if (this.#temporary.length < TEMPORARY_MAX && this.random.chance(0.2)) this.#pass(process)
    else if (this.random.chance(0.2)) this.#unregisterTemporary(process)
  }

  #register(process: EngineProcess, filter: string): void {
    // Records may arrive before the registration returns its start positions.
    process.tail.pass(filter, 1)
    this.after(
      process,
      process.engine.defaultTenant.register(filter),
      (positions) => {
        process.tail.register(filter, positions)
        process.tail.pass(filter, -1)
      },
      (error) => {
        throw error
      },
    )
  }

  #pass(process: EngineProcess): void {
    const filter = this.plan.drawFilters(this.random)[0] as string
    this.#temporary.push(filter)
    process.tail.pass(filter, 1)
    const failed = (error: unknown): void => {
      throw error
    }
    this.after(process, process.engine.defaultTenant.register(filter), () => undefined, failed)
  }

  #unregisterTemporary(process: EngineProcess): void {
    const filter = this.#temporary.shift()
    if (filter === undefined) return
    process.engine.defaultTenant.deregister(filter)
    process.tail.pass(filter, -1)
  }
}
