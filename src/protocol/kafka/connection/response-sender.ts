// SPDX-License-Identifier: Apache-2.0
// The sending half of a connection. Coalesces responses into one write and accounts for unread bytes.
import type { Clock } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { Channel } from '#base/port/network'
import type { MemoryPool, PoolUser } from '#broker'
import type { ConnectionControl } from './request-receiver.ts'

/** No request starts while more than this is unread. */
const UNREAD_BYTES_MAX = 256 * 1024
const CLOSE_GRACE_MS = 5_000

export interface ResponseSenderDeps {
  readonly clock: Clock
  readonly responsePool: MemoryPool
  readonly metrics: { readonly bytesSent: Counter }
}

export class ResponseSender implements PoolUser {
  readonly #deps: ResponseSenderDeps
  readonly #channel: Channel
  readonly #owner: ConnectionControl
  /** Not handed to the channel yet. */
  #pieces: Buffer[] = []
  #piecesBytes = 0
  /** What the channel had queued when it was last asked. */
  #queuedBytes = 0
  #progressMs = 0
  #isClosed = false
  #isDetached = false

  constructor(deps: ResponseSenderDeps, channel: Channel, owner: ConnectionControl) {
    this.#deps = deps
    this.#channel = channel
    this.#owner = owner
    deps.responsePool.register(this)
  }

  get unreadBytes(): number {
    return this.#piecesBytes + this.#queuedBytes
  }

  /** A slow reader is not stalled as long as its queue shrinks. */
  get stalledSinceMs(): number {
    this.measure()
    return this.#queuedBytes > 0 ? this.#progressMs : Number.POSITIVE_INFINITY
  }

  /** Whether a request may start; if not, the owner is resumed later. `mayBeLarge` requires space in the shared response pool. */
  hasCapacity(mayBeLarge: boolean): boolean {
    if (this.#isClosed) return true
    const { responsePool } = this.#deps
    if (this.unreadBytes > (responsePool.isFull ? 0 : UNREAD_BYTES_MAX)) return false
    return !mayBeLarge || responsePool.request(this, 0)
  }

  send(pieces: readonly Buffer[]): void {
    if (this.#isClosed || pieces.length === 0) return
    if (this.#pieces.length === 0) this.#deps.clock.endOfJob(this.#flushAndProceed)
    let bytes = 0
    for (const piece of pieces) {
      this.#pieces.push(piece)
      bytes += piece.length
    }
    this.#piecesBytes += bytes
    this.#deps.responsePool.change(bytes)
    this.#deps.metrics.bytesSent.add(bytes)
  }

  /** Updates the accounting from the channel's queue. `handedBytes` were written since the last call. */
  measure(handedBytes = 0): void {
    if (this.#isClosed) return
    const queuedBytes = this.#channel.queuedBytes()
    const drainedBytes = this.#queuedBytes + handedBytes - queuedBytes
    if (drainedBytes > 0 || this.#queuedBytes === 0) this.#progressMs = this.#deps.clock.monotonic()
    this.#queuedBytes = queuedBytes
    this.#deps.responsePool.change(-drainedBytes)
  }

  /** Flushes, then closes the channel. */
  end(): void {
    if (this.#isDetached) return
    this.#flush()
    this.#channel.end(CLOSE_GRACE_MS)
  }

  /** Flushes, and leaves the channel to another sender. */
  detach(): void {
    this.#isDetached = true
    this.#flush()
    this.close()
  }

  /** The channel is closed, or being destroyed. */
  close(): void {
    this.#deps.responsePool.change(-this.unreadBytes)
    this.#deps.responsePool.unregister(this)
    this.#pieces = []
    this.#piecesBytes = this.#queuedBytes = 0
    this.#isClosed = true
  }

  evict(): void {
    this.#owner.expel('its client does not read its responses, and others wait for the memory')
  }

  onMemoryAvailable(): void {
    this.#owner.proceed()
  }

  readonly #flushAndProceed = (): void => {
    this.#flush()
    this.#owner.proceed()
  }

  #flush(): void {
    const pieces = this.#pieces
    if (pieces.length === 0) return
    const bytes = this.#piecesBytes
    this.#pieces = []
    this.#piecesBytes = 0
    if (this.#channel.writeAll !== undefined) this.#channel.writeAll(pieces)
    else for (const piece of pieces) this.#channel.write(piece)
    this.measure(bytes)
  }
}
