// SPDX-License-Identifier: Apache-2.0
// An idempotent producer that retries each packed record through any node until it is acknowledged.
import assert from 'node:assert/strict'
import type { AppendOutcome } from '#contract/client/engine-client'
import { AppendLane } from '../../../../src/engine/cluster/append-lane.ts'
import { FIXED_WRITER } from '../cluster/fixed-writer.ts'
import { packedBatch } from '../packed-samples.ts'
import type { Replica, StripeCluster } from './stripe-cluster.ts'

const WINDOW = 5
/** Steps after which a batch without an answer is sent again. */
const RETRY_AFTER_STEPS = 6

/** One node's production append lane to the leader. Stuck lanes never time out. */
export class TestLane {
  readonly lane: AppendLane
  #target: { readonly replica: Replica; readonly term: number } | undefined

  constructor(node: number) {
    this.lane = new AppendLane(0, FIXED_WRITER, (_log, number, batch, answer) =>
      this.#target?.replica.stripe.appendNumbered({ node, ...number }, batch.copy(), answer),
    )
  }

  /** Turns to a replica that believes it leads. */
  direct(replica: Replica | undefined): void {
    if (replica === undefined || (replica === this.#target?.replica && replica.group.term === this.#target.term && !this.lane.isHeld))
      return
    this.#target = { replica, term: replica.group.term }
    this.lane.resume()
  }
}

export interface Produced {
  readonly firstSequence: number
  readonly values: readonly string[]
  base?: number
  /** The number of unanswered attempts. */
  open: number
  waited: number
}

export class TestProducer {
  readonly id: number
  readonly all: Produced[] = []
  #sequence = 0

  constructor(id: number) {
    this.id = id
  }

  get isIdle(): boolean {
    return this.all.every(({ base }) => base !== undefined)
  }

  /**
   * Adds a batch if the window allows. The first batch is sent alone, because a log accepts any first sequence from an unknown producer.
   */
  produce({ random }: StripeCluster): void {
    const first = this.all.findIndex(({ base }) => base === undefined)
    if (first === 0 || (first > 0 && this.all.length - first === WINDOW)) return
    const values = Array.from({ length: random.range(1, 4) }, (_, at) =>
      `${this.id}/${this.#sequence + at}`.padEnd(random.range(20, 300), '.'),
    )
    this.all.push({ firstSequence: this.#sequence, values, open: 0, waited: 0 })
    this.#sequence += values.length
  }

  send({ random }: StripeCluster, lanes: readonly TestLane[]): void {
    const { lane } = random.pick(lanes)
    for (const [at, produced] of this.all.entries()) {
      if (produced.base !== undefined || (produced.open > 0 && ++produced.waited < RETRY_AFTER_STEPS)) continue
      const isAhead = at > 0 && this.all[at - 1]?.base === undefined
      const texts = produced.values.map((value) => `key=${value}`)
      produced.open++
      produced.waited = 0
      const batch = packedBatch('t/packed', texts, { producer: this.id, firstSequence: produced.firstSequence })
      lane.append(batch, (outcome) => this.#answered(produced, isAhead, outcome), 0)
    }
  }

  #answered(produced: Produced, isAhead: boolean, outcome: AppendOutcome): void {
    produced.open--
    if (outcome.kind === 'appended') {
      assert.equal(outcome.basePosition, produced.base ?? outcome.basePosition, 'each answer names the same place')
      produced.base = outcome.basePosition
    } else if (outcome.kind === 'rejected' && outcome.reason === 'sequence')
      assert.ok(isAhead || produced.base !== undefined, `batch ${produced.firstSequence} of producer ${this.id} is next, and is rejected`)
  }
}
