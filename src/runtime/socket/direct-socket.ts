// SPDX-License-Identifier: Apache-2.0
// Reads and writes a plain TCP peer socket directly, bypassing Node's stream layer.
import type { Socket } from 'node:net'
import type { Gathered } from '#base/binary/gathered'
import { descriptorOf, writeAtOnce } from './socket-descriptor.ts'
import { readShared, sharedReader } from './socket-input.ts'

export const directSocket = (socket: Socket): DirectSocket => new DirectSocket(socket)

class DirectSocket {
  readonly #socket: Socket
  readonly #descriptor: number

  constructor(socket: Socket) {
    this.#socket = socket
    this.#descriptor = descriptorOf(socket)
  }

  /** `onData` must not keep the chunk. */
  read(onData: (chunk: Buffer) => void): void {
    this.#socket.on('data', onData)
    if (!('encrypted' in this.#socket)) readShared(this.#socket, sharedReader(onData))
  }

  /** Returns the number of bytes written. */
  write(bytes: Gathered): number {
    return this.#socket.writable && this.#socket.writableLength === 0 ? writeAtOnce(this.#descriptor, bytes) : 0
  }
}
