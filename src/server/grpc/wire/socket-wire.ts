// SPDX-License-Identifier: Apache-2.0
// Implements Wire over a dedicated socket, with credit-based flow control. The socket is read even while the listener is paused, so
// that keepalives still arrive and a dead peer is detected.

import type { Socket } from 'node:net'
import { byteCountOf, type Gathered, isOnePiece, withoutPrefix } from '#base/binary/gathered'
import type { PlatformError } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import { malformed } from '#contract/proto/message-codec'
import { NO_BYTES } from '../grpc-call.ts'
import { WINDOW_BYTES } from '../grpc-options.ts'
import { ElementReader, encodeElement, KIND } from './socket-codec.ts'
import { decodeOutcome, encodeOutcome, OUTCOME_BYTES_MIN } from './status.ts'
import type { CallerWire, ServedWire, WireListener } from './wire.ts'

/** Each side sends a keepalive per tick. Ticks are counted instead of time, so a local stall is not mistaken for a silent peer. */
const LOOK_MS = 1_000
const SILENT_LOOKS_MAX = 4
const ROOM_BYTES = 4
/** Credit is returned at this threshold, and on every tick as the keepalive. */
const REPORTED_BYTES = WINDOW_BYTES / 4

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

export class SocketWire implements CallerWire, ServedWire {
  readonly #socket: Socket
  readonly #direct: DirectSocket
  readonly #clock: Clock
  readonly #options: SocketWireOptions
  readonly #reader: ElementReader
  /** Undefined after the final callback. */
  #listener: WireListener | undefined
  #timer: Timer | undefined
  #silentLooks = 0
  /** Message bytes sent for which no credit has been returned. */
  #unreportedBytes = 0
  /** Writers waiting for credit. */
  #held: (() => void)[] = []
  /** Message bytes delivered since credit was last returned. */
  #takenBytes = 0
  /** Messages received but not yet delivered because of a pause. */
  readonly #waiting: Buffer[] = []
  #waitingBytes = 0
  #isPaused = false
  #hasEnded = false
  #hasOtherEnded = false
  #hasFailed = false

  /** The socket's handshake must be complete. */
  constructor(socket: Socket, clock: Clock, options: SocketWireOptions) {
    this.#socket = socket
    this.#direct = options.directSocket(socket)
    this.#clock = clock
    this.#options = options
    this.#reader = new ElementReader(options.messageBytesMax, (kind, bytes) => this.#take(kind, bytes))
    let reason = 'the other node closed the connection'
    socket.on('error', ({ message }) => {
      reason = message
    })
    socket.on('end', () => socket.destroy())
    socket.on('close', () => {
      this.#timer?.cancel()
      // After a normal end, unread messages may still be buffered.
      if (!this.#hasOtherEnded) this.#break(options.broken(reason))
    })
    this.#timer = clock.after(LOOK_MS, this.#look)
  }

  get isSilent(): boolean {
    return this.#silentLooks > 1
  }

  listen(listener: WireListener): void {
    this.#listener = listener
    this.#direct.read(this.#read)
    this.#socket.resume()
  }

  write(message: Gathered, written: () => void): boolean {
    this.#unreportedBytes += byteCountOf(message)
    return this.#say(KIND.message, message, written) && this.#hasRoomOrHolds(written)
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#clock.endOfTurn(() => this.#tellWaiting())
  }

  accept(): void {
    this.#say(KIND.accepted, NO_BYTES)
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#say(KIND.end, NO_BYTES)
    if (this.#hasOtherEnded) this.#socket.end()
  }

  cancel(): void {
    this.#listener = undefined
    this.#socket.destroy()
  }

  /** Keeps reading and discarding: unread input would turn the close into a TCP reset, and the peer could lose the error. */
  fail(error: PlatformError): void {
    this.#listener = undefined
    this.#say(KIND.failure, encodeOutcome(error))
    this.#hasFailed = true
    this.#socket.resume().end()
  }

  /** Returns true if the element was fully written. Otherwise calls `written` later, as `Wire.write` specifies. */
  #say(kind: number, bytes: Gathered, written?: () => void): boolean {
    if (!this.#socket.writable) return false
    const element = encodeElement(kind, bytes)
    const taken = this.#direct.write(element)
    if (taken === byteCountOf(element)) return true
    this.#giveToStream(withoutPrefix(isOnePiece(element) ? [element] : element, taken), written)
    return false
  }

  /** Writes all pieces in one system call. */
  #giveToStream(pieces: readonly Buffer[], written: (() => void) | undefined): void {
    const left = (error?: Error | null): void => {
      if (error == null && written !== undefined && this.#hasRoomOrHolds(written)) written()
    }
    const socket = this.#socket
    socket.cork()
    for (let at = 0; at < pieces.length; at++) socket.write(pieces[at] as Buffer, at === pieces.length - 1 ? left : undefined)
    socket.uncork()
  }

  /** Returns false if the window is full, and then calls `written` when credit arrives. */
  #hasRoomOrHolds(written: () => void): boolean {
    if (this.#unreportedBytes < WINDOW_BYTES) return true
    this.#held.push(written)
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
    this.#silentLooks = 0
    const refusal = this.#reader.add(chunk)
    if (refusal !== undefined) this.#refuse(refusal)
  }

  #take(kind: number, bytes: Buffer): void {
    if (kind === KIND.message) this.#takeMessage(bytes)
    else if (kind === KIND.room && bytes.length === ROOM_BYTES) this.#takeRoom(bytes.readUInt32BE())
    else if (kind === KIND.accepted) this.#listener?.onAccepted?.()
    else if (kind === KIND.end) {
      this.#hasOtherEnded = true
      if (this.#hasEnded) this.#socket.end()
      this.#tellWaiting()
    } else if (kind === KIND.failure && bytes.length >= OUTCOME_BYTES_MIN)
      this.#break(decodeOutcome(bytes) ?? this.#options.broken('the other node aborted it'))
    else this.#refuse(malformed(`a stream has an element of kind ${kind} with ${bytes.length} bytes`))
  }

  #takeMessage(message: Buffer): void {
    if (!this.#isPaused && this.#waiting.length === 0) this.#tell(message)
    else if (this.#waitingBytes > 2 * WINDOW_BYTES) this.#refuse(malformed('a stream exceeded its flow-control window'))
    else {
      this.#waiting.push(message)
      this.#waitingBytes += message.length
    }
  }

  #takeRoom(bytes: number): void {
    this.#unreportedBytes -= bytes
    if (this.#unreportedBytes >= WINDOW_BYTES) return
    for (const written of this.#held.splice(0)) written()
  }

  #tell(message: Buffer): void {
    this.#takenBytes += message.length
    if (this.#takenBytes >= REPORTED_BYTES) this.#reportRoom()
    this.#listener?.onMessage(message)
  }

  #tellWaiting(): void {
    let told = 0
    while (!this.#isPaused && told < this.#waiting.length) {
      const message = this.#waiting[told++] as Buffer
      this.#waitingBytes -= message.length
      this.#tell(message)
    }
    this.#waiting.splice(0, told)
    if (this.#isPaused || !this.#hasOtherEnded) return
    const listener = this.#listener
    this.#listener = undefined
    listener?.onEnd()
  }

  #reportRoom(): void {
    const room = Buffer.allocUnsafe(ROOM_BYTES)
    room.writeUInt32BE(this.#takenBytes)
    this.#takenBytes = 0
    this.#say(KIND.room, room)
  }

  readonly #look = (): void => {
    if (++this.#silentLooks > SILENT_LOOKS_MAX) {
      this.#socket.destroy(new Error('the other node is silent'))
      return
    }
    this.#reportRoom()
    this.#timer = this.#clock.after(LOOK_MS, this.#look)
  }
}
