// SPDX-License-Identifier: Apache-2.0
// Decides after each chunk whether to pause a connection: for backpressure, rate limits, or disk and memory alarms. One reason applies
// at a time; the others are checked after the next chunk.

import { hostOf } from '#base/address'
import type { Timer } from '#base/port/clock'
import type { Channel } from '#base/port/network'
import { type ListenerTraffic, type Pausable, RateLimit } from '#broker'
import type { MqttContext } from '../context.ts'

interface LimitedConnection extends Pausable {
  readonly clientId: string | undefined
}

export class InboundLimits {
  readonly #context: MqttContext
  readonly #channel: Channel
  readonly #traffic: ListenerTraffic
  readonly #connection: LimitedConnection
  /** Created when a limit is first configured. */
  #messageRate: RateLimit | undefined
  #byteRate: RateLimit | undefined
  #timer: Timer | undefined
  #messages = 0
  #messagesTotal = 0
  #bytesTotal = 0
  #held = false
  #isSuspended = false
  #ended = false

  constructor(context: MqttContext, channel: Channel, traffic: ListenerTraffic, connection: LimitedConnection) {
    this.#context = context
    this.#channel = channel
    this.#traffic = traffic
    this.#connection = connection
  }

  /** Whether reading is paused. */
  get held(): boolean {
    return this.#held || this.#isSuspended
  }

  /** Counts an incoming PUBLISH. */
  published(): void {
    this.#messages++
    this.#messagesTotal++
  }

  /** Messages and bytes since the client connected. */
  get total(): { readonly messages: number; readonly bytes: number } {
    return { messages: this.#messagesTotal, bytes: this.#bytesTotal }
  }

  /** Accounts for a chunk, and pauses the connection if a limit is reached. */
  review(bytes: number): void {
    this.#bytesTotal += bytes
    const messages = this.#messages
    this.#messages = 0
    const waitMs = this.#throttleMs(messages, bytes)
    // Chunks that the transport had already read still arrive during a pause.
    if (this.#held) return
    const { backpressure, diskAlarm, memoryAlarm, metrics } = this.#context
    if (waitMs > 0) {
      const client = { clientId: this.#connection.clientId, address: hostOf(this.#channel.remote) }
      this.#context.refusals.log(client, 'a client is throttled by max_message_rate or max_byte_rate')
      this.#hold()
      this.#timer = this.#context.clock.after(waitMs, () => this.#connection.resumeReading())
    } else if (messages > 0 && diskAlarm.raised) {
      this.#hold()
      metrics.limits.disk_free.add(1)
      diskAlarm.wait(this.#connection)
    } else if (messages > 0 && memoryAlarm.raised) {
      this.#hold()
      metrics.limits.memory_high.add(1)
      memoryAlarm.wait(this.#connection)
    } else if (backpressure.holds(this.#connection.publisher) || !this.#connection.relieved) {
      this.#hold()
      backpressure.wait(this.#connection)
    }
  }

  /** Resumes reading. */
  release(): void {
    if (this.#ended) return
    this.#held = false
    if (!this.#isSuspended) this.#channel.resume()
  }

  /** Keeps the channel paused until `unsuspend`, independently of the limits. */
  suspend(): void {
    this.#isSuspended = true
    this.#channel.pause()
  }

  unsuspend(): void {
    this.#isSuspended = false
    if (!this.#held) this.release()
  }

  end(): void {
    this.#ended = true
    this.#timer?.cancel()
    this.#context.diskAlarm.forget(this.#connection)
    this.#context.memoryAlarm.forget(this.#connection)
  }

  #hold(): void {
    this.#held = true
    this.#channel.pause()
  }

  #throttleMs(messages: number, bytes: number): number {
    const { clock, config, metrics } = this.#context
    const { maxMessageRate, maxByteRate } = config
    let waitMs = this.#traffic.take(messages, bytes)
    if (waitMs > 0) metrics.limits.listener_rate.add(1)
    if (maxMessageRate > 0 && messages > 0) {
      this.#messageRate ??= new RateLimit(clock)
      const messageWaitMs = this.#messageRate.take(messages, maxMessageRate)
      if (messageWaitMs > 0) metrics.limits.message_rate.add(1)
      waitMs = Math.max(waitMs, messageWaitMs)
    }
    if (maxByteRate > 0) {
      this.#byteRate ??= new RateLimit(clock)
      const byteWaitMs = this.#byteRate.take(bytes, maxByteRate)
      if (byteWaitMs > 0) metrics.limits.byte_rate.add(1)
      waitMs = Math.max(waitMs, byteWaitMs)
    }
    return waitMs
  }
}
