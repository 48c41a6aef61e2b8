// SPDX-License-Identifier: Apache-2.0
// An asynchronous mutex: runs tasks one at a time, in call order.

export class Mutex {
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
