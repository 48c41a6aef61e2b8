// SPDX-License-Identifier: Apache-2.0
// One end of a bidirectional stream, used by both client and server. A client may write before its connection is established.
import { byteCountOf, type Gathered } from '#base/binary/gathered'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { Wire } from '../wire/wire.ts'
import { FramePacker, FrameUnpacker } from './frame-codec.ts'

/** Backpressure starts at this backlog and ends at half of it. */
const BACKLOG_BYTES_MAX = 1024 * 1024

export class DuplexStream implements RpcDuplex {
  readonly #clock: Clock
  readonly #frameBytesMax: number
  readonly #packer = new FramePacker()
  readonly #unpacker: FrameUnpacker
  #listener: DuplexListener | undefined
  /** Undefined before the connection is established and after it closes. */
  #wire: Wire | undefined
  #isFlushing = false
  /** A write is pending. Frames written meanwhile are batched. */
  #isWriting = false
  #isFull = false
  #isPaused = false
  #isReading = false
  /** This side has ended the stream or received its end. */
  #isEnded = false

  constructor(clock: Clock, frameBytesMax: number) {
    this.#clock = clock
    this.#frameBytesMax = frameBytesMax
    this.#unpacker = new FrameUnpacker(frameBytesMax)
  }

  get receivedBytes(): number {
    return this.#wire?.receivedBytes ?? 0
  }

  /** Call once, before `attach`. */
  listen(listener: DuplexListener): void {
    this.#listener = listener
  }

  /** Attaches the established connection. */
  attach(wire: Wire): void {
    this.#wire = wire
    wire.listen({
      onMessage: (message) => {
        if (this.#isEnded) return
        this.#unpacker.add(message)
        this.#read()
      },
      onEnd: () => {
        this.abort(new PlatformError(ERROR_CODES.unreachable, 'the other node ended a stream unexpectedly'))
        wire.end()
      },
      onBreak: (error) => this.abort(error),
    })
    if (this.#isPaused && !this.#isEnded) wire.pause()
    this.#flush()
  }

  /** Aborts both directions. */
  abort(error: PlatformError): void {
    this.#wire = undefined
    this.#packer.clear()
    this.#notifyEnd(error)
  }

  write(frame: Gathered): boolean {
    if (this.#isEnded) return false
    const bytes = byteCountOf(frame)
    if (bytes > this.#frameBytesMax)
      throw new PlatformError(
        ERROR_CODES.tooLarge,
        `a frame of ${bytes} bytes exceeds the limit of ${this.#frameBytesMax} bytes between nodes`,
      )
    this.#packer.add(frame)
    this.#flushLater()
    this.#isFull ||= this.#packer.bytes >= BACKLOG_BYTES_MAX
    return !this.#isFull
  }

  end(error?: PlatformError): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#packer.end(error)
    this.#flushLater()
    // Keep reading and discarding, so that the peer's end can arrive.
    this.#wire?.resume()
  }

  pause(): void {
    if (this.#isEnded) return
    this.#isPaused = true
    this.#wire?.pause()
  }

  resume(): void {
    if (!this.#isPaused || this.#isEnded) return
    this.#isPaused = false
    // Deliver the current message's remaining frames first, and never synchronously.
    if (!this.#isReading) this.#clock.endOfTurn(() => this.#resumeReading())
  }

  #resumeReading(): void {
    if (!this.#isPaused && !this.#isEnded) this.#read()
  }

  #read(): void {
    this.#isReading = true
    try {
      while (!this.#isPaused && !this.#isEnded) {
        const frame = this.#unpacker.next()
        if (frame === undefined) break
        this.#listener?.onMessage(frame)
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#refuse(error)
    } finally {
      this.#isReading = false
    }
    if (this.#isPaused || this.#isEnded) return
    if (this.#unpacker.end === undefined) this.#wire?.resume()
    else this.#close(this.#unpacker.end.error)
  }

  /** Ends the stream because of invalid input. */
  #refuse(error: PlatformError): void {
    if (this.#isEnded) return
    this.end(error)
    this.#listener?.onEnd(error)
  }

  /** The peer has ended the stream and will read no more. */
  #close(error: PlatformError | undefined): void {
    this.#packer.clear()
    this.#wire?.end()
    this.#wire = undefined
    this.#notifyEnd(error)
  }

  #notifyEnd(error: PlatformError | undefined): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#listener?.onEnd(error)
  }

  /** Batches the writes of one event-loop turn. */
  #flushLater(): void {
    if (this.#isFlushing || this.#isWriting || this.#wire === undefined) return
    this.#isFlushing = true
    this.#clock.endOfTurn(this.#flushNow)
  }

  readonly #flushNow = (): void => {
    this.#isFlushing = false
    this.#flush()
  }

  readonly #onWritten = (): void => {
    this.#isWriting = false
    this.#flush()
  }

  #flush(): void {
    while (!this.#isWriting && this.#wire !== undefined) {
      const message = this.#packer.take()
      if (message === undefined) {
        if (this.#isEnded) this.#wire.end()
        break
      }
      this.#isWriting = !this.#wire.write(message, this.#onWritten)
    }
    if (!this.#isFull || this.#isEnded || this.#packer.bytes > BACKLOG_BYTES_MAX / 2) return
    this.#isFull = false
    this.#listener?.onDrain()
  }
}
