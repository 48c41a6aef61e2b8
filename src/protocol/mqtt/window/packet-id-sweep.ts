// SPDX-License-Identifier: Apache-2.0
// After a restore, a subscriber may hold the packet ids of QoS 2 exchanges that began after the backup, and would discard the next
// message with such an id as a repeat. MQTT cannot ask for those ids. A restored session therefore keeps to a small range of ids for
// the rest of its life, and its first connection sends PUBREL for each of them (D-2810).
import type { Clock, Timer } from '#base/port/clock'
import type { OutboundWindow } from './outbound-window.ts'

/** The PUBRELs take 1 KiB, which fits one TCP segment. */
export const RESTORED_PACKET_ID_MAX = 256
/** A client may ignore a PUBREL whose id it does not know. */
const ANSWER_MS_MAX = 5_000

interface SweepOutlet {
  resendRelease(packetId: number): void
  /** New messages may be sent. */
  resent(): void
}

export class PacketIdSweep {
  readonly #clock: Pick<Clock, 'after'>
  readonly #window: Pick<OutboundWindow, 'qos'>
  readonly #outlet: SweepOutlet
  readonly #unanswered = new Set<number>()
  #timer: Timer | undefined
  #isBlocking = true

  constructor(clock: Pick<Clock, 'after'>, window: Pick<OutboundWindow, 'qos'>, outlet: SweepOutlet) {
    this.#clock = clock
    this.#window = window
    this.#outlet = outlet
  }

  /** New messages wait for the answers, because a client need not free an id before it sends PUBCOMP. */
  get isBlocking(): boolean {
    return this.#isBlocking
  }

  /** Call it before any resend, so that no PUBREL meets a QoS 1 message in flight. Only the first call has an effect. */
  start(): void {
    if (this.#timer !== undefined) return
    // An exchange that the backup knows ends with its own PUBREL. An earlier one would have its message delivered twice.
    for (let packetId = 1; packetId <= RESTORED_PACKET_ID_MAX; packetId++)
      if (this.#window.qos(packetId) !== 2) this.#unanswered.add(packetId)
    this.#timer = this.#clock.after(this.#unanswered.size === 0 ? 0 : ANSWER_MS_MAX, () => this.#finish())
    for (const packetId of this.#unanswered) this.#outlet.resendRelease(packetId)
  }

  /** Returns whether the PUBCOMP answers the sweep. */
  takeAnswer(packetId: number): boolean {
    if (!this.#unanswered.delete(packetId)) return false
    if (this.#unanswered.size === 0) this.#finish()
    return true
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #finish(): void {
    this.stop()
    this.#isBlocking = false
    this.#outlet.resent()
  }
}
