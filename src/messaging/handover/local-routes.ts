// SPDX-License-Identifier: Apache-2.0
// Makes this node's publishers and readers follow the handover state. Whatever the reason for a new plan, the node first waits for its own
// appends under the old one, so a forced handover, or one that the node has missed, still keeps its live messages in order.
import { CoalescedCall } from '#base/async/coalesced-call'
import { isSameList } from '#base/collection/same-list'
import type { EngineClient } from '#contract/client/engine-client'
import type { Boundary, HandoverClient } from '#contract/client/handover-client'
import { Placements } from '#contract/topic/placement'
import { TopicMove } from '#contract/topic/topic-move'
import type { ShardRouter } from '../directory/shard-router.ts'
import type { HandoverState } from './handover-state.ts'

export interface LocalRoutesDeps {
  readonly engine: Pick<EngineClient, 'confirm'> & { readonly handover: HandoverClient }
  readonly router: Pick<ShardRouter, 'setPlacements' | 'shard'>
}

interface Pause {
  readonly attempt: number
  readonly move: TopicMove
  /** Resolves when this node's earlier appends have outcomes. */
  readonly drained: Promise<void>
}

export class LocalRoutes {
  readonly #deps: LocalRoutesDeps
  readonly #updates: CoalescedCall<void>
  #placements: Placements
  #boundaries: readonly Boundary[] = []
  #pause: Pause | undefined
  #paused: readonly TopicMove[] = []

  /** Nothing may have been published yet. */
  constructor(deps: LocalRoutesDeps, state: () => HandoverState) {
    this.#deps = deps
    this.#updates = new CoalescedCall(() => this.#follow(state()))
    this.#placements = new Placements(state().plan)
    this.#resume()
  }

  get placements(): Placements {
    return this.#placements
  }

  /** The attempt for which this node has paused. */
  get pause(): Pause | undefined {
    return this.#pause
  }

  /** Resolves once the node follows the current state. */
  update(): Promise<void> {
    return this.#updates.join()
  }

  async #follow({ plan, attempts, pending, boundaries }: HandoverState): Promise<void> {
    const { engine } = this.#deps
    const placements = plan === this.#placements.plan ? this.#placements : new Placements(plan)
    const completed = placements === this.#placements ? undefined : TopicMove.between(this.#placements, placements)
    if (completed !== undefined) await this.#pauseTopics(completed)
    if (!isSameList(boundaries, this.#boundaries)) {
      const known = this.#boundaries.at(-1)?.id ?? 0
      await engine.confirm([...new Set(boundaries.flatMap(({ id, sources }) => (id > known ? sources : [])))])
      this.#boundaries = boundaries
      engine.handover.setBoundaries(boundaries)
    }
    if (placements !== this.#placements || (this.#pause !== undefined && (pending === undefined || this.#pause.attempt !== attempts))) {
      this.#placements = placements
      this.#resume()
    }
    const move = pending && this.#pause === undefined ? TopicMove.between(placements, new Placements(pending.plan)) : undefined
    if (move !== undefined) this.#pause = { attempt: attempts, move, drained: this.#pauseTopics(move) }
  }

  #pauseTopics(move: TopicMove): Promise<void> {
    const drained = this.#deps.engine.handover.pause(move)
    this.#paused = [...this.#paused, move]
    this.#deps.router.setPlacements(this.#placements, this.#paused)
    return drained
  }

  #resume(): void {
    const { engine, router } = this.#deps
    this.#pause = undefined
    this.#paused = []
    router.setPlacements(this.#placements)
    engine.handover.resume(this.#placements, (topic) => router.shard(topic).retained)
  }
}
