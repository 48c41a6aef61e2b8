// SPDX-License-Identifier: Apache-2.0
// Posts alarm changes to a webhook, one request at a time. Only the latest state of each alarm is queued, which bounds the backlog.
import type { Alarm, AlarmName, Alarms } from '#base/alarms'
import { backoffMs } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Clock } from '#base/port/clock'
import type { HttpClient } from '#base/port/http'
import type { Logger } from '#base/port/logger'
import type { Counter, Metrics } from '#base/port/metrics'
import { formatRfc3339 } from '#base/text/rfc3339'

const TIMEOUT_MS = 5_000
const ATTEMPTS_MAX = 5
const RETRY_BACKOFF = { initialMs: 1_000, maxMs: Number.POSITIVE_INFINITY }
/** Statuses below 500 that are worth retrying. */
const RETRIABLE_STATUSES: readonly number[] = [408, 425, 429]

export interface WebhookPorts {
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: Metrics
  /** Absent in the simulator: nothing is sent. */
  readonly http: HttpClient | undefined
}

export class AlarmWebhook implements Component {
  readonly name = 'alarm webhook'
  readonly #ports: WebhookPorts
  readonly #failures: Counter
  readonly #node: Pick<Config, 'nodeId' | 'clusterName'>
  readonly #sleeper: Sleeper
  readonly #pending = new Map<AlarmName, Alarm>()
  /** Empty if the webhook is disabled. */
  #url: string
  #isSending = false
  #isStopped = false

  constructor(ports: WebhookPorts, config: Config, alarms: Alarms) {
    this.#ports = { ...ports, logger: ports.logger.scope('alarm') }
    this.#failures = ports.metrics.counter(
      'robustmq_alarm_webhook_failures_total',
      'Alarm notifications that could not be delivered to alarm.webhook.',
    )
    this.#sleeper = new Sleeper(ports.clock)
    this.#node = config
    this.#url = config.alarm.webhook
    alarms.watch((alarm) => this.#enqueue(alarm))
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#sleeper.wake()
  }

  reload({ alarm }: Config): void {
    this.#url = alarm.webhook
  }

  #enqueue(alarm: Alarm): void {
    if (this.#url === '') return
    this.#pending.set(alarm.name, alarm)
    if (!this.#isSending) void this.#sendAll()
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true
    for (const [name, alarm] of this.#pending) {
      this.#pending.delete(name)
      await this.#send(alarm)
    }
    this.#isSending = false
  }

  async #send(alarm: Alarm): Promise<void> {
    const { http, logger } = this.#ports
    let problem = ''
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      if (attempt > 0) await this.#sleeper.sleep(backoffMs(RETRY_BACKOFF, attempt - 1))
      // A newer state of the same alarm supersedes this one.
      if (this.#isStopped || this.#pending.has(alarm.name) || this.#url === '') return
      const headers = { 'content-type': 'application/json' }
      const outcome = await http?.send({ method: 'POST', url: this.#url, headers, body: this.#bodyOf(alarm), timeoutMs: TIMEOUT_MS })
      if (outcome === undefined) return
      if (outcome.kind === 'answered' && outcome.status >= 200 && outcome.status < 300) return
      problem = outcome.kind === 'failed' ? outcome.reason : `HTTP status ${outcome.status}`
      if (outcome.kind === 'answered' && outcome.status < 500 && !RETRIABLE_STATUSES.includes(outcome.status)) break
    }
    this.#failures.add(1)
    logger.log('warn', 'failed to deliver an alarm to alarm.webhook', { alarm: alarm.name, problem })
  }

  /** Chat services display the `text` field. */
  #bodyOf({ name, severity, message, raisedMs, clearedMs }: Alarm): string {
    const { nodeId, clusterName } = this.#node
    const state = clearedMs === undefined ? 'raised' : 'cleared'
    return JSON.stringify({
      text: `${clusterName} node ${nodeId}: alarm ${name} ${state}: ${message}`,
      alarm: name,
      state,
      severity,
      message,
      cluster: clusterName,
      node: nodeId,
      raisedAt: formatRfc3339(raisedMs),
      ...(clearedMs !== undefined && { clearedAt: formatRfc3339(clearedMs) }),
    })
  }
}
