// SPDX-License-Identifier: Apache-2.0
// Finds the deliveries that a client has held for too long. It scans them once a second instead of timing each, so delivering and
// acknowledging cost nothing more, and a changed policy applies to the messages that are already out.
import type { Timer } from '#base/port/clock'
import { AmqpError } from '../codec/amqp-error.ts'
import { type AmqpContext, warn } from '../context.ts'
import { consumerTimeoutOf, effectiveArguments } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'
import type { Unacked } from './unacked.ts'

const SCAN_MS = 1_000
/** RabbitMQ's default timeout, after which a delivery without a timeout is only logged (D-3022). */
const STUCK_MS = 30 * 60_000
const STUCK = 'an AMQP client has held a message for 30 minutes; set amqp.consumer_timeout to requeue such messages, as RabbitMQ does'

/** The timeout of consumers that set none themselves. Infinity for none. */
export const ackTimeoutOf = ({ config }: Pick<AmqpContext, 'config'>, queue: Queue): number =>
  consumerTimeoutOf(effectiveArguments(queue)) ?? config().amqp.consumerTimeout

export class AckTimeout {
  readonly #deps: Pick<AmqpContext, 'ports' | 'config' | 'shared'>
  readonly #channel: number
  readonly #unacked: Unacked
  readonly #onTimeout: (error: AmqpError, queue: Queue) => void
  #timer: Timer | undefined
  #hasWarned = false

  /** `onTimeout` is called after every scan that finds an overdue delivery. */
  constructor(
    deps: Pick<AmqpContext, 'ports' | 'config' | 'shared'>,
    channel: number,
    unacked: Unacked,
    onTimeout: (error: AmqpError, queue: Queue) => void,
  ) {
    this.#deps = deps
    this.#channel = channel
    this.#unacked = unacked
    this.#onTimeout = onTimeout
  }

  /** Call after a delivery. Scanning continues while any is unsettled. */
  start(): void {
    this.#timer ??= this.#deps.ports.clock.after(SCAN_MS, this.#scan)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  readonly #scan = (): void => {
    this.#timer = undefined
    if (this.#unacked.isSettled) return
    this.start()
    const nowMs = this.#deps.ports.clock.monotonic()
    const byQueue = new Map<Queue, number>()
    for (const delivery of this.#unacked.deliveries) {
      const { queue, consumer } = delivery
      if (!byQueue.has(queue)) byQueue.set(queue, ackTimeoutOf(this.#deps, queue))
      const timeoutMs = consumer?.timeoutMs ?? (byQueue.get(queue) as number)
      delivery.seenMs ??= nowMs
      if (!this.#hasWarned && timeoutMs === Number.POSITIVE_INFINITY && nowMs - delivery.seenMs >= STUCK_MS) {
        this.#hasWarned = true
        warn(this.#deps, STUCK, { vhost: queue.vhost, queue: queue.name, consumer: consumer?.tag }, String(queue.uid))
      }
      if (nowMs - delivery.seenMs < timeoutMs) continue
      const text =
        `delivery acknowledgement on channel ${this.#channel} timed out. Timeout value used: ${timeoutMs} ms. ` +
        'This timeout value can be configured, see consumers doc guide to learn more'
      this.#onTimeout(new AmqpError('PRECONDITION_FAILED', text), queue)
      return
    }
  }
}
