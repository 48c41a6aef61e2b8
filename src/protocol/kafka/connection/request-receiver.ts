// SPDX-License-Identifier: Apache-2.0
// The receiving half of a connection. Applies backpressure, and reads a large request only after reserving memory for all of it.
import type { Clock, Timer } from '#base/port/clock'
import type { Channel } from '#base/port/network'
import type { MemoryPool, PoolUser } from '#broker'
import { FrameDecoder } from './frame-decoder.ts'
import type { FramePool } from './frame-pool.ts'

/** The connection, as seen by its receiver and sender. */
export interface ConnectionControl {
  /** Resumes processing after backpressure. */
  proceed(): void
  /** Closes the connection at once, and logs why. */
  expel(why: string): void
}

/** Bytes a connection may buffer without a reservation. Reading this far past a pending request lets it detect EOF. */
export const SMALL_BYTES = 64 * 1024

export interface RequestReceiverDeps {
  readonly clock: Clock
  readonly requestPool: MemoryPool
  readonly frameMemory: FramePool
}

export class RequestReceiver implements PoolUser {
  readonly frames: FrameDecoder
  readonly #clock: Clock
  readonly #pool: MemoryPool
  readonly #channel: Pick<Channel, 'pause' | 'resume'>
  readonly #owner: ConnectionControl
  /** For the request that is being received. */
  #reservedBytes = 0
  #inFlightBytes = 0
  /** When a large request was last reserved or started. */
  #sinceMs = 0
  /** Whether the in-flight requests wait on this node rather than on a client-chosen timeout. */
  #waitsForNode = false
  #isPaused = false
  #throttle: { readonly untilMs: number; readonly timer: Timer } | undefined

  constructor(
    { clock, requestPool, frameMemory }: RequestReceiverDeps,
    channel: Pick<Channel, 'pause' | 'resume'>,
    owner: ConnectionControl,
  ) {
    this.frames = new FrameDecoder(frameMemory)
    this.#clock = clock
    this.#pool = requestPool
    this.#channel = channel
    this.#owner = owner
    requestPool.register(this)
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes
  }

  get hasReserved(): boolean {
    return this.#reservedBytes > 0
  }

  get stalledSinceMs(): number {
    const holds = this.#reservedBytes + this.#inFlightBytes > SMALL_BYTES
    return holds && !(this.#waitsForNode && this.#inFlightBytes > 0) ? this.#sinceMs : Number.POSITIVE_INFINITY
  }

  /** A request that has reserved memory is exempt, so a throttled client never holds memory for which it could be evicted. */
  get isThrottled(): boolean {
    return this.#throttle !== undefined && this.#reservedBytes === 0
  }

  /** Pauses a client that has exceeded a quota. Returns by how many ms this extends the pause. */
  throttle(durationMs: number): number {
    const nowMs = this.#clock.monotonic()
    const untilMs = nowMs + durationMs
    const addedMs = untilMs - (this.#throttle?.untilMs ?? nowMs)
    if (addedMs <= 0) return 0
    this.#throttle?.timer.cancel()
    const timer = this.#clock.after(durationMs, () => {
      this.#throttle = undefined
      this.#owner.proceed()
    })
    this.#throttle = { untilMs, timer }
    return addedMs
  }

  /** The next request. Its memory counts until `answered` is called with its length. `waitsForNode`: false for a kind that may wait as long as its client likes. */
  take(waitsForNode: boolean): Buffer {
    const frame = this.frames.take()
    this.#waitsForNode = waitsForNode
    if (frame.length > SMALL_BYTES) this.#sinceMs = this.#clock.monotonic()
    this.#inFlightBytes += frame.length
    this.#pool.change(frame.length)
    this.#unreserve()
    return frame
  }

  answered(bytes: number): void {
    this.#inFlightBytes -= bytes
    this.#pool.change(-bytes)
  }

  /** Pauses or resumes the channel, after frames have come or were taken. `isHeld`: the next request must reserve no memory yet. */
  updateBackpressure(isHeld: boolean): void {
    const isPaused =
      this.frames.bytes > SMALL_BYTES && (this.frames.nextKey !== undefined || this.isThrottled || isHeld || !this.#reserve())
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    if (isPaused) this.#channel.pause()
    else this.#channel.resume()
  }

  /** No further request is taken. */
  close(): void {
    this.#throttle?.timer.cancel()
    this.frames.clear()
    this.#unreserve()
    this.#pool.unregister(this)
  }

  evict(): void {
    this.#owner.expel('a large request of its client is slow to come or to end, and others wait for the memory')
  }

  onMemoryAvailable(): void {
    this.#owner.proceed()
  }

  /** Reserves the whole request at once, since partial reservations could deadlock. */
  #reserve(): boolean {
    if (this.#reservedBytes > 0) return true
    const bytes = this.frames.nextSize ?? 0
    if (!this.#pool.request(this, bytes)) return false
    this.#pool.change(bytes)
    this.#reservedBytes = bytes
    this.#sinceMs = this.#clock.monotonic()
    return true
  }

  #unreserve(): void {
    this.#pool.change(-this.#reservedBytes)
    this.#reservedBytes = 0
  }
}
