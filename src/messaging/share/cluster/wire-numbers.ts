// SPDX-License-Identifier: Apache-2.0
// Assigns the numbers of groups or memberships, which have 32 bits on the wire. Clients that connect for each job can use them all
// within months. They then begin again at 1, and skip those that are still in use.

const NUMBER_MAX = 0xffff_ffff

export class WireNumbers {
  readonly #used = new Set<number>()
  #last: number

  constructor(last: number) {
    this.#last = last
  }

  take(): number {
    do this.#last = (this.#last % NUMBER_MAX) + 1
    while (this.#used.has(this.#last))
    this.#used.add(this.#last)
    return this.#last
  }

  release(number: number): void {
    this.#used.delete(number)
  }
}
