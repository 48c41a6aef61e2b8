// SPDX-License-Identifier: Apache-2.0
// Messages that nobody stores, between nodes. Each belongs to the node that took it, which passes it on to those that have subscribers for its topic; these commit it to their own
// log in memory, and serve their subscribers from there.
//
// The first stored message of a topic takes another way than the passed ones before it, and must not be delivered before them (D-467). Its node holds it back until the others have
// taken those. A node that takes too long is not waited for, and drops them when they come.
import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { DuplexHandler, RpcClient } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { type PassingSink, PassingSource } from './passing-source.ts'
import { PassingTarget } from './passing-target.ts'

/** The logs that this node has in memory. */
export interface MemoryLogs {
  /** Appends a batch that another node has passed on. `done` is called when it is committed, or will not be. */
  takePassed(log: LogId, batch: RecordBatch, done: () => void): void
  /** Calls `done` when all that was appended so far has its outcome: at once when nothing is under way. */
  whenCommitted(done: () => void): void
}

export class Passing {
  readonly #clock: Clock
  readonly #client: RpcClient
  readonly #logs: MemoryLogs
  readonly #knowsProbes: () => boolean
  readonly #dropped: Counter
  /** Where the batches are from that were taken and are not committed yet. */
  readonly #taken = new Map<RecordBatch, PassingSource>()
  readonly #sources = new Map<NodeId, PassingSource>()
  readonly #targets = new Set<PassingTarget>()
  /** How many subscriptions here want a filter. */
  readonly #wanted = new Map<string, number>()
  /** Filters that were added or dropped in this turn. */
  #changed = new Set<string>()
  readonly serve: DuplexHandler

  /** `knowsProbes`: whether all members answer them. */
  constructor({ clock, metrics }: Pick<Ports, 'clock' | 'metrics'>, client: RpcClient, logs: MemoryLogs, knowsProbes: () => boolean) {
    this.#clock = clock
    this.#client = client
    this.#logs = logs
    this.#knowsProbes = knowsProbes
    this.#dropped = metrics.counter(
      'robustmq_engine_passing_dropped_total',
      'Messages that nobody stores and that were not passed on, because another node reads too slowly, or that came too late to be delivered in order.',
    )
    this.serve = (stream) => {
      const target = new PassingTarget(stream, clock, this.#dropped, (ended) => this.#targets.delete(ended))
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
    const sink: PassingSink = {
      wanted: () => this.#wanted.keys(),
      take: (source, log, batch) => {
        this.#taken.set(batch, source)
        this.#logs.takePassed(log, batch, () => this.#taken.delete(batch))
      },
      whenCommitted: (done) => this.#logs.whenCommitted(done),
    }
    for (const node of nodes) {
      if (!this.#sources.has(node)) this.#sources.set(node, new PassingSource(this.#client, node, this.#clock, sink))
    }
  }

  /** Whether the node answers, as far as is known here. */
  answers(node: NodeId): boolean {
    return this.#sources.get(node)?.answers === true
  }

  /** A batch that clients of this node have published is committed to a log in memory. */
  passOn(log: LogId, batch: RecordBatch): void {
    for (const target of this.#targets) target.offer(log, batch)
  }

  /** Calls `done` when the other nodes have what was published here to these topics through memory, or are not waited for any longer. */
  whenPassed(topics: readonly string[], done: () => void): void {
    this.#logs.whenCommitted(() => {
      const waits = this.#knowsProbes() ? [...this.#targets].flatMap((target) => target.taken(topics) ?? []) : []
      if (waits.length === 0) done()
      else void Promise.all(waits).then(done)
    })
  }

  /** A stored batch of `writer` that follows passed messages is committed here. Only a node that knows probes marks its batches so. */
  onFollowing(writer: NodeId, batch: RecordBatch): void {
    this.#sources.get(writer)?.overtake(batch.topics)
  }

  /** The records of a passed batch, committed just now, that no stored message has overtaken. Undefined for none. */
  inOrder(batch: RecordBatch): RecordBatch | undefined {
    const overtaken = this.#taken.get(batch)?.overtaken
    if (overtaken === undefined || overtaken.size === 0 || !batch.topics.some((topic) => overtaken.has(topic))) return batch
    const rest = withoutTopics(batch, overtaken)
    this.#dropped.add(batch.recordCount - (rest?.recordCount ?? 0))
    return rest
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

/** The other records keep their positions. */
function withoutTopics(batch: RecordBatch, topics: Pick<ReadonlySet<string>, 'has'>): RecordBatch | undefined {
  const builder = new RecordBatchBuilder()
  const cursor = new RecordCursor()
  cursor.reset(batch)
  while (cursor.next()) {
    const topic = must(batch.topics[cursor.topic], 'a record has a topic of its batch')
    if (!topics.has(topic)) builder.copy(batch, cursor, builder.topic(topic), batch.basePosition)
  }
  if (builder.recordCount === 0) return undefined
  if (batch.qosMax > 0) builder.keep()
  const rest = builder.build()
  rest.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
  return rest
}
