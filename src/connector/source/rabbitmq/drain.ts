// SPDX-License-Identifier: Apache-2.0
// Drains a remote queue over one connection: stores what has arrived as one batch, acknowledges it, and repeats.
//
// Nothing is ever rejected or requeued, because a quorum queue discards a message after a number of deliveries. A message that cannot be
// stored stays unacknowledged while later ones pass it, and is offered again with every batch (D-1941).
import { Sleeper } from '#base/async/sleep'
import type { Clock } from '#base/port/clock'
import type { LocalTarget, Obstacle, RemoteConsumer, RemoteListener, RemoteMessage, StoreResult } from '#contract/client/amqp-gateway'
import type { DrainServices, SourceServices } from '../source.ts'

/** Consumers free capacity in a full queue continuously, so the first retries are quick, and are not reported. */
const QUICK_RETRY = { intervalMs: 50, forMs: 1_000 }
export const RETRY_MS = 1_000
/** How long the remote queue may have messages without delivering any, before that is reported. */
const WITHHELD_MS_MAX = 10_000
const WITHHELD = 'the remote queue has messages but delivers none: it is a stream, or another consumer takes precedence'

const NOTHING_REFUSED: ReadonlyMap<RemoteMessage, string> = new Map()

type Services = DrainServices & Pick<SourceServices, 'reportTrouble' | 'reportBacklog'>

export class Drain implements RemoteListener {
  readonly #clock: Clock
  readonly #target: Pick<LocalTarget, 'store'>
  readonly #services: Services
  readonly #sleeper: Sleeper
  /** In delivery order. */
  #unacked: RemoteMessage[] = []
  #refused = NOTHING_REFUSED
  #obstacle: Obstacle | undefined
  #progressMs: number
  /** When this side last had a message, or the remote queue was last empty. */
  #suppliedMs: number
  #depth = 0
  #isConsuming = false
  #isStopping = false
  #end: Obstacle | undefined

  constructor(clock: Clock, target: Pick<LocalTarget, 'store'>, services: Services) {
    this.#clock = clock
    this.#target = target
    this.#services = services
    this.#sleeper = new Sleeper(clock)
    this.#progressMs = this.#suppliedMs = clock.monotonic()
  }

  /** A message that could not be stored, and that another delivery would bring closer to being discarded. */
  get stuck(): RemoteMessage | undefined {
    const atRisk = this.#unacked.find((message) => message.isCounted && this.#refused.has(message))
    return atRisk ?? (this.#obstacle && this.#unacked.find((message) => !this.#refused.has(message)))
  }

  async run(consumer: RemoteConsumer): Promise<Obstacle> {
    try {
      while (this.#end === undefined && !this.#isStopping) {
        await this.#storeBatch(consumer)
        this.#report()
        if (this.#end !== undefined || this.#isStopping) break
        if (this.#obstacle !== undefined) await this.#sleeper.sleep(this.#isStalled ? RETRY_MS : QUICK_RETRY.intervalMs)
        else if (this.#unacked.length === this.#refused.size) await this.#sleeper.sleep(RETRY_MS)
      }
    } finally {
      consumer.close()
    }
    while (this.#end === undefined) await this.#sleeper.sleep(RETRY_MS)
    return this.#end
  }

  /** The batch in flight is still acknowledged, so a planned stop duplicates nothing. */
  stop(): void {
    this.#isStopping = true
    this.#sleeper.wake()
  }

  onConsuming(): void {
    this.#isConsuming = true
    this.#report()
  }

  onMessage(message: RemoteMessage): void {
    this.#unacked.push(message)
    if (this.#obstacle === undefined) this.#sleeper.wake()
  }

  onDepth(messages: number): void {
    this.#depth = messages
    if (messages === 0 || !this.#isConsuming) this.#suppliedMs = this.#clock.monotonic()
    this.#services.reportBacklog(messages + this.#unacked.length)
  }

  onEnd(cause: Obstacle): void {
    this.#end = cause
    this.#sleeper.wake()
  }

  get #isStalled(): boolean {
    return this.#clock.monotonic() - this.#progressMs >= QUICK_RETRY.forMs
  }

  get #isWithheld(): boolean {
    return this.#depth > 0 && this.#clock.monotonic() - this.#suppliedMs >= WITHHELD_MS_MAX
  }

  async #storeBatch(consumer: RemoteConsumer): Promise<void> {
    const { stored, refused, obstacle } = await this.#offer([...this.#unacked])
    for (const message of stored) consumer.ack(message)
    if (this.#unacked.length > 0) this.#suppliedMs = this.#clock.monotonic()
    const acked = new Set(stored)
    this.#unacked = this.#unacked.filter((message) => !acked.has(message))
    this.#refused = refused
    this.#obstacle = obstacle
    if (stored.length > 0 || obstacle === undefined) this.#progressMs = this.#clock.monotonic()
    this.#services.reportStored(stored.length)
  }

  async #offer(messages: readonly RemoteMessage[]): Promise<StoreResult> {
    if (messages.length === 0) return { stored: [], refused: NOTHING_REFUSED, obstacle: undefined }
    const reason = this.#services.refusal()
    if (reason === undefined) return await this.#target.store(messages)
    return { stored: [], refused: this.#refused, obstacle: { kind: 'retry', reason } }
  }

  #report(): void {
    const [reason] = this.#refused.values()
    const { size } = this.#refused
    this.#services.reportBacklog(this.#depth + this.#unacked.length)
    if (this.#obstacle !== undefined && this.#isStalled) this.#services.reportTrouble(this.#obstacle)
    else if (reason !== undefined) {
      const count = size === 1 ? '1 message stays' : `${size} messages stay`
      this.#services.reportTrouble({ kind: 'blocked', reason: `${count} unacknowledged in the remote queue: ${reason}` })
    } else if (this.#isWithheld) this.#services.reportTrouble({ kind: 'retry', reason: WITHHELD })
    else if (this.#isConsuming) this.#services.reportHealthy()
  }
}
