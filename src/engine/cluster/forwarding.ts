// SPDX-License-Identifier: Apache-2.0
// Forwards unstored messages between nodes. The node that receives a publish forwards it to peers with matching subscribers, which
// commit it to their own in-memory log and deliver it from there.
//
// A topic's first stored message takes a different path and must not overtake earlier forwarded ones (D-467), so the sender holds it
// until its peers have committed those. A peer that times out drops the late messages.

import { must } from '#base/assert'
import type { Clock } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { DuplexHandler, RpcClient } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import type { TenantId } from '#contract/record/tenant'
import { qualified, tenantOfMemoryLog } from '../log/tenant-name.ts'
import { type ForwardingSink, ForwardingSource } from './forwarding-source.ts'
import { ForwardingTarget } from './forwarding-target.ts'
import { LocalFilters } from './local-filters.ts'

/** The logs that this node has in memory. */
export interface MemoryLogs {
  /** Appends a forwarded batch. Calls `done` when it is committed or has failed. */
  appendForwarded(log: LogId, batch: RecordBatch, done: () => void): void
  /** Calls `done` when all earlier appends have settled, synchronously if none are in flight. */
  whenCommitted(done: () => void): void
}

export class Forwarding {
  readonly #clock: Clock
  readonly #counterStart: number
  readonly #client: RpcClient
  readonly #logs: MemoryLogs
  readonly #catchUp: ForwardingSink['catchUp']
  readonly #dropped: Counter
  /** The source of each uncommitted forwarded batch. */
  readonly #uncommitted = new Map<RecordBatch, ForwardingSource>()
  readonly #sources = new Map<NodeId, ForwardingSource>()
  readonly #targets = new Set<ForwardingTarget>()
  readonly filters = new LocalFilters()
  readonly serve: DuplexHandler

  constructor(
    { clock, metrics, counterStart }: Pick<Ports, 'clock' | 'metrics' | 'counterStart'>,
    client: RpcClient,
    logs: MemoryLogs,
    catchUp: ForwardingSink['catchUp'],
  ) {
    this.#catchUp = catchUp
    this.#clock = clock
    this.#counterStart = counterStart
    this.#client = client
    this.#logs = logs
    this.#dropped = metrics.counter(
      'robustmq_engine_passing_dropped_total',
      'Unstored messages dropped between nodes because the receiver was too slow or they arrived out of order.',
    )
    this.filters.watch((kind, filters) => {
      for (const source of this.#sources.values()) source.sendFilters(kind, filters)
    })
    this.serve = (stream) => {
      const target = new ForwardingTarget(stream, clock, this.#dropped, (ended) => this.#targets.delete(ended))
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
    const sink: ForwardingSink = {
      wanted: () => this.filters.all(),
      take: (source, log, batch) => {
        this.#uncommitted.set(batch, source)
        this.#logs.appendForwarded(log, batch, () => this.#uncommitted.delete(batch))
      },
      whenCommitted: (done) => this.#logs.whenCommitted(done),
      catchUp: (log) => this.#catchUp(log),
    }
    for (const node of nodes) {
      if (!this.#sources.has(node)) this.#sources.set(node, new ForwardingSource(this.#client, node, this.#clock, sink, this.#counterStart))
    }
  }

  isResponsive(node: NodeId): boolean {
    return this.#sources.get(node)?.isResponsive === true
  }

  /** Whether another node has a subscriber for the topic. */
  isWanted(tenant: TenantId, topic: string): boolean {
    return [...this.#targets].some((target) => target.wants(tenant, topic))
  }

  /** Forwards a locally published batch that was committed to an in-memory log. */
  forward(log: LogId, batch: RecordBatch): void {
    for (const target of this.#targets) target.offer(log, batch)
  }

  /** Calls `done` when peers have committed the forwarded messages of these topics, or on timeout. */
  whenForwarded(tenant: TenantId, topics: readonly string[], done: () => void): void {
    this.#logs.whenCommitted(() => {
      const waits = [...this.#targets].flatMap((target) => target.whenCommitted(tenant, topics) ?? [])
      if (waits.length === 0) done()
      else void Promise.all(waits).then(done)
    })
  }

  /** Resolves when the peers with subscribers of the topic have delivered what its stored log has committed, or on timeout. */
  async whenDelivered(tenant: TenantId, topic: string, log: LogId): Promise<void> {
    await Promise.all([...this.#targets].flatMap((target) => (target.wants(tenant, topic) ? target.whenDelivered(log) : [])))
  }

  /** Called when a stored batch marked as following forwarded messages is committed. Only writers that support probes set the mark. */
  onFollowing(tenant: TenantId, writer: NodeId, batch: RecordBatch): void {
    this.#sources.get(writer)?.overtake(batch.topics.map((topic) => qualified(tenant, topic)))
  }

  /** Removes the records that a stored message has overtaken from a just-committed batch. Undefined if none remain. */
  inOrder(log: LogId, batch: RecordBatch): RecordBatch | undefined {
    const overtaken = this.#uncommitted.get(batch)?.overtaken
    if (overtaken === undefined || overtaken.size === 0) return batch
    const topics = new Set(batch.topics.filter((topic) => overtaken.has(qualified(tenantOfMemoryLog(log), topic))))
    if (topics.size === 0) return batch
    const rest = withoutTopics(batch, topics)
    this.#dropped.add(batch.recordCount - (rest?.recordCount ?? 0))
    return rest
  }

  /** Resolves when all responsive peers have confirmed the current filters. */
  async confirmed(): Promise<void> {
    // Batches the filter changes of one tick.
    await null
    this.filters.flush()
    await Promise.all([...this.#sources.values()].map((source) => source.confirmed()))
  }

  stop(): void {
    this.setNodes([])
  }
}

/** The other records keep their positions. */
function withoutTopics(batch: RecordBatch, topics: ReadonlySet<string>): RecordBatch | undefined {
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
