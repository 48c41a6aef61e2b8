// SPDX-License-Identifier: Apache-2.0
// Metrics of consumer groups. Lag is measured in rounds, so a scrape only copies numbers.
import { LoopShare } from '#base/async/loop-share'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { Counter, LabelledValue } from '#base/port/metrics'
import type { RocketmqContext } from '../context.ts'
import type { Groups } from '../group/compose-groups.ts'
import { resolveTopic } from '../topic.ts'

const PAUSE_MS = 5000
const LAG_SERIES_MAX = 1000

export class ConsumerMetrics implements Component {
  readonly name = 'rocketmq consumer metrics'
  readonly delivered: Counter
  readonly acknowledged: Counter
  readonly deadLetters: Counter
  readonly #context: RocketmqContext
  readonly #groups: Groups
  readonly #share: LoopShare
  readonly #rounds: PeriodicTask
  #lags: readonly LabelledValue[] = []

  constructor(context: RocketmqContext, groups: Groups) {
    const { clock, metrics } = context.ports
    this.#context = context
    this.#groups = groups
    this.#share = new LoopShare(clock)
    const hasWork = (): boolean => this.#lags.length > 0 || groups.store.subscriptions().length > 0
    this.#rounds = new PeriodicTask(clock, PAUSE_MS, () => this.#measure().catch(ignoreFailure), hasWork)
    this.delivered = metrics.counter('robustmq_rocketmq_delivered_total', 'Messages delivered to RocketMQ consumers, including retries.')
    this.acknowledged = metrics.counter('robustmq_rocketmq_acknowledged_total', 'Acknowledgements from RocketMQ consumers.')
    this.deadLetters = metrics.counter(
      'robustmq_rocketmq_dead_letters_total',
      'Messages moved to the dead-letter topic of a RocketMQ group.',
    )
    metrics.gauge('robustmq_rocketmq_consumers', 'RocketMQ consumers connected to this node.', () => groups.members.size)
    metrics.gauges?.(
      'robustmq_rocketmq_group_lag',
      `Unacknowledged messages of a RocketMQ group in a topic; the ${LAG_SERIES_MAX} largest of the cluster.`,
      ['group', 'topic'],
      () => this.#lags,
    )
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  /** Keeps the previous values if a log cannot be read. Leaves out the former filters of a topic, which nobody can consume. */
  async #measure(): Promise<void> {
    const { store, progress } = this.#groups
    const lags: LabelledValue[] = []
    const totals = new Map<string, { messages: number; isEstimate: boolean }>()
    progress.startRound()
    for (const { group, topic } of store.subscriptions()) {
      await this.#share.enter()
      if (!this.#rounds.isRunning) return
      if (resolveTopic(this.#context, topic.name).filter !== topic.filter) continue
      const total = totals.get(group) ?? { messages: 0, isEstimate: false }
      let value = 0
      for (const subscription of store.withRetries({ group, topic })) {
        const { lag, isLagEstimated } = await progress.lagOf(subscription)
        value += lag
        total.isEstimate ||= isLagEstimated
      }
      total.messages += value
      totals.set(group, total)
      lags.push({ labels: { group, topic: topic.name }, value })
    }
    const backlogs = this.#context.shared.observers.backlogs.startRound('rocketmq-group')
    for (const [name, total] of totals) backlogs.add({ name, ...total })
    backlogs.end()
    this.#lags = lags.sort((one, other) => other.value - one.value).slice(0, LAG_SERIES_MAX)
  }
}
