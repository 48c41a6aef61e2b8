// SPDX-License-Identifier: Apache-2.0
// Starts the packs that are due in one archive. Small external packs that have queued up start together, as a wave: their payloads lie in
// the same intake objects, and concurrent reads of an object share a request (D-2873).
import { Semaphore } from '#base/async/semaphore'

/** Each wave needs twice its size in memory. */
const WAVES_AT_ONCE = 2
/** The waves leave half of the payload resolver's capacity to clients. */
const WAVE = { packsMax: 256, bytesMax: 16 * 1024 * 1024 } as const

interface Wave {
  readonly packs: (() => Promise<void>)[]
  bytes: number
}

export class PackWaves {
  readonly #slots = new Semaphore(WAVES_AT_ONCE)
  /** The newest wave, until it starts. */
  #forming: Wave | undefined

  alone<Result>(pack: () => Promise<Result>): Promise<Result> {
    return this.#slots.run(pack)
  }

  together<Result>(bytes: number, pack: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const start = (): Promise<void> => pack().then(resolve, reject)
      const wave = this.#forming
      if (wave === undefined || wave.packs.length === WAVE.packsMax || wave.bytes + bytes > WAVE.bytesMax)
        this.#enqueue({ packs: [start], bytes })
      else {
        wave.packs.push(start)
        wave.bytes += bytes
      }
    })
  }

  #enqueue(wave: Wave): void {
    this.#forming = wave
    void this.#slots.run(() => {
      if (this.#forming === wave) this.#forming = undefined
      return Promise.all(wave.packs.map((start) => start()))
    })
  }
}
