// SPDX-License-Identifier: Apache-2.0
// Sends PUBREL for every packet id, once after a restore. The client may hold ids of QoS 2 exchanges that began after the backup, and
// would discard the next message with such an id as a repeat. Ids are released in the order in which the window assigns them, so
// delivery follows right behind the sweep (D-2780).
import type { Clock, Timer } from '#base/port/clock'
import { PACKET_ID_MAX } from '#contract/record/session'
import type { OutboundWindow } from './outbound-window.ts'

/** 2 KiB per round trip, so that a slow device still gets its messages and its PINGRESP in between. */
const BATCH_IDS = 512
/** Some clients do not answer a PUBREL whose id they do not know. It takes long to tell them from slow ones. */
const SILENCE_MS = 10_000
/** The pace for a client that has proved silent. */
const SILENT_BATCH_MS = 1_000

interface SweepOutlet {
  resendRelease(packetId: number): void
  /** More packet ids can be used. */
  resent(): void
}

export class PacketIdSweep {
  readonly #clock: Pick<Clock, 'after'>
  readonly #window: OutboundWindow
  readonly #outlet: SweepOutlet
  readonly #firstId: number
  #sentCount = 0
  #releasedCount = 0
  readonly #unanswered = new Set<number>()
  #isAnswering = false
  #timer: Timer | undefined

  /** `window` has the restored messages. */
  constructor(clock: Pick<Clock, 'after'>, window: OutboundWindow, outlet: SweepOutlet) {
    this.#clock = clock
    this.#window = window
    this.#outlet = outlet
    this.#firstId = window.size === PACKET_ID_MAX ? 1 : window.unusedPacketId
  }

  /** Whether the client may still hold the id that the next message would get. The window must not be full. */
  get isBlocking(): boolean {
    return (this.#window.unusedPacketId - this.#firstId + PACKET_ID_MAX) % PACKET_ID_MAX >= this.#releasedCount
  }

  /** Only the first call has an effect. */
  start(): void {
    if (this.#sentCount === 0) this.#sendBatch(SILENCE_MS)
  }

  /** Takes a PUBCOMP that belongs to no message. */
  completed(packetId: number): void {
    this.#isAnswering = true
    if (this.#unanswered.delete(packetId) && this.#unanswered.size === 0) this.#finishBatch(SILENCE_MS)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#unanswered.clear()
  }

  #sendBatch(waitMs: number): void {
    this.#watchSilence(waitMs)
    for (const end = Math.min(this.#sentCount + BATCH_IDS, PACKET_ID_MAX); this.#sentCount < end; this.#sentCount++) {
      const packetId = ((this.#firstId - 1 + this.#sentCount) % PACKET_ID_MAX) + 1
      // An exchange that the backup knows ends with its own PUBREL. An earlier one would have its message delivered twice.
      if (this.#window.qos(packetId) === 2) continue
      this.#unanswered.add(packetId)
      this.#outlet.resendRelease(packetId)
    }
  }

  #watchSilence(waitMs: number): void {
    this.#isAnswering = false
    this.#timer = this.#clock.after(waitMs, () => (this.#isAnswering ? this.#watchSilence(SILENCE_MS) : this.#finishBatch(SILENT_BATCH_MS)))
  }

  #finishBatch(nextWaitMs: number): void {
    this.stop()
    this.#releasedCount = this.#sentCount
    if (this.#sentCount < PACKET_ID_MAX) this.#sendBatch(nextWaitMs)
    this.#outlet.resent()
  }
}
