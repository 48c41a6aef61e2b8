// SPDX-License-Identifier: Apache-2.0
// Messages that nobody stores, between nodes. Each belongs to the node that took it, which passes it on to those that have subscribers for its topic; these commit it to their own
// log in memory, and serve their subscribers from there.
import type { Clock } from '#base/port/clock'
import type { Metrics } from '#base/port/metrics'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexHandler, RpcClient } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { PassingSource } from './passing-source.ts'
import { PassingTarget } from './passing-target.ts'

export class Passing {
  readonly #clock: Clock
  readonly #client: RpcClient
  readonly #take: (log: LogId, batch: RecordBatch) => void
  readonly #sources = new Map<NodeId, PassingSource>()
  readonly #targets = new Set<PassingTarget>()
  /** How many subscriptions here want a filter. */
  readonly #wanted = new Map<string, number>()
  /** Filters that were added or dropped in this turn. */
  #changed = new Set<string>()
  readonly serve: DuplexHandler

  /** `take` is given what other nodes pass on. */
  constructor(clock: Clock, metrics: Metrics, client: RpcClient, take: (log: LogId, batch: RecordBatch) => void) {
    this.#clock = clock
    this.#client = client
    this.#take = take
    const dropped = metrics.counter(
      'robustmq_engine_passing_dropped_total',
      'Messages that nobody stores and that were not passed on, because another node reads too slowly.',
    )
    this.serve = (stream) => {
      const target = new PassingTarget(stream, dropped, (ended) => this.#targets.delete(ended))
      this.#targets.add(target)
      return target
    }
  }

  /** The other nodes of the cluster. */
  setNodes(nodes: readonly NodeId[]): void {
    for (const [node, source] of this.#sources) {
      if (nodes.includes(node)) continue
      source.close()
      this.#sources.delete(node)
    }
    const sink = { wanted: () => this.#wanted.keys(), take: this.#take }
    for (const node of nodes) {
      if (!this.#sources.has(node)) this.#sources.set(node, new PassingSource(this.#client, node, this.#clock, sink))
    }
  }

  /** Whether the node answers, as far as is known here. */
  answers(node: NodeId): boolean {
    return this.#sources.get(node)?.answers === true
  }

  /** A batch of a log in memory that was taken here. */
  onCommitted(log: LogId, batch: RecordBatch): void {
    for (const target of this.#targets) target.offer(log, batch)
  }

  /** Counted: a filter that was added twice is wanted until it was dropped twice. */
  add(filter: string): void {
    const count = this.#wanted.get(filter) ?? 0
    this.#wanted.set(filter, count + 1)
    if (count === 0) this.#change(filter)
  }

  drop(filter: string): void {
    const left = (this.#wanted.get(filter) ?? 0) - 1
    if (left > 0) this.#wanted.set(filter, left)
    else if (this.#wanted.delete(filter)) this.#change(filter)
  }

  /** Resolves when the other nodes know what is wanted, as far as they answer. */
  async known(): Promise<void> {
    // The filters of one turn are told together.
    await null
    this.#tell()
    await Promise.all([...this.#sources.values()].map((source) => source.known()))
  }

  stop(): void {
    this.setNodes([])
  }

  #change(filter: string): void {
    if (this.#changed.size === 0) queueMicrotask(() => this.#tell())
    this.#changed.add(filter)
  }

  #tell(): void {
    if (this.#changed.size === 0) return
    const changed = [...this.#changed]
    this.#changed = new Set()
    const adds = changed.filter((filter) => this.#wanted.has(filter))
    const drops = changed.filter((filter) => !this.#wanted.has(filter))
    for (const source of this.#sources.values()) {
      source.tell('adds', adds)
      source.tell('drops', drops)
    }
  }
}
