// SPDX-License-Identifier: Apache-2.0
// Writes to a replicated log as brokers do: numbered batches in a small window, resent to the next leader when unanswered.
import assert from 'node:assert/strict'
import { RecordBatch } from '#contract/record/record-batch'
import type { NumberedOutcome } from '../../../../src/engine/log/append/append-number.ts'
import { batchOf } from '../engine-node.ts'
import type { Replica, StripeCluster } from './stripe-cluster.ts'

const WINDOW = 8

export interface Sent {
  readonly number: number
  readonly payloads: readonly string[]
  readonly batch: RecordBatch
  /** Position of the first record, once it is acknowledged. */
  base?: number
  isAbandoned?: boolean
}

export class TestWriter {
  readonly node: number
  readonly all: Sent[] = []
  #boot = 1
  #number = 0
  #waiting: Sent[] = []
  /** Where the window has been sent, and how much of it. */
  #target: { readonly replica: Replica; readonly term: number } | undefined
  #sentCount = 0

  constructor(node: number) {
    this.node = node
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0
  }

  /** Some records, one of them with a sequence that is never reused. */
  append(cluster: StripeCluster): void {
    const number = ++this.#number
    const count = cluster.random.range(1, 4)
    const payloads = Array.from({ length: count }, (_, at) =>
      `${this.node}/${this.#boot}/${number}/${at}`.padEnd(cluster.random.range(20, 300), '.'),
    )
    const records = payloads.map((payload, at) => ({
      topic: `t/${cluster.random.range(0, 5)}`,
      payload,
      ...(at === 0 && { qos: 2, publisher: this.node, sequence: this.#boot * 10_000 + number }),
    }))
    const sent = { number, payloads, batch: batchOf(records) }
    this.all.push(sent)
    this.#waiting.push(sent)
  }

  /** Simulates a crash: pending batches are abandoned, and the next incarnation restarts its numbering. */
  restart(): void {
    for (const sent of this.#waiting) sent.isAbandoned = true
    this.#waiting = []
    this.#boot++
    this.#number = 0
    this.#target = undefined
  }

  /** Gives up the oldest batch, whatever has become of it. */
  giveUp(): void {
    const first = this.#waiting.shift()
    if (first === undefined) return
    first.isAbandoned = true
    this.#sentCount = Math.max(0, this.#sentCount - 1)
  }

  /** Sends the unsent batches, or the whole window in order after a leader change. */
  send(cluster: StripeCluster): void {
    const replica = cluster.leader
    if (replica === undefined) return
    const { term } = replica.group
    if (this.#target?.replica !== replica || this.#target.term !== term) {
      this.#target = { replica, term }
      this.#sentCount = 0
    }
    const target = this.#target
    while (this.#sentCount < Math.min(WINDOW, this.#waiting.length)) {
      const sent = this.#waiting[this.#sentCount++] as Sent
      const lowest = (this.#waiting[0] as Sent).number
      // The leader on the writer's own node is given the batch itself, others its bytes.
      const batch = replica.id === this.node ? sent.batch : RecordBatch.parse(Buffer.from(sent.batch.bytes))
      replica.stripe.appendNumbered({ node: this.node, boot: this.#boot, number: sent.number, lowest }, batch, (outcome) =>
        this.#answered(sent, outcome, target),
      )
    }
  }

  #answered(sent: Sent, outcome: NumberedOutcome, target: unknown): void {
    if (outcome.kind === 'appended') {
      if (sent.base !== undefined) assert.equal(outcome.basePosition, sent.base, 'each answer names the same place')
      sent.base = outcome.basePosition
      const at = this.#waiting.indexOf(sent)
      if (at < 0) return
      this.#waiting.splice(at, 1)
      if (at < this.#sentCount) this.#sentCount--
    } else if (target === this.#target) this.#target = undefined
  }
}
