// SPDX-License-Identifier: Apache-2.0
// Stores this broker's connects and disconnects for the connectors that read them. Both share one topic, which keeps their order (D-2983).
import { waitAtMost } from '#base/async/deadline'
import { sleep } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Counter } from '#base/port/metrics'
import { RateLimitedLog } from '#base/rate-limited-log'
import { PUBLISHER_NONE } from '#contract/record/record-batch'
import type { OutgoingMessage } from '#messaging'
import { CONNECTIONS_TOPIC } from '../definition/definition.ts'
import type { MarkedScope } from '../sink/sink.ts'

/** About 50,000 events. Clients never wait for their events, so further ones are dropped. */
const QUEUE_BYTES_MAX = 8 * 1024 * 1024
const BATCH_BYTES = 256 * 1024
const RETRY_MS = 250
const STOP_MS_MAX = 2_000
const WARNING_INTERVAL_MS = 10_000
const ENVELOPE = {
  topic: CONNECTIONS_TOPIC,
  qos: 1,
  retain: false,
  publisher: PUBLISHER_NONE,
  expiryMs: 0,
  sequence: -1,
  headers: Buffer.alloc(0),
}

/** Further members become part of the payload. */
export interface ConnectionEvent {
  readonly clientId: string
  readonly userName?: string | undefined
}

type EventScope = Pick<MarkedScope, 'gate' | 'submitAll'>

export class ConnectionEvents {
  readonly #clock: Clock
  readonly #scope: EventScope
  readonly #dropped: Pick<Counter, 'add'>
  readonly #warnings: RateLimitedLog
  readonly #queue: OutgoingMessage[] = []
  #queuedBytes = 0
  #writing: Promise<void> | undefined
  #isStopped = false

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, scope: EventScope, dropped: Pick<Counter, 'add'>) {
    this.#clock = ports.clock
    this.#scope = scope
    this.#dropped = dropped
    this.#warnings = new RateLimitedLog(ports, 'warn', 'connection events cannot be stored, and are dropped', WARNING_INTERVAL_MS)
  }

  add(event: ConnectionEvent): void {
    const { clientId, userName } = event
    if (this.#isStopped || this.#queuedBytes >= QUEUE_BYTES_MAX) {
      this.#dropped.add(1)
      this.#warnings.log({ clientId })
      return
    }
    const payload = Buffer.from(JSON.stringify(event))
    this.#queue.push({ ...ENVELOPE, payload, author: { clientId, userName, address: 'broker' } })
    this.#queuedBytes += payload.length
    this.#writing ??= this.#write()
  }

  async stop(): Promise<void> {
    if (this.#writing !== undefined) await waitAtMost(this.#clock, STOP_MS_MAX, this.#writing)
    this.#isStopped = true
  }

  /** One batch at a time, so that a retry reorders nothing. */
  async #write(): Promise<void> {
    while (this.#queue.length > 0 && !this.#isStopped) {
      let [count, bytes] = [0, 0]
      while (count < this.#queue.length && bytes < BATCH_BYTES) bytes += (this.#queue[count++] as OutgoingMessage).payload.length
      if (await this.#store(this.#queue.slice(0, count))) {
        this.#queue.splice(0, count)
        this.#queuedBytes -= bytes
      } else await sleep(this.#clock, RETRY_MS)
    }
    this.#writing = undefined
  }

  async #store(batch: readonly OutgoingMessage[]): Promise<boolean> {
    if (!['none', 'rate'].includes(this.#scope.gate())) return false
    return (await this.#scope.submitAll(batch)).every(({ kind }) => kind === 'appended')
  }
}
