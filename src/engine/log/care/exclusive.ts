// SPDX-License-Identifier: Apache-2.0
// Pieces of work that must not overlap: each begins when the one before has ended.

export class Exclusive {
  #last: Promise<unknown> = Promise.resolve()

  run<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(work)
    this.#last = done.then(
      () => undefined,
      () => undefined,
    )
    return done
  }
}
