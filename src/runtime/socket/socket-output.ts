// SPDX-License-Identifier: Apache-2.0
// What is written to a socket and waits for its peer. It is handed to Node in pieces, because Node tells only when all of a write is done: a large message
// to a slow client would look as if the client took nothing.
import type { Socket } from 'node:net'
import { descriptorOf, writeAtOnce } from './socket-descriptor.ts'

/** A client that takes 10 KB a second has taken one of these in the shortest time after which it may be given up. */
const PIECE_BYTES = 64 * 1024
/** Of sockets that are written to by `writeAll`: their peers fetch megabytes at a time, and each piece is a system call. */
const BULK_PIECE_BYTES = 1024 * 1024

export class SocketOutput {
  readonly #socket: Socket
  readonly #descriptor: number
  /** Not handed over yet: `#waiting[#next]` from `#offset` on, and all after it. */
  #waiting: Buffer[] = []
  #next = 0
  #offset = 0
  #waitingBytes = 0
  #pieceBytes = PIECE_BYTES

  constructor(socket: Socket) {
    this.#socket = socket
    this.#descriptor = descriptorOf(socket)
  }

  get queuedBytes(): number {
    return this.#waitingBytes + this.#socket.writableLength
  }

  /** Only while the socket is writable: once it is closed, its descriptor may be another one's. */
  write(bytes: Buffer): void {
    if (this.#waitingBytes === 0 && bytes.length <= PIECE_BYTES && this.#socket.writableLength === 0) {
      const taken = writeAtOnce(this.#descriptor, bytes)
      if (taken < bytes.length) this.#socket.write(taken === 0 ? bytes : bytes.subarray(taken))
      return
    }
    this.#waiting.push(bytes)
    this.#waitingBytes += bytes.length
    this.pump()
  }

  writeAll(buffers: readonly Buffer[]): void {
    this.#pieceBytes = BULK_PIECE_BYTES
    this.writeTogether(buffers)
  }

  /** As `write` for each, but a piece may have parts of several. */
  writeTogether(buffers: readonly Buffer[]): void {
    for (const bytes of buffers) {
      this.#waiting.push(bytes)
      this.#waitingBytes += bytes.length
    }
    this.pump()
  }

  /** The socket has room: hands over what it takes at once, and one piece more. */
  pump(): void {
    while (this.#waitingBytes > 0 && this.#socket.writableLength === 0 && this.#socket.writable) this.#writePiece(this.#pieceBytes)
  }

  /** Hands over all that waits, and closes after it. */
  end(): void {
    if (this.#waitingBytes > 0 && this.#socket.writable) this.#writePiece(Number.POSITIVE_INFINITY)
    this.#socket.end()
  }

  /** The socket is closed: nobody gets what waits, and whoever still knows the channel need not keep it. */
  discard(): void {
    this.#waiting = []
    this.#waitingBytes = 0
  }

  /** Small buffers leave together: one system call each would be dear. */
  #writePiece(bytesMax: number): void {
    this.#socket.cork()
    for (let room = bytesMax; room > 0 && this.#waitingBytes > 0; ) {
      const bytes = this.#waiting[this.#next] as Buffer
      const end = Math.min(bytes.length, this.#offset + room)
      const piece = bytes.subarray(this.#offset, end)
      room -= piece.length
      this.#waitingBytes -= piece.length
      this.#offset = end
      if (end === bytes.length) this.#advance()
      this.#socket.write(piece)
    }
    this.#socket.uncork()
  }

  #advance(): void {
    this.#offset = 0
    this.#next++
    if (this.#next < this.#waiting.length && this.#next < CLOSE_UP_COUNT) return
    this.#waiting = this.#waiting.slice(this.#next)
    this.#next = 0
  }
}

/** Buffers that are held after they have been written, at most. */
const CLOSE_UP_COUNT = 64
