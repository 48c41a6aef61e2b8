// SPDX-License-Identifier: Apache-2.0
// Sends one traffic class of Raft frames to one peer, with a bounded queue and automatic reconnection. Each class has its own
// connection to avoid head-of-line blocking.

import { must } from '#base/assert'
import type { Backoff } from '#base/async/backoff'
import { byteCountOf, type Gathered } from '#base/binary/gathered'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { GrpcLink } from './grpc-link.ts'
import { encodeFrames } from './wire/peer-codec.ts'
import type { ClientWire } from './wire/wire.ts'

export const FRAMES_CALL = 'Peer/Frames'

/** Queued frames are packed into messages of about this size. */
const MESSAGE_BYTES = 256 * 1024
/** Limit on pending writes. The rest stays in the queue, where it is bounded and can be batched. */
const WRITTEN_BYTES_MAX = 1024 * 1024

export interface FrameSenderOptions {
  readonly queueBytesMax: number
  /** Makes one attempt. */
  readonly connect: () => Promise<GrpcLink>
  /** A frame may have been lost. */
  readonly onLoss: () => void
  /** The stream could not be opened, or has broken. */
  readonly onFailure: (error: PlatformError) => void
}

export class FrameSender {
  readonly #clock: Clock
  readonly #backoff: Backoff
  readonly #options: FrameSenderOptions
  #queue: Gathered[] = []
  #queuedBytes = 0
  #writtenBytes = 0
  /** The callers of `whenDrained`, oldest first. */
  readonly #waiting = new Set<{ readonly bytes: number; readonly send: () => void }>()
  #isFlushing = false
  /** The most recently opened stream. */
  #opening: ClientWire | undefined
  /** That stream once the peer has accepted it. */
  #stream: ClientWire | undefined
  /** The incarnation that the last stream went to. */
  #bootEpoch: number | undefined
  #retry: Timer | undefined
  #isClosed = false

  constructor(clock: Clock, backoff: Backoff, options: FrameSenderOptions) {
    this.#clock = clock
    this.#backoff = backoff
    this.#options = options
    this.#open()
  }

  /** Whether the stream is open and the peer's keepalives arrive. */
  get isResponsive(): boolean {
    return this.#stream !== undefined && this.#stream.isSilent !== true
  }

  /** Drops the frame if the queue is full. An empty queue accepts a frame of any size. */
  send(frame: Gathered): void {
    const bytes = byteCountOf(frame)
    if (this.#queuedBytes > 0 && this.#queuedBytes + bytes > this.#options.queueBytesMax) {
      this.#options.onLoss()
      return
    }
    this.#queue.push(frame)
    this.#queuedBytes += bytes
    this.#flushLater()
  }

  /** Leaves half of the queue to the senders that cannot wait. */
  isCongested(bytes: number): boolean {
    return this.#queuedBytes > 0 && this.#queuedBytes + bytes > this.#options.queueBytesMax / 2
  }

  /** See `PeerTransport.whenDrained`. */
  whenDrained(bytes: number, send: () => void): void {
    if (this.#stream === undefined) send()
    else this.#waiting.add({ bytes, send })
    this.#flushLater()
  }

  close(): void {
    this.#isClosed = true
    this.#retry?.cancel()
    this.#opening?.cancel()
    this.#stream = undefined
    this.#drop()
    this.#admit(Number.POSITIVE_INFINITY)
  }

  #open(): void {
    this.#connect().catch((error: unknown) => this.#fail(error))
  }

  async #connect(): Promise<void> {
    const link = await this.#options.connect()
    if (this.#isClosed) {
      link.close()
      return
    }
    // Frames queued for a previous incarnation must not reach the restarted peer.
    if (this.#bootEpoch !== undefined && this.#bootEpoch !== link.peer.bootEpoch && this.#drop()) this.#options.onLoss()
    this.#bootEpoch = link.peer.bootEpoch
    const wire = await link.wire(FRAMES_CALL)
    if (this.#isClosed) wire.cancel()
    else this.#attach(wire)
  }

  #attach(wire: ClientWire): void {
    this.#opening = wire
    wire.listen({
      onAccepted: () => {
        this.#backoff.reset()
        this.#writtenBytes = 0
        this.#stream = wire
        this.#flush()
      },
      onMessage: () => undefined,
      onEnd: () => {
        wire.cancel()
        this.#fail(new PlatformError(ERROR_CODES.unreachable, 'the other node ended the stream of frames'))
      },
      onBreak: (error) => this.#fail(error),
    })
  }

  #fail(error: unknown): void {
    if (this.#isClosed) return
    if (!isPlatformError(error)) throw error
    this.#stream = undefined
    this.#drop()
    this.#options.onLoss()
    this.#admit(Number.POSITIVE_INFINITY)
    this.#options.onFailure(error)
    this.#retry = this.#clock.after(this.#backoff.next(), () => this.#open())
  }

  /** Empties the queue and returns whether it held any frames. */
  #drop(): boolean {
    const wasEmpty = this.#queue.length === 0
    this.#queue = []
    this.#queuedBytes = 0
    return !wasEmpty
  }

  #flushLater(): void {
    if (this.#stream === undefined || this.#isFlushing) return
    this.#isFlushing = true
    this.#clock.endOfJob(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushing = false
    const stream = this.#stream
    while (stream !== undefined && this.#queue.length > 0 && this.#writtenBytes < WRITTEN_BYTES_MAX) {
      const message = encodeFrames(this.#take())
      const bytes = byteCountOf(message)
      if (!stream.write(message, () => this.#written(stream, bytes))) this.#writtenBytes += bytes
    }
    if (this.#waiting.size === 0 || this.#writtenBytes >= WRITTEN_BYTES_MAX) return
    this.#admit(MESSAGE_BYTES)
    // The admitted callers may turn out to have nothing to send.
    if (this.#waiting.size > 0) this.#clock.after(0, () => this.#flushLater())
  }

  #admit(bytesMax: number): void {
    let bytes = 0
    for (const waiter of this.#waiting) {
      if (bytes >= bytesMax) return
      this.#waiting.delete(waiter)
      bytes += waiter.bytes
      waiter.send()
    }
  }

  #written(stream: ClientWire, bytes: number): void {
    if (this.#stream !== stream) return
    this.#writtenBytes -= bytes
    if (!this.#isFlushing) this.#flush()
  }

  /** Dequeues the frames for one message, at least one. */
  #take(): readonly Gathered[] {
    let count = 0
    let bytes = 0
    do bytes += byteCountOf(must(this.#queue[count++], 'the queue is not empty'))
    while (count < this.#queue.length && bytes < MESSAGE_BYTES)
    this.#queuedBytes -= bytes
    return this.#queue.splice(0, count)
  }
}
