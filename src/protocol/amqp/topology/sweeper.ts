// SPDX-License-Identifier: Apache-2.0
// Removes what dead brokers and interrupted operations leave behind. Every step names a uid and is safe on several nodes at once.
import { must } from '#base/assert'
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { PeriodicTask } from '#base/async/periodic-task'
import { inTurns } from '#base/async/turns'
import { groupBy } from '#base/collection/group-by'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import type { LogId } from '#contract/client/engine-client'
import type { QueueId, QueueStats } from '#contract/client/queue-client'
import { type AmqpContext, PROTOCOL_NAME } from '../context.ts'
import type { ExclusiveQueues } from './exclusive-queues.ts'
import type { Queue } from './model.ts'
import type { QueueLifecycle } from './queue-lifecycle.ts'
import type { TopologyStore } from './store.ts'
import type { VirtualHosts } from './virtual-hosts.ts'

const METADATA_SWEEP_MS = 10_000
const ORPHAN_SWEEP_MS = 60_000
const CONCURRENT_DELETIONS = 256
const START_MS_MAX = 5_000

export class Sweeper {
  readonly #context: AmqpContext
  readonly #store: TopologyStore
  readonly #lifecycle: QueueLifecycle
  readonly #exclusive: ExclusiveQueues
  readonly #vhosts: VirtualHosts
  readonly #metadataSweep = new CoalescedCall(() => this.#sweepMetadata().catch(ignoreFailure))
  readonly #recreation = new CoalescedCall(() => this.#recreateMissing())
  readonly #newlyLed = new Set<LogId>()
  readonly #tasks: readonly PeriodicTask[]
  /** The uids of the queues that had no row at the previous sweep. */
  #suspects: ReadonlySet<number> = new Set()
  #isStopped = false

  constructor(context: AmqpContext, store: TopologyStore, lifecycle: QueueLifecycle, exclusive: ExclusiveQueues, vhosts: VirtualHosts) {
    const { clock } = context.ports
    this.#context = context
    this.#store = store
    this.#lifecycle = lifecycle
    this.#exclusive = exclusive
    this.#vhosts = vhosts
    this.#tasks = [
      new PeriodicTask(
        clock,
        METADATA_SWEEP_MS,
        () => this.#metadataSweep.join(),
        () => !store.isEmpty,
      ),
      new PeriodicTask(clock, ORPHAN_SWEEP_MS, () => this.#sweepOrphans().catch(ignoreFailure)),
    ]
  }

  /** Resolves when the memory queues of this node's last run are back, so that its first clients can publish to them. */
  async start(): Promise<void> {
    const { ports, nodes } = this.#context
    for (const task of this.#tasks) task.start()
    this.#context.cluster?.liveness.watch({ fenced: () => void this.#metadataSweep.join(), cutOff: () => undefined })
    void this.#metadataSweep.join()
    this.#context.engine.queues.configurator.watch((log) => {
      this.#newlyLed.add(log)
      void this.#recreation.join()
    })
    const own = this.#memoryQueues((home) => home === nodes.self)
    if (own.length > 0) await waitAtMost(ports.clock, START_MS_MAX, this.#repairLost(own))
  }

  stop(): void {
    this.#isStopped = true
    for (const task of this.#tasks) task.stop()
  }

  /** A deletion that fails is left to the next sweep. */
  deleteAbandoned(queues: readonly Queue[]): Promise<void> {
    return this.#forEach(queues, (queue) => this.#lifecycle.delete(queue, {}))
  }

  /** Each node cleans up after itself, and the first serving engine after the others. */
  async #sweepMetadata(): Promise<void> {
    if (this.#isStopped) return
    const { cluster, nodes } = this.#context
    const store = this.#store
    const isResponsible = (cluster?.roster.serving('engine')[0] ?? nodes.self) === nodes.self
    await this.deleteAbandoned(this.#exclusive.abandoned().filter((queue) => isResponsible || this.#exclusive.isLocal(queue)))
    await this.#repairLost(this.#memoryQueues((home) => isResponsible || home === nodes.self))
    if (isResponsible) {
      await this.#vhosts.finishDeletions()
      await store.removeDangling()
      const obsolete = [...store.catalog.allExchanges()].filter((exchange) => store.isObsolete(exchange))
      await this.#forEach(obsolete, (exchange) => store.autoDelete(exchange))
    }
    await this.#lifecycle.finishDeletions()
  }

  #memoryQueues(isWanted: (home: number) => boolean): readonly Queue[] {
    return [...this.#store.catalog.allQueues()].filter(({ id: { home } }) => home !== undefined && isWanted(home.node))
  }

  /** Asks each home once whether it still has its log. Never rejects. */
  async #repairLost(queues: readonly Queue[]): Promise<void> {
    const placed = queues.map((queue) => ({ queue, id: queue.id }))
    await this.#forEach([...groupBy(placed, ({ id }) => id.log).values()], async (ofLog) => {
      if (await this.#context.engine.queues.isLost(must(ofLog[0], 'a group is not empty').id))
        await this.#forEach(ofLog, ({ queue, id }) => this.#lifecycle.repair(queue, id))
    })
  }

  /** A restore can leave a log without its queues. Its leader recreates them, or their first publishes would fail. */
  async #recreateMissing(): Promise<void> {
    const { engine, ports } = this.#context
    const logs = new Set(this.#newlyLed)
    this.#newlyLed.clear()
    const stored = new Set<number>()
    const missing: Queue[] = []
    await inTurns(ports.clock, engine.queues.led(PROTOCOL_NAME), ({ uid }) => void stored.add(uid))
    await inTurns(ports.clock, this.#store.catalog.allQueues(), (queue) => {
      const { log, uid } = queue.id
      if (queue.type !== 'stream' && logs.has(log) && !stored.has(uid) && engine.queues.configurator.leads(log)) missing.push(queue)
    })
    await this.#forEach(missing, (queue) => this.#lifecycle.call(queue, (id) => engine.queues.stats(id)))
  }

  /** Deletes the queues without a row from the logs that this node leads. */
  async #sweepOrphans(): Promise<void> {
    const { engine, ports } = this.#context
    const isOrphan = ({ log, uid }: QueueId): boolean => this.#store.isComplete && this.#store.catalog.queueById(uid)?.id.log !== log
    const orphans: (QueueId & QueueStats)[] = []
    await inTurns(ports.clock, engine.queues.led(PROTOCOL_NAME), (queue) => {
      if (isOrphan(queue)) orphans.push(queue)
    })
    const confirmed = orphans.filter(({ uid }) => this.#suspects.has(uid))
    this.#suspects = new Set(orphans.map(({ uid }) => uid))
    if (confirmed.length === 0) return
    await this.#store.upToDate()
    await this.#forEach(confirmed.filter(isOrphan), async ({ log, uid, enqueued, consumers }) => {
      // A queue that was used has had a row. An unused one may belong to a stalled declaration, which can still complete.
      const isUnused = enqueued === 0 && consumers === 0
      const messages = await engine.queues.delete({ log, uid }, { ifEmpty: isUnused, ifUnused: isUnused })
      if (typeof messages === 'number' && messages > 0)
        ports.logger.log('warn', 'removed the messages of a queue that is no longer declared', { log, uid, messages })
    })
  }

  async #forEach<Item>(items: readonly Item[], handle: (item: Item) => Promise<unknown>): Promise<void> {
    for (const slice of slicesOf(items, CONCURRENT_DELETIONS)) {
      if (this.#isStopped) return
      await Promise.all(slice.map((item) => handle(item).catch(ignoreFailure)))
    }
  }
}
