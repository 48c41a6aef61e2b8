// SPDX-License-Identifier: Apache-2.0
// Reads how far groups have consumed their topics, for lag, delivery status and retention.
import { matches } from '#base/topic-filter'
import { type MessagePlace, pageOfReaders, type ReaderPage } from '#contract/client/message-readers'
import type { DurableReader, RetentionHoldSink } from '#contract/client/retention-holds'
import { QueueStarts, type ScanBudget, ViewScanner } from '#messaging'
import type { RocketmqContext } from '../context.ts'
import { type Group, queueOf, type Subscription } from './group.ts'
import { redriveSubscriptionOf } from './retry-topic.ts'

export interface Lag {
  /** All unacknowledged messages. */
  readonly lag: number
  readonly isLagEstimated: boolean
  /** The part of `lag` that is with consumers, awaits a retry, or waits for its message group. */
  readonly inFlight: number
}

export class GroupProgress {
  readonly #engine: RocketmqContext['engine']
  readonly #scanner: ViewScanner

  constructor({ ports, engine }: RocketmqContext) {
    this.#engine = engine
    this.#scanner = new ViewScanner(ports.clock, engine)
  }

  /** See `ViewScanner.startRound`. */
  startRound(): void {
    this.#scanner.startRound()
  }

  async lagOf(subscription: Subscription, budget?: ScanBudget): Promise<Lag> {
    const { rangeQueues, partitions } = this.#engine
    const { filter } = subscription.topic
    const total = { lag: 0, isLagEstimated: false, inFlight: 0 }
    for (const log of rangeQueues.logsOf(filter)) {
      // Records behind an open Kafka transaction cannot be read, and some may be aborted.
      const held = this.#engine.heldBack(log)
      total.lag += held
      total.isLagEstimated ||= held > 0
      const end = await partitions.endOfMatching(log, filter)
      if (end === undefined) continue
      const { next = partitions.offsetsOf(log).first, unsettled = 0 } = (await rangeQueues.progress(queueOf(subscription, log))) ?? {}
      const { messages, isEstimate } = await this.#scanner.count(log, filter, next, end, budget)
      total.lag += unsettled + messages
      total.isLagEstimated ||= isEstimate
      total.inFlight += unsettled
    }
    return total
  }

  /** A group has no queue in a log until it first reads there. */
  readersOf(subscriptions: readonly Subscription[], place: MessagePlace, after: string | undefined, limit: number): Promise<ReaderPage> {
    const candidates = subscriptions
      .filter(({ topic }) => place.isDurable && matches(topic.filter, place.topic))
      .map((subscription) => ({ name: subscription.group, via: subscription.topic.name, queue: queueOf(subscription, place.log) }))
    return pageOfReaders(
      candidates,
      after,
      limit,
      async ({ queue }) => (await this.#engine.rangeQueues.stateOf(queue, place.position)) ?? 'waiting',
    )
  }

  /** A group's dead letters are owed until they are redriven, unless some group consumes them, which then has its own hold. */
  async reportRetentionHolds(groups: ReadonlyMap<string, Group>, sink: RetentionHoldSink): Promise<void> {
    const { rangeQueues } = this.#engine
    const starts = new QueueStarts(this.#engine)
    const owe = async (reader: DurableReader, subscription: Subscription): Promise<void> => {
      const { filter } = subscription.topic
      sink.owe(reader, filter, await starts.of(rangeQueues.logsOf(filter).map((log) => queueOf(subscription, log))))
    }
    const consumed = new Set([...groups.values()].flatMap(({ topics }) => topics.map(({ filter }) => filter)))
    for (const [name, { topics }] of [...groups]) {
      const reader: DurableReader = { kind: 'rocketmq-group', name, release: ['rocketmq-groups', 'delete', name] }
      await Promise.all(topics.map((topic) => owe(reader, { group: name, topic })))
      const redrive = redriveSubscriptionOf(name)
      const { filter } = redrive.topic
      if (!consumed.has(filter)) await owe({ kind: 'dead-letters', name: filter, release: ['topics', 'delete', filter] }, redrive)
    }
  }
}
