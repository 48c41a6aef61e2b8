// SPDX-License-Identifier: Apache-2.0
// Counts the sockets of all listeners, so that clients do not take the descriptors that files need.
import type { Socket } from 'node:net'
import { YoungGeneration } from '../node-memory.ts'

/** The young generation is held each time the socket count's peak rises by this much. */
const GROWTH_STEP = 128

export class SocketCount {
  readonly #max: number
  readonly #young: Pick<YoungGeneration, 'hold'>
  #open = 0
  #nextStep = GROWTH_STEP

  constructor(max: number, young: Pick<YoungGeneration, 'hold'> = new YoungGeneration()) {
    this.#young = young
    this.#max = max
  }

  /** At the limit, closes the socket and returns false. */
  admit(socket: Socket): boolean {
    if (this.#open >= this.#max) {
      socket.destroy()
      return false
    }
    this.#open++
    if (this.#open === this.#nextStep) {
      this.#nextStep += GROWTH_STEP
      this.#young.hold()
    }
    socket.on('close', this.#closed)
    return true
  }

  /** One function for all sockets. */
  readonly #closed = (): void => {
    this.#open--
  }
}
