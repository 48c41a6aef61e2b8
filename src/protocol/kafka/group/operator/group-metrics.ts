// SPDX-License-Identifier: Apache-2.0
// Gauges of the groups that this node coordinates. They are measured in rounds, so a scrape only copies numbers.

import { LoopShare } from '#base/async/loop-share'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isPlatformError } from '#base/error'
import type { LabelledValue } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { Backlogs } from '#broker'
import type { Coordinator } from '../coordinator.ts'
import { type LagCalculator, sumOf } from './lag.ts'

const PAUSE_MS = 5_000
/** Clients choose the names of groups, so the series are bounded: those with the most lag are shown. */
const LAG_SERIES_MAX = 1000

export class GroupMetrics implements Component {
  readonly name = 'kafka group metrics'
  readonly #coordinator: Coordinator
  readonly #newCalculator: () => LagCalculator
  readonly #backlogs: Pick<Backlogs, 'startRound'>
  readonly #share: LoopShare
  readonly #rounds: PeriodicTask
  #lags: readonly LabelledValue[] = []
  #lagSum = 0

  constructor(
    { clock, metrics }: Pick<Ports, 'clock' | 'metrics'>,
    coordinator: Coordinator,
    calculator: () => LagCalculator,
    backlogs: Pick<Backlogs, 'startRound'>,
  ) {
    this.#backlogs = backlogs
    this.#coordinator = coordinator
    this.#newCalculator = calculator
    this.#share = new LoopShare(clock)
    const hasWork = (): boolean => coordinator.groups.size + this.#lags.length > 0
    this.#rounds = new PeriodicTask(clock, PAUSE_MS, () => this.#measure(), hasWork)
    const { groups } = coordinator
    metrics.gauge('robustmq_kafka_groups', 'Consumer groups that this node coordinates.', () => groups.size)
    metrics.gauge('robustmq_kafka_group_members', 'Members of the consumer groups that this node coordinates.', () =>
      [...groups.values()].reduce((sum, { members }) => sum + members.size, 0),
    )
    metrics.gauge('robustmq_kafka_lag', 'Total lag of the consumer groups that this node coordinates.', () => this.#lagSum)
    metrics.gauges?.(
      'robustmq_kafka_group_lag',
      `Lag of a consumer group on a topic; the ${LAG_SERIES_MAX} largest of this node.`,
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

  /** Keeps the previous values if a log cannot be read. */
  async #measure(): Promise<void> {
    const calculator = this.#newCalculator()
    const lags: LabelledValue[] = []
    const backlogs = this.#backlogs.startRound('kafka-group')
    try {
      for (const group of this.#coordinator.groups.values()) {
        await this.#share.enter()
        // Some consumers never commit. A gauge cannot mark their lag as an estimate, and would keep an alert firing.
        const byTopic = await calculator.lagByTopic(group, group.topicIds)
        const { lag, isLagEstimated } = sumOf([...byTopic.values()])
        backlogs.add({ name: group.id, messages: lag, isEstimate: isLagEstimated })
        for (const [topic, { lag: value }] of byTopic) lags.push({ labels: { group: group.id, topic }, value })
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return
    }
    backlogs.end()
    this.#lagSum = lags.reduce((sum, { value }) => sum + value, 0)
    this.#lags = lags.sort((one, other) => other.value - one.value).slice(0, LAG_SERIES_MAX)
  }
}
