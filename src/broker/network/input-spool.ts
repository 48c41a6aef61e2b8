// SPDX-License-Identifier: Apache-2.0
// Takes a paused client's backlog out of its socket, and replays it as fast as the connection accepts it (D-2862). A write to a client
// that has closed resets the connection, and its kernel then drops what it has not sent yet. Spooled input is safe from that.
import { Ring } from '#base/collection/ring'
import type { Clock } from '#base/port/clock'
import type { Channel, ChannelHandler } from '#base/port/network'

/** Smaller chunks are joined, so that their overhead stays small. */
const JOINED_BYTES_MAX = 4096

/** The memory of all spools in a process. One spool gets a third, which holds Linux's default send and receive buffers. */
export class SpoolBudget {
  freeBytes = 32 * 1024 * 1024

  /** Large spools stop growing first, which leaves memory for the next client. */
  letsGrow(spoolBytes: number): boolean {
    return spoolBytes < this.freeBytes / 2
  }
}

export interface SpoolOwner extends ChannelHandler {
  /** The client has closed, and the spool has the rest of its input. */
  onSpooledEnd(): void
  onBroken(): void
}

export type SpooledChannel = Pick<Channel, 'pause' | 'resume' | 'setHandler'>

export class InputSpool implements ChannelHandler {
  bytes = 0
  /** Set from `fill` until the owner has caught up. */
  isFilling = false
  readonly #clock: Clock
  readonly #budget: SpoolBudget
  readonly #channel: SpooledChannel
  readonly #owner: SpoolOwner
  readonly #chunks = new Ring<Buffer>()
  /** The channel's last events, which follow the chunks. */
  readonly #endings: (() => void)[] = []
  #hasEnded = false
  #isPaused = true
  #isScheduled = false

  /** Takes over the events of a paused channel. The owner then pauses and resumes the spool instead. */
  constructor(clock: Clock, budget: SpoolBudget, channel: SpooledChannel, owner: SpoolOwner) {
    this.#clock = clock
    this.#budget = budget
    this.#channel = channel
    this.#owner = owner
    channel.setHandler(this)
  }

  /** Whether no input is left in the socket. */
  get hasAll(): boolean {
    return this.#hasEnded || this.#mayGrow
  }

  get #mayGrow(): boolean {
    return this.isFilling && this.#budget.letsGrow(this.bytes)
  }

  /** Reads the channel during pauses too. Each call checks the budget again. */
  fill(): void {
    this.isFilling = true
    this.#update()
  }

  pause(): void {
    this.#isPaused = true
    this.#update()
  }

  resume(): void {
    this.#isPaused = false
    this.#update()
  }

  /** The owner takes no more input, but still gets `onClose`. */
  discard(): void {
    this.#chunks.clear()
    this.#account(-this.bytes)
    this.resume()
  }

  onData(chunk: Buffer): void {
    if (!this.isFilling) {
      this.#owner.onData(chunk)
      return
    }
    const last = this.#chunks.size === 0 ? undefined : this.#chunks.at(this.#chunks.size - 1)
    const joins = last !== undefined && last.length + chunk.length <= JOINED_BYTES_MAX
    if (joins) this.#chunks.pop()
    this.#chunks.push(Buffer.concat(joins ? [last, chunk] : [chunk]))
    this.#account(chunk.length)
    this.#update()
  }

  onPart(bytes: number): void {
    this.#owner.onPart?.(bytes)
  }

  onDrain(): void {
    this.#owner.onDrain()
  }

  onBroken(): void {
    this.#owner.onBroken()
  }

  onEnd(): void {
    this.#end(() => this.#owner.onEnd())
  }

  onClose(error: Error | undefined): void {
    this.#hasEnded ||= error === undefined
    if (this.bytes > 0) this.#owner.onBroken()
    this.#end(() => this.#owner.onClose(error))
  }

  #end(report: () => void): void {
    this.#hasEnded = true
    this.#endings.push(report)
    if (this.bytes > 0) this.#owner.onSpooledEnd()
    this.#update()
  }

  #account(bytes: number): void {
    this.bytes += bytes
    this.#budget.freeBytes -= bytes
  }

  #update(): void {
    const isEmpty = this.#chunks.size === 0
    const isCaughtUp = isEmpty && !this.#isPaused
    if (isCaughtUp) this.isFilling = false
    if (isCaughtUp || this.hasAll) this.#channel.resume()
    else this.#channel.pause()
    if (this.#isScheduled || (isEmpty ? this.#endings.length === 0 : this.#isPaused)) return
    this.#isScheduled = true
    this.#clock.endOfTurn(this.#replay)
  }

  /** One chunk per event-loop turn. */
  readonly #replay = (): void => {
    this.#isScheduled = false
    const chunk = this.#isPaused ? undefined : this.#chunks.shift()
    if (chunk !== undefined) {
      this.#account(-chunk.length)
      this.#owner.onData(chunk)
    } else if (this.#chunks.size === 0) this.#endings.shift()?.()
    this.#update()
  }
}
