// SPDX-License-Identifier: Apache-2.0
// Decides when the event loop sleeps briefly between two turns, so that the next turn finds more input (D-1400). A turn has a fixed
// cost: a wake-up, a batch per log, an fsync and a write per subscriber. Thousands of devices that send independently would otherwise
// pay it for nearly every message.

/**
 * - `sporadic`: from a client that sends rarely, so a short delay does not lower its rate.
 * - `interactive`: the sender may be waiting for the response before it continues.
 */
export type InputKind = 'sporadic' | 'interactive'

/**
 * How many nodes an interactive client's input still concerns: its broker, the leader of its log, and that leader's followers. Each
 * node tells its peers one less than the highest urgency that it receives, so the value dies out when the client stops.
 */
export const URGENCY = Object.freeze({ none: 0, lastHop: 1, client: 3 })

/** The event loop, as protocols and peer connections see it. */
export interface Coalescer {
  /** Whether the loop currently sleeps between turns. */
  readonly isActive: boolean
  /** The urgency of what this node sends to its peers. */
  readonly peerUrgency: number
  /** See `commit-rounds.ts`. */
  readonly roundMs: number
  /**
   * Call for each chunk of a connection. A caller that has just read the monotonic clock passes it as `nowMs`. `urgency` is given for
   * a peer. Without any, its chunks do not suspend coalescing, however fast they come.
   */
  noteInput(cadence: InputCadence, nowMs?: number, urgency?: number): void
}

/** Each period's traffic decides about the next period. */
const PERIOD_MS = 50
/** With fewer sporadic chunks, a sleep would gather too little. */
const CHUNKS_PER_MS_MIN = 3
/** With fewer turns, the input already arrives in batches. */
const TURNS_PER_MS_MIN = 1.5
/** Stays within 1 ms with the kernel's timer slack. */
const SLEEP_MS_MAX = 0.94
/** A turn and the sleep after it take at most this long, so a saturated loop never sleeps. */
const CYCLE_MS_MAX = 1.5
/** Exchanges that are further apart lose little by a sleep. */
const INTERACTIVE_GAP_MS = 10
/** Requests that are further apart lose little by a commit round. The limit is higher, because waiting for a round widens the gaps. */
const FREQUENT_GAP_MS = 40
/** Chunks in quick succession that do not yet make a client interactive: a handshake, or a device's few readings. */
const BURST_CHUNKS = 8

export class CoalescingPolicy {
  /** `counting`: there is enough input, and turns are counted to see whether they are small. */
  #state: 'off' | 'counting' | 'active' = 'off'
  #periodStartMs = Number.NEGATIVE_INFINITY
  #sporadic = 0
  #interactive = 0
  #turns = 0
  /** The highest of this period's interactive input. */
  #urgency: number = URGENCY.none
  #peerUrgency: number = URGENCY.none

  get isActive(): boolean {
    return this.#state === 'active'
  }

  get peerUrgency(): number {
    return this.#peerUrgency
  }

  /** Returns whether this is fleet traffic. If so, `endTurn` must be called for the current turn. */
  noteInput(kind: InputKind, nowMs: number, urgency: number = URGENCY.client): boolean {
    if (nowMs - this.#periodStartMs >= PERIOD_MS) this.#startPeriod(nowMs)
    // A peer's chunks do not count towards a fleet. Replication makes several for each message, none of which a sleep would save.
    if (kind === 'interactive' && urgency !== URGENCY.none) this.#noteInteractive(urgency)
    else if (urgency === URGENCY.client) this.#sporadic++
    return this.#state !== 'off'
  }

  /** Returns how long to sleep after a turn that took `busyMs`. */
  endTurn(busyMs: number): number {
    this.#turns++
    return this.isActive ? Math.max(0, Math.min(SLEEP_MS_MAX, CYCLE_MS_MAX - busyMs)) : 0
  }

  #noteInteractive(urgency: number): void {
    this.#interactive++
    this.#urgency = Math.max(this.#urgency, urgency)
    if (!this.#hasInteractiveTraffic()) return
    this.#state = 'off'
    this.#peerUrgency = Math.max(this.#peerUrgency, this.#urgency - 1)
  }

  #hasInteractiveTraffic(): boolean {
    return this.#interactive >= PERIOD_MS / INTERACTIVE_GAP_MS
  }

  #startPeriod(nowMs: number): void {
    const elapsedMs = nowMs - this.#periodStartMs
    if (this.#hasInteractiveTraffic() || this.#sporadic < CHUNKS_PER_MS_MIN * elapsedMs) this.#state = 'off'
    else if (!this.isActive) this.#state = this.#turns >= TURNS_PER_MS_MIN * elapsedMs ? 'active' : 'counting'
    this.#periodStartMs = nowMs
    this.#peerUrgency = this.#hasInteractiveTraffic() ? this.#urgency - 1 : URGENCY.none
    this.#urgency = URGENCY.none
    this.#sporadic = this.#interactive = this.#turns = 0
  }
}

/** Classifies the input of one connection by the gaps between its chunks. */
export class InputCadence {
  /** Wraps at 32 bits, because V8 would allocate a separate object for a fraction. */
  #lastMs = 0
  #burstChunks = 0
  #frequentChunks = 0

  /** Whether the last chunks have come so close together that a commit round might lower the sender's rate. */
  get isFrequent(): boolean {
    return this.#frequentChunks === BURST_CHUNKS
  }

  classify(nowMs: number): InputKind {
    const gapMs = ((nowMs | 0) - this.#lastMs) >>> 0
    this.#lastMs = nowMs | 0
    this.#frequentChunks = gapMs > FREQUENT_GAP_MS ? 0 : Math.min(BURST_CHUNKS, this.#frequentChunks + 1)
    if (gapMs > INTERACTIVE_GAP_MS) this.#burstChunks = 0
    if (this.#burstChunks === BURST_CHUNKS) return 'interactive'
    this.#burstChunks++
    return 'sporadic'
  }
}
