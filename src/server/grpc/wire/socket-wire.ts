// SPDX-License-Identifier: Apache-2.0
// Implements Wire over a dedicated socket, with credit-based flow control. The socket is read even while the listener is paused, so
// that keepalives still arrive and a dead peer is detected.

import type { Socket } from 'node:net'
import { InputCadence, URGENCY } from '#base/async/coalescing'
import { poll } from '#base/async/poller'
import { byteCountOf, type Gathered, isOnePiece, withoutPrefix } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import { malformed } from '#contract/proto/message-codec'
import { NO_BYTES } from '../grpc-call.ts'
import { WINDOW_BYTES } from '../grpc-options.ts'
import { ElementReader, encodeElement, KIND } from './socket-codec.ts'
import { decodeOutcome, encodeOutcome, OUTCOME_BYTES_MIN } from './status.ts'
import type { ClientWire, ServerWire, WireListener } from './wire.ts'

/** Each side sends a keepalive per tick. Ticks are counted instead of time, so a local stall is not mistaken for a silent peer. */
const KEEPALIVE_MS = 1_000
const SILENT_TICKS_MAX = 4
const CREDIT_BYTES = 4
/** Credit is returned at this threshold, and on every tick as the keepalive. */
const CREDIT_THRESHOLD_BYTES = WINDOW_BYTES / 4

/** Socket I/O that bypasses the Node.js stream layer. */
export interface DirectSocket {
  /** Calls `onData` for all input once the socket is resumed. A chunk is valid only during the call. */
  read(onData: (chunk: Buffer) => void): void
  /** Returns the number of bytes written, preserving order with earlier stream writes. The caller writes the rest to the stream. */
  write(bytes: Gathered): number
}

export interface SocketWireOptions {
  /** Applies in both directions. */
  readonly messageBytesMax: number
  readonly directSocket: (socket: Socket) => DirectSocket
  /** Creates the error for a broken connection. */
  readonly broken: (reason: string) => PlatformError
}

export class SocketWire implements ClientWire, ServerWire {
  receivedBytes = 0
  readonly #cadence = new InputCadence()
  readonly #socket: Socket
  readonly #direct: DirectSocket
  readonly #clock: Clock
  readonly #options: SocketWireOptions
  readonly #reader: ElementReader
  /** Undefined after the final callback. */
  #listener: WireListener | undefined
  #timer: Timer | undefined
  #silentTicks = 0
  /** Both sides start with the same value, and announce only changes. */
  #sentUrgency: number = URGENCY.lastHop
  #receivedUrgency: number = URGENCY.lastHop
  /** Message bytes sent for which no credit has been returned. */
  #inFlightBytes = 0
  /** Writers waiting for credit. */
  #blockedWriters: (() => void)[] = []
  /** Message bytes delivered since credit was last returned. */
  #consumedBytes = 0
  /** Messages received but not yet delivered because of a pause. */
  readonly #backlog: Buffer[] = []
  #backlogBytes = 0
  #isPaused = false
  #hasEnded = false
  #hasPeerEnded = false
  #hasFailed = false

  /** The socket's handshake must be complete. */
  constructor(socket: Socket, clock: Clock, options: SocketWireOptions) {
    this.#socket = socket
    this.#direct = options.directSocket(socket)
    this.#clock = clock
    this.#options = options
    this.#reader = new ElementReader(options.messageBytesMax, (kind, bytes) => this.#onElement(kind, bytes))
    let reason = 'the other node closed the connection'
    socket.on('error', ({ message }) => {
      reason = message
    })
    socket.on('end', () => socket.destroy())
    socket.on('close', () => {
      this.#timer?.cancel()
      // After a normal end, unread messages may still be buffered.
      if (!this.#hasPeerEnded) this.#break(options.broken(reason))
    })
    this.#timer = poll(clock, KEEPALIVE_MS, this.#tick)
  }

  get isSilent(): boolean {
    return this.#silentTicks > 1
  }

  listen(listener: WireListener): void {
    this.#listener = listener
    this.#direct.read(this.#read)
    this.#socket.resume()
  }

  write(message: Gathered, written: () => void): boolean {
    this.#announceUrgency()
    this.#inFlightBytes += byteCountOf(message)
    return this.#send(KIND.message, message, written) && this.#hasCreditOrWait(written)
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#clock.endOfTurn(() => this.#deliverBacklog())
  }

  accept(): void {
    this.#send(KIND.accepted, NO_BYTES)
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#send(KIND.end, NO_BYTES)
    if (this.#hasPeerEnded) this.#socket.end()
  }

  cancel(): void {
    this.#listener = undefined
    this.#socket.destroy()
  }

  /** Keeps reading and discarding: unread input would turn the close into a TCP reset, and the peer could lose the error. */
  fail(error: PlatformError): void {
    this.#listener = undefined
    this.#send(KIND.failure, encodeOutcome(error))
    this.#hasFailed = true
    this.#socket.resume().end()
  }

  #announceUrgency(): void {
    const urgency = this.#clock.coalescer?.peerUrgency ?? this.#sentUrgency
    if (urgency === this.#sentUrgency) return
    this.#sentUrgency = urgency
    this.#send(KIND.urgency, Buffer.of(urgency))
  }

  /** Returns true if the element was fully written. Otherwise calls `written` later, as `Wire.write` specifies. */
  #send(kind: number, bytes: Gathered, written?: () => void): boolean {
    if (!this.#socket.writable) return false
    const element = encodeElement(kind, bytes)
    const taken = this.#direct.write(element)
    if (taken === byteCountOf(element)) return true
    this.#writeBuffered(withoutPrefix(isOnePiece(element) ? [element] : element, taken), written)
    return false
  }

  /** Writes all pieces in one system call. */
  #writeBuffered(pieces: readonly Buffer[], written: (() => void) | undefined): void {
    const onFlushed = (error?: Error | null): void => {
      if (error == null && written !== undefined && this.#hasCreditOrWait(written)) written()
    }
    const socket = this.#socket
    socket.cork()
    for (let at = 0; at < pieces.length; at++) socket.write(pieces[at] as Buffer, at === pieces.length - 1 ? onFlushed : undefined)
    socket.uncork()
  }

  /** Returns false if the window is full, and then calls `written` when credit arrives. */
  #hasCreditOrWait(written: () => void): boolean {
    if (this.#inFlightBytes < WINDOW_BYTES) return true
    this.#blockedWriters.push(written)
    return false
  }

  #break(error: PlatformError): void {
    const listener = this.#listener
    this.cancel()
    listener?.onBreak(error)
  }

  /** Fails the stream after a protocol violation by the peer. */
  #refuse(error: PlatformError): void {
    const listener = this.#listener
    this.fail(error)
    listener?.onBreak(error)
  }

  readonly #read = (chunk: Buffer): void => {
    if (this.#hasFailed) return
    this.#silentTicks = 0
    this.receivedBytes += chunk.length
    this.#clock.coalescer?.noteInput(this.#cadence, undefined, this.#receivedUrgency)
    const refusal = this.#reader.add(chunk)
    if (refusal !== undefined) this.#refuse(refusal)
  }

  #onElement(kind: number, bytes: Buffer): void {
    if (kind === KIND.message) this.#onMessage(bytes)
    else if (kind === KIND.credit && bytes.length === CREDIT_BYTES) this.#onCredit(bytes.readUInt32BE())
    else if (kind === KIND.urgency && bytes.length === 1) this.#receivedUrgency = Math.min(bytes.readUInt8(), URGENCY.client - 1)
    else if (kind === KIND.accepted) this.#listener?.onAccepted?.()
    else if (kind === KIND.end) {
      this.#hasPeerEnded = true
      if (this.#hasEnded) this.#socket.end()
      this.#deliverBacklog()
    } else if (kind === KIND.failure && bytes.length >= OUTCOME_BYTES_MIN)
      this.#break(decodeOutcome(bytes) ?? this.#options.broken('the other node aborted it'))
    else this.#refuse(malformed(`a stream has an element of kind ${kind} with ${bytes.length} bytes`))
  }

  #onMessage(message: Buffer): void {
    if (!this.#isPaused && this.#backlog.length === 0) this.#deliver(message)
    else if (this.#backlogBytes > 2 * WINDOW_BYTES) this.#refuse(malformed('a stream exceeded its flow-control window'))
    else {
      this.#backlog.push(message)
      this.#backlogBytes += message.length
    }
  }

  #onCredit(bytes: number): void {
    this.#inFlightBytes -= bytes
    if (this.#inFlightBytes >= WINDOW_BYTES) return
    for (const written of this.#blockedWriters.splice(0)) written()
  }

  #deliver(message: Buffer): void {
    this.#consumedBytes += message.length
    if (this.#consumedBytes >= CREDIT_THRESHOLD_BYTES) this.#sendCredit()
    this.#listener?.onMessage(message)
  }

  #deliverBacklog(): void {
    let delivered = 0
    while (!this.#isPaused && delivered < this.#backlog.length) {
      const message = this.#backlog[delivered++] as Buffer
      this.#backlogBytes -= message.length
      this.#deliver(message)
    }
    this.#backlog.splice(0, delivered)
    if (this.#isPaused || !this.#hasPeerEnded) return
    const listener = this.#listener
    this.#listener = undefined
    listener?.onEnd()
  }

  #sendCredit(): void {
    const credit = Buffer.allocUnsafe(CREDIT_BYTES)
    credit.writeUInt32BE(this.#consumedBytes)
    this.#consumedBytes = 0
    this.#send(KIND.credit, credit)
  }

  readonly #tick = (): void => {
    if (++this.#silentTicks > SILENT_TICKS_MAX) {
      this.#socket.destroy(new Error('the other node is silent'))
      return
    }
    this.#sendCredit()
    this.#timer = poll(this.#clock, KEEPALIVE_MS, this.#tick)
  }
}
