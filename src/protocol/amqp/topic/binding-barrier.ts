// SPDX-License-Identifier: Apache-2.0
// Moves the cursors to the ends of the logs before a binding changes. Forwarders route by the current bindings, so without this a new
// binding would get earlier messages, and a removed one would miss its last (D-1162).

import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { sleep } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { confirmPatiently, silentLogError } from '#contract/client/confirmation'
import type { LogDescription, LogId } from '#contract/client/engine-client'
import { type AmqpContext, warn } from '../context.ts'
import type { Topology } from '../topology/topology.ts'
import type { CursorStore } from './cursor-store.ts'
import type { ForwardedTopics } from './forwarded-topics.ts'
import { TopicSelection } from './topic-selection.ts'

/** After this long, the binding changes although a forwarder is behind or has no leader. */
const WAIT_MS_MAX = 5_000
const RETRY_MS = 100
const CONCURRENT_SAVES = 256

/** Resolves with the logs that the node has drained. */
type Drain = (logs: readonly LogId[]) => Promise<readonly LogId[]>

export class BindingBarrier {
  readonly #context: AmqpContext
  readonly #topology: Topology
  readonly #topics: ForwardedTopics
  readonly #cursors: CursorStore
  readonly #peers: ClusterQueryClient<{ drain: Drain }>
  readonly #requested: (readonly string[])[] = []
  readonly #passes = new CoalescedCall(() => this.#advance(new TopicSelection(this.#requested.splice(0).flat())))

  constructor(context: AmqpContext, topology: Topology, topics: ForwardedTopics, cursors: CursorStore, drain: Drain) {
    this.#context = context
    this.#topology = topology
    this.#topics = topics
    this.#cursors = cursors
    this.#peers = context.nodes.share('amqpForwarders', { drain })
  }

  /**
   * Advances the cursors of the logs that may hold the filters' topics. Concurrent calls share the work. For a new binding, rejects with
   * notReady if the end of such a log is unknown.
   */
  async pass(filters: readonly string[], isNewBinding = false): Promise<void> {
    if (filters.length === 0) return
    this.#requested.push(filters)
    const unknown = await this.#passes.join()
    if (!isNewBinding || unknown.size === 0) return
    for (const filter of filters) for (const { id } of this.#context.engine.logsOf(filter)) if (unknown.has(id)) throw silentLogError(id)
  }

  /** Resolves with the logs whose end is unknown. */
  async #advance(selection: TopicSelection): Promise<ReadonlySet<LogId>> {
    const { engine, ports } = this.#context
    const deadlineMs = ports.clock.monotonic() + WAIT_MS_MAX
    await engine.partitions.catchUp([])
    const logs = engine.logs().filter((log) => selection.concerns(log))
    const extents = await confirmPatiently(
      engine,
      logs.map(({ id }) => id),
    )
    await this.#moveCursors(new Map(logs.filter(({ id }) => engine.extent(id).end > 0).map((log) => [log.id, log])), deadlineMs)
    return new Set([...extents].flatMap(([log, { kind }]) => (kind === 'unknown' ? log : [])))
  }

  async #moveCursors(pending: Map<LogId, LogDescription>, deadlineMs: number): Promise<void> {
    const { clock } = this.#context.ports
    while (pending.size > 0) {
      await this.#skipUnforwarded(pending)
      await waitAtMost(clock, Math.max(RETRY_MS, deadlineMs - clock.monotonic()), this.#drain(pending))
      if (pending.size === 0) return
      if (clock.monotonic() >= deadlineMs)
        return warn(this.#context, 'a binding changes although forwarding from amq.topic is behind', { logs: pending.size })
      await sleep(clock, RETRY_MS)
    }
  }

  /** The ends are taken before the bindings are read, so no record that a concurrent binding needs is skipped. */
  async #skipUnforwarded(pending: Map<LogId, LogDescription>): Promise<void> {
    const ends = [...pending.values()].map((log) => ({ log, next: this.#context.engine.extent(log.id).end }))
    await this.#topology.upToDate()
    const skipped = ends.filter(({ log }) => !this.#topics.all.concerns(log))
    for (const slice of slicesOf(skipped, CONCURRENT_SAVES))
      await Promise.all(slice.map(({ log, next }) => this.#cursors.save(log.id, { next, lagging: [] })))
    for (const { log } of skipped) pending.delete(log.id)
  }

  async #drain(pending: Map<LogId, LogDescription>): Promise<void> {
    const byLeader = groupBy(pending.keys(), (log) => this.#context.engine.partitions.replicaSetOf(log).leader)
    await Promise.all(
      [...byLeader].map(async ([leader, logs]) => {
        const drained = leader === undefined ? [] : await this.#peers.at(leader, 'drain', [logs], WAIT_MS_MAX).catch(ignoreFailure)
        for (const log of drained ?? []) pending.delete(log)
      }),
    )
  }
}
