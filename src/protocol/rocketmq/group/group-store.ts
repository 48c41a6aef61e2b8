// SPDX-License-Identifier: Apache-2.0
// The life cycle of consumer groups. Settings and topics are a row in the metadata. Delivery state is a range queue in each log of each
// topic, created on first use; a missing queue stands for one at the start of its log.

import { CoalescedCall } from '#base/async/coalesced-call'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { arrayOf, isCount, isString, objectOf } from '#base/text/json-shape'
import type { VersionedTable } from '#contract/client/cluster/cluster-table'
import { currentExtent } from '#contract/client/confirmation'
import type { LogId, Position } from '#contract/client/engine-client'
import { RANGE_QUEUES_MAX } from '#contract/client/range-queue-client'
import type { Precondition } from '#contract/resource/binding'
import type { RocketmqContext } from '../context.ts'
import type { Topic } from '../topic.ts'
import { type Group, type GroupSettings, NEW_GROUP, queueOf, type Subscription } from './group.ts'
import { isRetryTopic, redriveSubscriptionOf, retrySubscriptionOf } from './retry-topic.ts'

/** A number is a time. */
export type ResetTarget = 'earliest' | 'latest' | number

const GROUPS_MAX = 1000
export const TOPICS_MAX = 256
const READ_DEADLINE_MS = 3000
const CONCURRENT_LOGS_MAX = 64

const isGroup = objectOf({
  attemptsMax: isCount,
  retryDelayMs: isCount,
  retryDelayMsMax: isCount,
  consumeTimeoutMs: isCount,
  topics: arrayOf(objectOf({ name: isString, filter: isString })),
})

const hasTopic = ({ topics }: Group, topic: Topic): boolean =>
  topics.some(({ name, filter }) => name === topic.name && filter === topic.filter)

export class GroupStore implements Component {
  readonly name = 'rocketmq groups'
  readonly #context: RocketmqContext
  readonly #table: VersionedTable<Group>
  readonly #refresh = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  /** Makes each write see the previous one when it checks the limits. */
  readonly #writes = new Semaphore(1)
  readonly #logCalls = new Semaphore(CONCURRENT_LOGS_MAX)

  constructor(context: RocketmqContext) {
    this.#context = context
    this.#table = context.meta.tables.versionedTable('rocketmq-groups', (value) => (isGroup(value) ? (value as Group) : undefined))
    // Any group can get FIFO messages, whose order holds within one log (D-2128).
    context.shared.messaging.store.lineage?.addUnorderedReaders(async () =>
      [...(await this.current())].flatMap(([name, { topics }]) =>
        topics.length === 0 ? [] : `FIFO messages of the RocketMQ group '${name}'`,
      ),
    )
  }

  /** From now on, this node stores all messages of subscribed topics, whatever their QoS. */
  start(): Promise<void> {
    return this.#table.watch(() =>
      this.#context.shared.messaging.router.forceDurable(this.name, [...new Set(this.subscriptions().map(({ topic }) => topic.filter))]),
    )
  }

  async stop(): Promise<void> {}

  /** Includes all changes that were committed before the call. */
  async current(): Promise<ReadonlyMap<string, Group>> {
    await this.#refresh.join()
    return this.#table.entries
  }

  /** Returns the defaults for an unknown group. */
  get(name: string): Group {
    return this.#table.entries.get(name) ?? NEW_GROUP
  }

  subscriptions(): readonly Subscription[] {
    return [...this.#table.entries].flatMap(([group, { topics }]) => topics.map((topic) => ({ group, topic })))
  }

  /** The subscription, and that of its retry topic if dead letters were ever sent back. */
  withRetries(subscription: Subscription): readonly Subscription[] {
    const retry = retrySubscriptionOf(subscription)
    return hasTopic(this.get(subscription.group), retry.topic) ? [subscription, retry] : [subscription]
  }

  /** Creates the group if necessary, as do `configure` and `reset`. */
  async subscribe(subscription: Subscription): Promise<void> {
    const { group, topic } = subscription
    if (hasTopic(this.get(group), topic)) return
    const { config, ports } = this.#context
    // A deleted group of the same name may have left retries. This group writes none before it has subscribed.
    const skipsStored = isRetryTopic(topic.filter) || config().rocketmq.groupStart === 'latest'
    if (skipsStored) await this.#skipStored(subscription)
    await this.#addTopic(subscription)
    if (skipsStored) return
    await this.#context.shared.messaging.announceReader([topic.filter])
    const advice = 'to skip the backlog, run robustmq ctl rocketmq-groups reset GROUP latest; for new groups, set rocketmq.group_start'
    ports.logger.log('info', 'a group starts at the oldest stored message', { group, topic: topic.name, advice })
  }

  configure(name: string, settings: GroupSettings, precondition?: Precondition<Group>): Promise<void> {
    return this.#update(name, (stored) => {
      precondition?.(this.#table.entries.get(name))
      return { ...stored, ...settings }
    })
  }

  /** Stores the subscription first, so that deleting the group finds the queue. */
  async openQueue(subscription: Subscription, log: LogId): Promise<void> {
    await this.current()
    await this.subscribe(subscription)
    await this.#createQueue(subscription, log, 0, false)
  }

  /** Creates the queue that remembers which of the group's dead letters were sent back. */
  openRedriveQueue(group: string, log: LogId): Promise<void> {
    return this.#createQueue(redriveSubscriptionOf(group), log, 0, false)
  }

  /** Discards leases and attempt counts. Not atomic across logs, but idempotent. */
  async reset(subscription: Subscription, to: ResetTarget): Promise<void> {
    await this.#addTopic(subscription)
    await this.#inEachLog(subscription.topic, async (log) =>
      this.#createQueue(subscription, log, await this.#positionOf(subscription, log, to), true),
    )
    if (to !== 'latest') await this.#context.shared.messaging.announceReader([subscription.topic.filter])
  }

  /** Removes the row last, so that a failed deletion can be repeated. */
  async delete(group: string, precondition?: Precondition<Group>): Promise<void> {
    const { rangeQueues } = this.#context.engine
    precondition?.(this.#table.entries.get(group))
    const revision = this.#table.revisionOf(group)
    for (const subscription of [...this.get(group).topics.map((topic) => ({ group, topic })), redriveSubscriptionOf(group)])
      await this.#inEachLog(subscription.topic, (log) => rangeQueues.delete(queueOf(subscription, log)))
    if (!(await this.#commit(group, revision, undefined)))
      throw new PlatformError(ERROR_CODES.conflict, `the group '${group}' changed while it was being deleted; try again`)
  }

  #addTopic({ group, topic }: Subscription): Promise<void> {
    return this.#update(group, (stored) => {
      if (hasTopic(stored, topic)) return stored
      this.#checkTopicLimit(group)
      return { ...stored, topics: [...stored.topics, { name: topic.name, filter: topic.filter }] }
    })
  }

  #checkGroupLimit(group: string): void {
    if (!this.#table.entries.has(group) && this.#table.entries.size >= GROUPS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the cluster has the maximum of ${GROUPS_MAX} RocketMQ groups; delete unused ones`)
  }

  #checkTopicLimit(group: string): void {
    if (this.get(group).topics.length >= TOPICS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the group '${group}' has the maximum of ${TOPICS_MAX} topics`)
  }

  /** Creates the queues before the subscription is stored, so that no other broker opens one at the start of its log. */
  #skipStored(subscription: Subscription): Promise<void> {
    const { group, topic } = subscription
    this.#checkGroupLimit(group)
    this.#checkTopicLimit(group)
    return this.#inEachLog(topic, async (log) => {
      const end = await this.#positionOf(subscription, log, 'latest')
      await this.current()
      if (!hasTopic(this.get(group), topic)) await this.#createQueue(subscription, log, end, false)
    })
  }

  async #positionOf({ topic }: Subscription, log: LogId, to: ResetTarget): Promise<Position> {
    const { engine } = this.#context
    if (to === 'earliest') return 0
    const { end } = await currentExtent(engine, log)
    return to === 'latest' ? end : await engine.positionAt(log, to, topic.filter)
  }

  async #inEachLog({ filter }: Topic, call: (log: LogId) => Promise<void>): Promise<void> {
    const { partitions, rangeQueues } = this.#context.engine
    await partitions.catchUp([])
    await Promise.all(rangeQueues.logsOf(filter).map((log) => this.#logCalls.run(() => call(log))))
  }

  async #createQueue(subscription: Subscription, log: LogId, start: Position, replaces: boolean): Promise<void> {
    const { name, filter } = subscription.topic
    const outcome = await this.#context.engine.rangeQueues.create(queueOf(subscription, log), { filter, start, replaces })
    if (outcome === 'deleted') throw new PlatformError(ERROR_CODES.notReady, `a log of '${name}' is being deleted; try again`)
    if (outcome === 'full')
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        `a log of '${name}' has the maximum of ${RANGE_QUEUES_MAX} subscriptions; delete unused groups`,
      )
  }

  async #update(name: string, change: (stored: Group) => Group): Promise<void> {
    await this.#writes.run(async () => {
      for (;;) {
        const stored = this.#table.entries.get(name)
        this.#checkGroupLimit(name)
        const changed = change(stored ?? NEW_GROUP)
        if (changed === stored || (await this.#commit(name, this.#table.revisionOf(name), changed))) return
      }
    })
  }

  #commit(name: string, revision: number, group: Group | undefined): Promise<boolean> {
    return this.#table.commitIf(new Map([[name, revision]]), new Map([[name, group]]))
  }
}
