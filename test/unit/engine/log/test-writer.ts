// SPDX-License-Identifier: Apache-2.0
// A node that writes to a log of several replicas the way brokers do: batches by number, a few at a time, and again to the next leader when one does not answer.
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
  isGivenUp?: boolean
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

  /** Some records, one of them with a sequence that is never released. */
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

  /** The process has died: what it waited for is nobody's any more, and the next life has numbers of its own. */
  restart(): void {
    for (const sent of this.#waiting) sent.isGivenUp = true
    this.#waiting = []
    this.#boot++
    this.#number = 0
    this.#target = undefined
  }

  /** Gives up the oldest batch, whatever has become of it. */
  giveUp(): void {
    const first = this.#waiting.shift()
    if (first === undefined) return
    first.isGivenUp = true
    this.#sentCount = Math.max(0, this.#sentCount - 1)
  }

  /** Sends what the leader lacks; all of the window, in order, when it is another one. */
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
