// SPDX-License-Identifier: Apache-2.0
// Counts the sockets of all listeners, so that clients do not take the descriptors that files need.
import type { Socket } from 'node:net'
import { YoungGeneration } from '../node-memory.ts'

/** The crowd counts as growing when it has so many sockets more than ever before. */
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

  /** False when there are too many: the socket is closed. */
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
