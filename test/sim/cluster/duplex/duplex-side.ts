// SPDX-License-Identifier: Apache-2.0
// One side of a simulated two-way stream, in the process that it belongs to.
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { Incarnation } from '../../world/incarnation.ts'
import type { World } from '../../world/world.ts'
import type { ByteWay } from './byte-way.ts'

/** As production has them: a ping after a second of the last answer, and three more until it is given up. */
const PING_MS = 1000
const PONG_MS = 3000

export interface SideOptions {
  readonly world: World
  readonly incarnation: Incarnation
  /** Frames that this side may be ahead of the listener of the other one. */
  readonly windowFrames: () => number
  /** Asked for each frame: whether the connection breaks instead. */
  readonly breaks: () => boolean
  /** Asked when it breaks: whether what this side has sent is lost with it. */
  readonly loses: () => boolean
  /** Asked for each frame: whether it travels apart from the one before it. */
  readonly splits: () => boolean
}

/** What comes in: a frame, or the end. */
type Arrival = Buffer | { readonly error: PlatformError | undefined }

export class DuplexSide implements RpcDuplex {
  readonly incarnation: Incarnation
  readonly #options: SideOptions
  #listener: DuplexListener | undefined
  #way: ByteWay | undefined
  #other: DuplexSide | undefined
  /** Written before the connection stands. */
  #early: Arrival[] = []
  /** What was sent last, and the event in which that began. */
  #pack: Arrival[] = []
  #packedInEvent = -1
  #inbox: Arrival[] = []
  /** Written here, and not yet told over there. */
  #ahead = 0
  #isFull = false
  #isPaused = false
  #isTelling = false
  #isOver = false
  /** This side holds the connection no longer. */
  #isClosed = false

  constructor(options: SideOptions) {
    this.incarnation = options.incarnation
    this.#options = options
  }

  /** Frames that this side has written, and the listener of the other one has not been told yet. */
  get framesAhead(): number {
    return this.#isClosed ? 0 : this.#ahead
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get hasBegun(): boolean {
    return this.#way !== undefined
  }

  listen(listener: DuplexListener): void {
    this.#listener = listener
  }

  /** The connection stands. */
  begin(other: DuplexSide, way: ByteWay): void {
    if (this.#isClosed) return
    this.#other = other
    this.#way = way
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
    this.#options.world.schedule('network', this.incarnation, 0, () => this.#tell())
  }

  /** The connection is no more. To be called in the process of this side. */
  break(text: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#inbox = []
    this.hangUp()
    this.#tellEnd(new PlatformError(ERROR_CODES.unreachable, text))
  }

  /** What the system of this side does when its process lets go of the connection, or ends: the other side hears of it if the way is free. */
  hangUp(): void {
    const other = this.#other
    if (other === undefined) return
    other.#way?.cut()
    if (this.#options.loses()) this.#way?.cut()
    this.#way?.send(() => other.break('the other side has let go of the connection'))
  }

  /** The other side has answered the call with a failure. */
  refuse(error: PlatformError): void {
    this.#isClosed = true
    this.#tellEnd(new PlatformError(error.code, error.message))
  }

  /** What is written in one event mostly travels together, as production packs what is written in a turn. */
  #send(arrival: Arrival): void {
    const { world, splits } = this.#options
    const other = this.#other
    if (other === undefined) this.#early.push(arrival)
    else if (this.#packedInEvent === world.events && !splits()) this.#pack.push(arrival)
    else {
      const pack = [arrival]
      this.#pack = pack
      this.#packedInEvent = world.events
      this.#way?.send(() => {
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
      // The listener may do with it what it likes; and what the writer has changed since is a bug that is to be seen.
      this.#inbox.push(Buffer.from(arrival))
    } else this.#taken()
    this.#tell()
  }

  #tell(): void {
    if (this.#isTelling) return
    this.#isTelling = true
    try {
      while (!this.#isPaused && !this.#isOver) {
        const arrival = this.#inbox.shift()
        if (arrival === undefined) break
        if (Buffer.isBuffer(arrival)) {
          this.#taken()
          this.#listener?.onMessage(arrival)
        } else {
          this.#close()
          this.#tellEnd(arrival.error)
        }
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      const isTold = this.#isOver
      this.end(error)
      if (!isTold) this.#listener?.onEnd(error)
    } finally {
      this.#isTelling = false
    }
  }

  /** A frame of the other side waits no more. When that side is held up, it hears of it. */
  #taken(): void {
    const other = this.#other
    if (other === undefined) return
    other.#ahead--
    if (other.#isFull && other.#ahead * 2 <= this.#options.windowFrames()) this.#way?.send(() => other.#drained())
  }

  #drained(): void {
    if (!this.#isFull || this.#isOver || this.#isClosed) return
    this.#isFull = false
    this.#listener?.onDrain()
  }

  #tellEnd(error: PlatformError | undefined): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#listener?.onEnd(error)
  }

  /** The stream has come to its regular end: both sides let go of the connection. */
  #close(): void {
    const other = this.#other
    this.#isClosed = true
    this.#way?.send(() => {
      if (other !== undefined) other.#isClosed = true
    })
  }

  /** The other side learns of it by itself. */
  #reset(): void {
    this.#options.world.schedule('network', this.incarnation, 0, () => this.break('the connection broke'))
  }

  /** Any answer of the other process will do, whether its listener reads or not. */
  #ping(): void {
    const { world } = this.#options
    const other = this.#other
    if (this.#isClosed || other === undefined) return
    const late = world.schedule('timer', this.incarnation, PONG_MS, () => this.break('no answer to a ping'))
    this.#way?.send(() => {
      other.#way?.send(() => {
        late.run = undefined
        world.schedule('timer', this.incarnation, PING_MS, () => this.#ping())
      })
    })
  }
}
