// SPDX-License-Identifier: Apache-2.0
// One side of a two-way stream: the same for who calls and who serves, and for the caller already before its connection stands.
import { byteCountOf, type Gathered } from '#base/binary/gathered'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { Wire } from '../wire/wire.ts'
import { FramePacker, FrameUnpacker } from './frame-codec.ts'

/** A writer is held up when so much waits, and goes on when half of it has gone. */
const WAITING_BYTES_MAX = 1024 * 1024

export class DuplexStream implements RpcDuplex {
  readonly #clock: Clock
  readonly #frameBytesMax: number
  readonly #packer = new FramePacker()
  readonly #unpacker: FrameUnpacker
  #listener: DuplexListener | undefined
  /** While it takes messages. */
  #wire: Wire | undefined
  #isFlushing = false
  /** The wire has a message that has not left: what comes meanwhile goes together. */
  #isWriting = false
  #isFull = false
  #isPaused = false
  #isReading = false
  /** This side has ended it, or was told the end. */
  #isOver = false

  constructor(clock: Clock, frameBytesMax: number) {
    this.#clock = clock
    this.#frameBytesMax = frameBytesMax
    this.#unpacker = new FrameUnpacker(frameBytesMax)
  }

  /** To be called once, before anything can be told. */
  listen(listener: DuplexListener): void {
    this.#listener = listener
  }

  /** The connection stands. */
  begin(wire: Wire): void {
    this.#wire = wire
    wire.listen({
      onMessage: (message) => {
        if (this.#isOver) return
        this.#unpacker.add(message)
        this.#read()
      },
      onEnd: () => {
        this.break(new PlatformError(ERROR_CODES.unreachable, 'the other node ended a stream without a word'))
        wire.end()
      },
      onBreak: (error) => this.break(error),
    })
    if (this.#isPaused && !this.#isOver) wire.pause()
    this.#flush()
  }

  /** Nothing goes either way any more. */
  break(error: PlatformError): void {
    this.#wire = undefined
    this.#packer.clear()
    this.#tellEnd(error)
  }

  write(frame: Gathered): boolean {
    if (this.#isOver) return false
    const bytes = byteCountOf(frame)
    if (bytes > this.#frameBytesMax)
      throw new PlatformError(ERROR_CODES.tooLarge, `a frame of ${bytes} bytes is larger than the ${this.#frameBytesMax} that nodes take`)
    this.#packer.add(frame)
    this.#flushLater()
    this.#isFull ||= this.#packer.bytes >= WAITING_BYTES_MAX
    return !this.#isFull
  }

  end(error?: PlatformError): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#packer.end(error)
    this.#flushLater()
    // What still comes is thrown away, so that the end of the other side can come through.
    this.#wire?.resume()
  }

  pause(): void {
    if (this.#isOver) return
    this.#isPaused = true
    this.#wire?.pause()
  }

  resume(): void {
    if (!this.#isPaused || this.#isOver) return
    this.#isPaused = false
    // Frames of the last message come first, and not within this call.
    if (!this.#isReading) this.#clock.endOfTurn(() => this.#goOn())
  }

  #goOn(): void {
    if (!this.#isPaused && !this.#isOver) this.#read()
  }

  #read(): void {
    this.#isReading = true
    try {
      while (!this.#isPaused && !this.#isOver) {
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
    if (this.#isPaused || this.#isOver) return
    if (this.#unpacker.end === undefined) this.#wire?.resume()
    else this.#close(this.#unpacker.end.error)
  }

  /** What has come cannot be used. */
  #refuse(error: PlatformError): void {
    if (this.#isOver) return
    this.end(error)
    this.#listener?.onEnd(error)
  }

  /** The other side has ended it: it reads nothing more. */
  #close(error: PlatformError | undefined): void {
    this.#packer.clear()
    this.#wire?.end()
    this.#wire = undefined
    this.#tellEnd(error)
  }

  #tellEnd(error: PlatformError | undefined): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#listener?.onEnd(error)
  }

  /** All that is written in a turn goes together. */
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
        if (this.#isOver) this.#wire.end()
        break
      }
      this.#isWriting = !this.#wire.write(message, this.#onWritten)
    }
    if (!this.#isFull || this.#isOver || this.#packer.bytes > WAITING_BYTES_MAX / 2) return
    this.#isFull = false
    this.#listener?.onDrain()
  }
}
