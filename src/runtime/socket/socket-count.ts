// SPDX-License-Identifier: Apache-2.0
// Counts the sockets of all listeners, so that clients do not take the descriptors that files need.
import type { Socket } from 'node:net'

export class SocketCount {
  readonly #max: number
  #open = 0

  constructor(max: number) {
    this.#max = max
  }

  /** False when there are too many: the socket is closed. */
  admit(socket: Socket): boolean {
    if (this.#open >= this.#max) {
      socket.destroy()
      return false
    }
    this.#open++
    socket.on('close', this.#closed)
    return true
  }

  /** One function for all sockets. */
  readonly #closed = (): void => {
    this.#open--
  }
}
