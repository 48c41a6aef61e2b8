// SPDX-License-Identifier: Apache-2.0
// A socket's write queue. Output goes to Node in pieces because Node only reports complete writes: a slow client reading a large
// message would otherwise look stalled.
import type { Socket } from 'node:net'
import { descriptorOf, writeAtOnce } from './socket-descriptor.ts'

/** Small enough that a client reading 10 KB/s shows progress before it counts as stalled. */
const PIECE_BYTES = 64 * 1024
/** For sockets that use `writeAll`, whose peers fetch megabytes at a time. Each piece is a system call. */
const BULK_PIECE_BYTES = 1024 * 1024

export class SocketOutput {
  readonly #socket: Socket
  readonly #descriptor: number
  /** Unsent data starts at `#offset` in `#waiting[#next]`. */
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

  /** The socket must be writable: a closed socket's descriptor may have been reused. */
  write(bytes: Buffer, length = bytes.length): void {
    if (this.#waitingBytes === 0 && length <= PIECE_BYTES && this.#socket.writableLength === 0) {
      const taken = writeAtOnce(this.#descriptor, bytes, length)
      if (taken < length) this.#socket.write(bytes.subarray(taken, length))
      return
    }
    this.#waiting.push(bytes.subarray(0, length))
    this.#waitingBytes += length
    this.pump()
  }

  writeAll(buffers: readonly Buffer[]): void {
    this.#pieceBytes = BULK_PIECE_BYTES
    this.writeTogether(buffers)
  }

  /** Like `write` for each buffer, but coalesces them. */
  writeTogether(buffers: readonly Buffer[]): void {
    for (const bytes of buffers) {
      this.#waiting.push(bytes)
      this.#waitingBytes += bytes.length
    }
    this.pump()
  }

  /** Writes pieces until the socket starts to buffer. */
  pump(): void {
    while (this.#waitingBytes > 0 && this.#socket.writableLength === 0 && this.#socket.writable) this.#writePiece(this.#pieceBytes)
  }

  /** Flushes the queue and half-closes. */
  end(): void {
    if (this.#waitingBytes > 0 && this.#socket.writable) this.#writePiece(Number.POSITIVE_INFINITY)
    this.#socket.end()
  }

  /** Releases the queue after close, since the channel may still be referenced. */
  discard(): void {
    this.#waiting = []
    this.#waitingBytes = 0
  }

  /** Corks the socket so that small buffers share one system call. */
  #writePiece(bytesMax: number): void {
    this.#socket.cork()
    for (let remaining = bytesMax; remaining > 0 && this.#waitingBytes > 0; ) {
      const bytes = this.#waiting[this.#next] as Buffer
      const end = Math.min(bytes.length, this.#offset + remaining)
      const piece = bytes.subarray(this.#offset, end)
      remaining -= piece.length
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
    if (this.#next < this.#waiting.length && this.#next < COMPACT_THRESHOLD) return
    this.#waiting = this.#waiting.slice(this.#next)
    this.#next = 0
  }
}

/** Written buffers that may accumulate before the queue is compacted. */
const COMPACT_THRESHOLD = 64
