// SPDX-License-Identifier: Apache-2.0
// One incarnation of a simulated process. Every port instance belongs to one, and becomes inactive when it ends.

export class Incarnation {
  readonly node: number
  readonly number: number
  #alive = true
  #pausedUntilUs = 0

  constructor(node: number, number: number) {
    this.node = node
    this.number = number
  }

  get alive(): boolean {
    return this.#alive
  }

  /** The virtual time until which the process's events are deferred: 0 while running, infinite for an open-ended pause. */
  get pausedUntilUs(): number {
    return this.#pausedUntilUs
  }

  end(): void {
    this.#alive = false
  }

  pauseUntil(timeUs: number): void {
    this.#pausedUntilUs = timeUs
  }

  /** The promise as this incarnation sees it: it stays pending for ever once the incarnation has ended. */
  guard<T>(operation: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      operation.then(
        (value) => {
          if (this.#alive) resolve(value)
        },
        (error: unknown) => {
          if (this.#alive) reject(error)
        },
      )
    })
  }
}

/** A promise that never settles, returned by the calls of a dead incarnation. */
export const never = <T>(): Promise<T> => new Promise<T>(() => {})
