// SPDX-License-Identifier: Apache-2.0
// The base of the engine's workload actors, which act at random intervals while a process serves, until told to settle.
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { EngineWorkload } from '../engine-configuration.ts'
import type { EngineNode, EngineProcess } from '../engine-node.ts'
import type { TopicPlan } from './topic-plan.ts'

export interface ActorDependencies {
  readonly world: World
  readonly node: EngineNode
  readonly plan: TopicPlan
  readonly workload: EngineWorkload
}

export abstract class EngineActor {
  protected readonly world: World
  protected readonly node: EngineNode
  protected readonly plan: TopicPlan
  protected readonly workload: EngineWorkload
  protected readonly random: SimRandom
  protected settling = false

  constructor({ world, node, plan, workload }: ActorDependencies, random: SimRandom, periodMs: number) {
    this.world = world
    this.node = node
    this.plan = plan
    this.workload = workload
    this.random = random
    const next = (): void => {
      world.schedule('client', undefined, random.delayMs(periodMs), () => {
        this.abandonLostCalls()
        const { process } = node
        if (process !== undefined) this.act(process)
        next()
      })
    }
    next()
  }

  /** Finishes pending work and starts nothing new. */
  settle(): void {
    this.settling = true
  }

  /** Whether no work is pending. */
  abstract get settled(): boolean

  /** Called before each action to abandon the calls of dead processes. */
  protected abstract abandonLostCalls(): void

  protected abstract act(process: EngineProcess): void

  /** Runs the continuation of an asynchronous call, unless its process has died. An exception fails the run. */
  protected after<T>(process: EngineProcess, call: Promise<T>, done: (value: T) => void, failed: (error: unknown) => void): void {
    const guarded =
      <V>(then: (value: V) => void) =>
      (value: V): void => {
        if (!this.node.isAlive(process)) return
        try {
          then(value)
        } catch (error) {
          this.world.fail(error)
        }
      }
    call.then(guarded(done), guarded(failed))
  }
}
