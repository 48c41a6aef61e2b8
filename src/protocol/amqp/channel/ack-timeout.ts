// SPDX-License-Identifier: Apache-2.0
// Finds the deliveries that a client has held for too long. It scans them once a second instead of timing each, so delivering and
// acknowledging cost nothing more, and a changed policy applies to the messages that are already out.
import type { Timer } from '#base/port/clock'
import { AmqpError } from '../codec/amqp-error.ts'
import type { AmqpContext } from '../context.ts'
import { consumerTimeoutOf, effectiveArguments } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'
import type { Unacked } from './unacked.ts'

const SCAN_MS = 1_000

export class AckTimeout {
  readonly #deps: Pick<AmqpContext, 'ports' | 'config'>
  readonly #channel: number
  readonly #unacked: Unacked
  readonly #onTimeout: (error: AmqpError, queue: Queue) => void
  #timer: Timer | undefined

  /** `onTimeout` is called after every scan that finds an overdue delivery. */
  constructor(
    deps: Pick<AmqpContext, 'ports' | 'config'>,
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
      if (!byQueue.has(queue)) byQueue.set(queue, consumerTimeoutOf(effectiveArguments(queue)) ?? this.#deps.config().amqp.consumerTimeout)
      const timeoutMs = consumer?.timeoutMs ?? (byQueue.get(queue) as number)
      delivery.seenMs ??= nowMs
      if (nowMs - delivery.seenMs < timeoutMs) continue
      const text =
        `delivery acknowledgement on channel ${this.#channel} timed out. Timeout value used: ${timeoutMs} ms. ` +
        'This timeout value can be configured, see consumers doc guide to learn more'
      this.#onTimeout(new AmqpError('PRECONDITION_FAILED', text), queue)
      return
    }
  }
}
