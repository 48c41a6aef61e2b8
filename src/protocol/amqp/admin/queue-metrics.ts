// SPDX-License-Identifier: Apache-2.0
// Gauges of the queues whose logs this node leads, so a sum over all nodes counts each queue once. They are measured in rounds, and a
// scrape only copies numbers. The rounds also feed `QueueRates` and `Backlogs`.
import { PeriodicTask } from '#base/async/periodic-task'
import { Heap } from '#base/collection/heap'
import type { Component } from '#base/component'
import type { QueueId, QueueStats } from '#contract/client/queue-client'
import { PROTOCOL_NAME } from '../context.ts'
import type { AdminDeps } from './common-admin.ts'
import type { QueueRates } from './queue-rates.ts'
import { depthOf } from './queue-stats.ts'

const PAUSE_MS = 5_000
/** With more queues, rounds are skipped, so that the cost per second stays constant. */
const QUEUES_PER_ROUND = 20_000
/** Clients choose the names of queues, so only the deepest queues have their own series. */
const LABELLED_QUEUES_MAX = 250

const GAUGES = [
  ['ready', 'messages_ready', 'Messages waiting for delivery'],
  ['readyBytes', 'messages_ready_bytes', 'Body bytes of the ready messages'],
  ['leased', 'messages_unacked', 'Messages delivered and not yet acknowledged'],
  ['deadLetters', 'dead_letters_pending', 'Dead letters waiting to be forwarded'],
  ['consumers', 'consumers', 'Consumers'],
] as const

type Sample = QueueId & QueueStats

const zeroSums = () => ({ queues: 0, ready: 0, readyBytes: 0, leased: 0, deadLetters: 0, consumers: 0 })
/** The uid breaks ties, so that the same idle queues keep their series. */
const isShallower = (a: Sample, b: Sample): boolean => (depthOf(a) - depthOf(b) || a.uid - b.uid) < 0

export class QueueMetrics implements Component {
  readonly name = 'amqp queue metrics'
  readonly #deps: AdminDeps
  readonly #rates: QueueRates
  readonly #rounds: PeriodicTask
  #roundsSinceMeasured = 0
  #sums = zeroSums()
  #deepest: Sample[] = []

  constructor(deps: AdminDeps, rates: QueueRates) {
    const { clock, metrics } = deps.ports
    this.#deps = deps
    this.#rates = rates
    const hasQueues = (): boolean => this.#sums.queues > 0 || !deps.engine.queues.led(PROTOCOL_NAME)[Symbol.iterator]().next().done
    this.#rounds = new PeriodicTask(clock, PAUSE_MS, () => this.#measure(), hasQueues)
    metrics.gauge('robustmq_amqp_queues', 'Queues that this node leads, without streams.', () => this.#sums.queues)
    for (const [field, name, help] of GAUGES) {
      metrics.gauge(`robustmq_amqp_${name}`, `${help}, in all queues that this node leads.`, () => this.#sums[field])
      const text = `${help}, for the ${LABELLED_QUEUES_MAX} deepest queues that this node leads.`
      metrics.gauges?.(`robustmq_amqp_queue_${name}`, text, ['vhost', 'queue'], () =>
        this.#deepest.flatMap((sample) => {
          const queue = deps.topology.catalog.queueById(sample.uid)
          return queue === undefined ? [] : { labels: { vhost: queue.vhost, queue: queue.name }, value: sample[field] }
        }),
      )
    }
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  async #measure(): Promise<void> {
    if (++this.#roundsSinceMeasured * QUEUES_PER_ROUND < this.#sums.queues) return
    this.#roundsSinceMeasured = 0
    const { share, engine, shared, topology } = this.#deps
    const sums = zeroSums()
    const deepest = new Heap(isShallower)
    const rates = this.#rates.startRound()
    const backlogs = shared.observers.backlogs.startRound('queue')
    await share.each(engine.queues.led(PROTOCOL_NAME), (sample) => {
      const flow = rates.add(sample)
      const queue = topology.catalog.queueById(sample.uid)
      if (queue !== undefined) backlogs.add({ name: queue.name, vhost: queue.vhost, messages: depthOf(sample), rates: flow })
      sums.queues++
      for (const [field] of GAUGES) sums[field] += sample[field]
      const threshold = deepest.size === LABELLED_QUEUES_MAX ? deepest.peek() : undefined
      if ((threshold !== undefined && isShallower(sample, threshold)) || !this.#hasStableName(sample)) return
      if (threshold !== undefined) deepest.pop()
      deepest.push(sample)
    })
    rates.end()
    backlogs.end()
    this.#sums = sums
    this.#deepest = []
    for (let sample = deepest.pop(); sample !== undefined; sample = deepest.pop()) this.#deepest.push(sample)
  }

  /** Temporary queues often have random names, and each would leave a new series in Prometheus. */
  #hasStableName({ uid }: QueueId): boolean {
    const queue = this.#deps.topology.catalog.queueById(uid)
    return queue !== undefined && !queue.isExclusive && !queue.isAutoDelete && !queue.name.startsWith('amq.gen-')
  }
}
