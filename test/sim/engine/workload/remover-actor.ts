// SPDX-License-Identifier: Apache-2.0
// Occasionally deletes a topic. Once the engine confirms, all previously acknowledged records must be permanently gone.
import { must } from '#base/assert'
import type { SimRandom } from '../../world/random.ts'
import type { LogChecker } from '../checker/log-checker.ts'
import type { EngineProcess } from '../engine-node.ts'
import { type ActorDependencies, EngineActor } from './engine-actor.ts'

export class RemoverActor extends EngineActor {
  #asked: { readonly process: EngineProcess; readonly giveUp: () => void } | undefined
  #removals = 0
  /** A dedicated log is only emptied while it has unreleased sequences. */
  readonly #hasSequences: boolean

  constructor(dependencies: ActorDependencies, random: SimRandom, periodMs: number, hasSequences: boolean) {
    super(dependencies, random, periodMs)
    this.#hasSequences = hasSequences
  }

  get settled(): boolean {
    return this.#asked === undefined
  }

  /** Topics that were removed. */
  get removals(): number {
    return this.#removals
  }

  protected abandonLostCalls(): void {
    if (this.#asked === undefined || this.node.isAlive(this.#asked.process)) return
    this.#asked.giveUp()
    this.#asked = undefined
  }

  protected act(process: EngineProcess): void {
    if (this.#asked !== undefined || this.settling) return
    const { engine } = process
    const storage = this.plan.drawStorage(this.random)
    const topic = this.plan.drawTopic(this.random)
    const id = engine.defaultTenant.logOf(storage, topic)
    const log = must(this.node.log(process, id), 'stripes are there for good')
    const { rules } = this.node
    const removals = [rules.removalBegins(log, topic, this.node.nowMs)]
    const endRemovals = (outcome: 'done' | 'nothing' | 'doubtful'): void => {
      for (const removal of removals) rules.removalEnds(removal, this.node.nowMs, outcome)
    }
    this.#asked = { process, giveUp: () => endRemovals('doubtful') }
    // Deletion spares records that the retained view lacks, so the view must catch up first.
    const settled = storage === 'memory' ? Promise.resolve() : engine.defaultTenant.retainedUpTo(id, engine.defaultTenant.extent(id).end)
    let own: LogChecker | undefined
    const call = settled.then(() => {
      const ownId = engine.defaultTenant.logs().find((other) => other.storage === storage && other.topic === topic)?.id
      own = ownId === undefined ? undefined : this.node.log(process, ownId)
      if (own !== undefined) own.mayVanish = true
      if (own !== undefined && this.#hasSequences) removals.push(rules.removalBegins(own, topic, this.node.nowMs))
      return engine.defaultTenant.removeTopic(storage, topic)
    })
    const end = (outcome: 'done' | 'nothing' | 'doubtful'): void => {
      this.#asked = undefined
      if (outcome === 'done') this.#removals++
      if (outcome === 'done' && own !== undefined)
        own.isRemoved = !this.#hasSequences || engine.defaultTenant.describe(own.log) === undefined
      // In-memory stripes have no topic index, so only a per-topic log can be deleted.
      endRemovals(storage === 'memory' ? 'nothing' : outcome)
    }
    const done = (known: boolean): void => end(known ? 'done' : 'nothing')
    this.after(process, call, done, () => end('doubtful'))
  }
}
