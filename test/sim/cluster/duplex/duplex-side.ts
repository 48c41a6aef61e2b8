// SPDX-License-Identifier: Apache-2.0
// One side of a simulated two-way stream, in the process that it belongs to.
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { Incarnation } from '../../world/incarnation.ts'
import type { World } from '../../world/world.ts'
import type { BytePipe } from './byte-pipe.ts'

/** Production's keepalive: a ping one second after the last response, with a three-second timeout. */
const PING_MS = 1000
const PONG_MS = 3000

export interface SideOptions {
  readonly world: World
  readonly incarnation: Incarnation
  /** The flow control window: frames written but not yet delivered to the peer's listener. */
  readonly windowFrames: () => number
  /** Decides for each frame whether the connection breaks. */
  readonly breaks: () => boolean
  /** Decides whether a break loses the frames that this side has sent. */
  readonly loses: () => boolean
  /** Decides for each frame whether it starts a new batch. */
  readonly splits: () => boolean
}

/** An incoming frame or the end of the stream. */
type Arrival = Buffer | { readonly error: PlatformError | undefined }

export class DuplexSide implements RpcDuplex {
  readonly incarnation: Incarnation
  readonly #options: SideOptions
  #listener: DuplexListener | undefined
  #pipe: BytePipe | undefined
  #other: DuplexSide | undefined
  /** Frames written before the connection was established. */
  #early: Arrival[] = []
  /** The last batch sent, and the event in which it was started. */
  #pack: Arrival[] = []
  #packedInEvent = -1
  #inbox: Arrival[] = []
  /** The number of frames written but not yet delivered. */
  #ahead = 0
  #isFull = false
  #isPaused = false
  #isDelivering = false
  #isOver = false
  /** This side holds the connection no longer. */
  #isClosed = false

  constructor(options: SideOptions) {
    this.incarnation = options.incarnation
    this.#options = options
  }

  /** The number of frames written but not yet delivered to the peer's listener. */
  get framesAhead(): number {
    return this.#isClosed ? 0 : this.#ahead
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get hasBegun(): boolean {
    return this.#pipe !== undefined
  }

  listen(listener: DuplexListener): void {
    this.#listener = listener
  }

  /** Called when the connection is established. */
  begin(other: DuplexSide, pipe: BytePipe): void {
    if (this.#isClosed) return
    this.#other = other
    this.#pipe = pipe
    for (const arrival of this.#early) this.#send(arrival)
    this.#early = []
    this.#ping()
  }

  write(frame: Gathered): boolean {
    if (this.#isOver) return false
    if (this.#options.breaks()) {
      this.#reset()
      return false
    }
    this.#ahead++
    this.#send(asOneBuffer(frame))
    this.#isFull ||= this.#ahead >= this.#options.windowFrames()
    return !this.#isFull
  }

  end(error?: PlatformError): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#inbox = []
    this.#send({ error: error && new PlatformError(error.code, error.message) })
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#options.world.schedule('network', this.incarnation, 0, () => this.#deliver())
  }

  /** Breaks the connection. Must run in this side's process. */
  break(text: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#inbox = []
    this.hangUp()
    this.#deliverEnd(new PlatformError(ERROR_CODES.unreachable, text))
  }

  /** Closes the socket as the kernel does on close or exit. The peer notices only if the link works. */
  hangUp(): void {
    const other = this.#other
    if (other === undefined) return
    other.#pipe?.cut()
    if (this.#options.loses()) this.#pipe?.cut()
    this.#pipe?.send(() => other.break('the other side has let go of the connection'))
  }

  /** The other side has answered the call with a failure. */
  refuse(error: PlatformError): void {
    this.#isClosed = true
    this.#deliverEnd(new PlatformError(error.code, error.message))
  }

  /** Frames written in one event usually form one batch, as those of one event-loop turn do in production. */
  #send(arrival: Arrival): void {
    const { world, splits } = this.#options
    const other = this.#other
    if (other === undefined) this.#early.push(arrival)
    else if (this.#pipe?.isLimited === true) this.#pipe.send(() => other.#arrive(arrival), Buffer.isBuffer(arrival) ? arrival.length : 0)
    else if (this.#packedInEvent === world.events && !splits()) this.#pack.push(arrival)
    else {
      const pack = [arrival]
      this.#pack = pack
      this.#packedInEvent = world.events
      this.#pipe?.send(() => {
        for (const packed of pack) other.#arrive(packed)
      })
    }
  }

  #arrive(arrival: Arrival): void {
    if (this.#isClosed) return
    if (!Buffer.isBuffer(arrival)) {
      if (this.#isOver) this.#close()
      else this.#inbox.push(arrival)
    } else if (!this.#isOver) {
      this.#options.world.trace.mixBytes(arrival)
      // Copies at delivery: the listener owns the frame, and a writer that has modified it since is exposed.
      this.#inbox.push(Buffer.from(arrival))
    } else this.#taken()
    this.#deliver()
  }

  #deliver(): void {
    if (this.#isDelivering) return
    this.#isDelivering = true
    try {
      while (!this.#isPaused && !this.#isOver) {
        const arrival = this.#inbox.shift()
        if (arrival === undefined) break
        if (Buffer.isBuffer(arrival)) {
          this.#taken()
          this.#listener?.onMessage(arrival)
        } else {
          this.#close()
          this.#deliverEnd(arrival.error)
        }
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const isTold = this.#isOver
      this.end(error)
      if (!isTold) this.#listener?.onEnd(error)
    } finally {
      this.#isDelivering = false
    }
  }

  /** Returns one frame of credit to the peer, and notifies it if it is blocked. */
  #taken(): void {
    const other = this.#other
    if (other === undefined) return
    other.#ahead--
    if (other.#isFull && other.#ahead * 2 <= this.#options.windowFrames()) this.#pipe?.send(() => other.#drained())
  }

  #drained(): void {
    if (!this.#isFull || this.#isOver || this.#isClosed) return
    this.#isFull = false
    this.#listener?.onDrain()
  }

  #deliverEnd(error: PlatformError | undefined): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#listener?.onEnd(error)
  }

  /** Closes both sides after a normal end of the stream. */
  #close(): void {
    const other = this.#other
    this.#isClosed = true
    this.#pipe?.send(() => {
      if (other !== undefined) other.#isClosed = true
    })
  }

  /** The peer detects the reset independently. */
  #reset(): void {
    this.#options.world.schedule('network', this.incarnation, 0, () => this.break('the connection broke'))
  }

  /** Any response from the peer's process counts, even if its listener is paused. In production, so do the bytes ahead of it. */
  #ping(): void {
    const { world } = this.#options
    const other = this.#other
    if (this.#isClosed || other === undefined) return
    const late = world.schedule('timer', this.incarnation, PONG_MS + (this.#pipe?.backlogMs ?? 0), () => this.break('no answer to a ping'))
    this.#pipe?.send(() => {
      other.#pipe?.send(() => {
        late.run = undefined
        world.schedule('timer', this.incarnation, PING_MS, () => this.#ping())
      })
    })
  }
}
