// SPDX-License-Identifier: Apache-2.0
// Keeps the settings in the queue logs equal to what arguments and policies ask for (D-1900). Each node does so for the logs that it leads:
// for all their queues when it starts to lead, and then for the queues that a changed policy matches. Nothing is remembered across a
// crash, a leader change or a restore, because each of them starts a leadership.
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { PeriodicTask } from '#base/async/periodic-task'
import { inTurns } from '#base/async/turns'
import { groupBy } from '#base/collection/group-by'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import type { LogId } from '#contract/client/engine-client'
import type { QueueSettings } from '#contract/client/queue-client'
import type { AmqpContext } from '../context.ts'
import { queueSettingsOf } from './arguments.ts'
import type { Queue } from './model.ts'
import { PolicyIndex, type StoredPolicy } from './policy-index.ts'
import type { TopologyStore } from './store.ts'

const RETRY_MS = 1_000
/** How long a reply waits for a node. The node continues after that. */
const APPLY_MS_MAX = 8_000
/** Keeps the entries small, so that the log's messages are not held up. */
const QUEUES_PER_ENTRY = 1_000

export class SettingsSync {
  readonly #context: AmqpContext
  readonly #store: TopologyStore
  readonly #passes = new CoalescedCall(() => this.#pass().catch(ignoreFailure))
  readonly #everywhere: CoalescedCall<void>
  readonly #retries: PeriodicTask
  /** The logs with a new leadership. The catalog may be older than their settings, so they are left alone until it is refreshed. */
  readonly #newLogs = new Set<LogId>()
  /** By virtual host, the old and new versions of changed policies. */
  #changed = new Map<string, PolicyIndex>()
  /** A policy may have changed between the creation of a queue in its log and that of its row. */
  #newQueues = new Set<Queue>()
  /** The uids of the queues to name in the next request to all nodes. */
  readonly #recreated: number[] = []
  #isStopped = false

  constructor(context: AmqpContext, store: TopologyStore) {
    const { nodes, cluster, ports } = context
    this.#context = context
    this.#store = store
    const hasWork = (): boolean => this.#newLogs.size + this.#changed.size + this.#newQueues.size > 0
    this.#retries = new PeriodicTask(ports.clock, RETRY_MS, () => this.#passes.join(), hasWork)
    const peers = nodes.share('amqpSettings', {
      apply: async (revision: number, uids: readonly number[]) => {
        await store.reached(revision)
        await this.#apply(uids)
      },
    })
    this.#everywhere = new CoalescedCall(async () => {
      const uids = this.#recreated.splice(0)
      const live = cluster?.others().filter((node) => !cluster.roster.isDown(node)) ?? []
      const calls = live.map((node) => peers.at(node, 'apply', [store.revision, uids], APPLY_MS_MAX).catch(ignoreFailure))
      await Promise.all([...calls, waitAtMost(ports.clock, APPLY_MS_MAX, this.#apply(uids))])
    })
  }

  /** Call once the catalog is loaded. */
  start(): void {
    const { catalog } = this.#store
    catalog.watchPolicies((policy) => this.#onPolicyChanged(policy))
    catalog.watch({
      onAdded: (object) => object.kind === 'queue' && this.#check(object),
      onRemoved: (object) => object.kind === 'queue' && this.#newQueues.delete(object),
    })
    this.#context.engine.queues.configurator.watch((log) => {
      this.#newLogs.add(log)
      void this.#passes.join()
    })
    this.#retries.start()
  }

  stop(): void {
    this.#isStopped = true
    this.#retries.stop()
  }

  /** Resolves when the live nodes have applied the policies in this node's catalog, also to a queue that was `recreated` in its log. */
  everywhere(recreated?: Queue): Promise<void> {
    if (recreated !== undefined) this.#recreated.push(recreated.uid)
    return this.#everywhere.join()
  }

  #apply(uids: readonly number[]): Promise<void> {
    for (const uid of uids) this.#check(this.#store.catalog.queueById(uid))
    return this.#passes.join()
  }

  #check(queue: Queue | undefined): void {
    if (queue === undefined || !this.#context.engine.queues.configurator.leads(queue.id.log)) return
    this.#newQueues.add(queue)
    void this.#passes.join()
  }

  #onPolicyChanged(policy: StoredPolicy): void {
    const index = this.#changed.get(policy.vhost) ?? new PolicyIndex()
    this.#changed.set(policy.vhost, index)
    index.add(policy)
    void this.#passes.join()
  }

  async #pass(): Promise<void> {
    const { engine, ports } = this.#context
    const { configurator } = engine.queues
    const { catalog } = this.#store
    // With unreadable rows, a policy that seems to be deleted may not be.
    if (this.#isStopped || !this.#store.isComplete) return
    const logs = await this.#takeNewLogs()
    const [changed, queues] = [this.#changed, this.#newQueues]
    this.#changed = new Map()
    this.#newQueues = new Set()
    if (logs.size > 0) await inTurns(ports.clock, catalog.allQueues(), (queue) => void (logs.has(queue.id.log) && queues.add(queue)))
    for (const [vhost, policies] of changed)
      await inTurns(ports.clock, catalog.queues(vhost).values(), (queue) => {
        if (configurator.leads(queue.id.log) && policies.select(queue.type, queue.name) !== undefined) queues.add(queue)
      })
    await Promise.all(
      Array.from(
        groupBy(queues, ({ id }) => id.log),
        ([log, ofLog]) => this.#configure(log, ofLog),
      ),
    )
  }

  /** Refreshes the catalog for the new logs. One whose leadership starts again meanwhile stays new. */
  async #takeNewLogs(): Promise<ReadonlySet<LogId>> {
    const logs = new Set(this.#newLogs)
    this.#newLogs.clear()
    try {
      if (logs.size > 0) await this.#store.upToDate()
      return logs
    } catch (error) {
      for (const log of logs) this.#newLogs.add(log)
      throw error
    }
  }

  async #configure(log: LogId, queues: readonly Queue[]): Promise<void> {
    const { configurator } = this.#context.engine.queues
    for (const slice of slicesOf(queues, QUEUES_PER_ENTRY)) {
      const settings = new Map<number, QueueSettings>()
      await inTurns(this.#context.ports.clock, slice, (queue) => void settings.set(queue.uid, queueSettingsOf(queue)))
      if (this.#isStopped || this.#newLogs.has(log) || !configurator.leads(log)) return
      await configurator.configure(log, settings)
    }
  }
}
