// SPDX-License-Identifier: Apache-2.0
// Lets work begin in the order of its arrival while its number and its bytes stay below limits.

interface Waiter {
  readonly bytes: number
  readonly admit: () => void
  readonly refuse: (error: Error) => void
  next: Waiter | undefined
}

export class Gate {
  readonly #countMax: number
  readonly #bytesMax: number
  #count = 0
  #bytes = 0
  #first: Waiter | undefined
  #last: Waiter | undefined
  #waitingCount = 0

  /** Work of more than `bytesMax` runs alone. */
  constructor({ countMax, bytesMax = Number.POSITIVE_INFINITY }: { readonly countMax: number; readonly bytesMax?: number }) {
    this.#countMax = countMax
    this.#bytesMax = bytesMax
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  async run<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    if (this.#first !== undefined || !this.#take(bytes)) await this.#wait(bytes)
    try {
      return await work()
    } finally {
      this.#count--
      this.#bytes -= bytes
      while (this.#first !== undefined && this.#take(this.#first.bytes)) this.#shift(this.#first).admit()
    }
  }

  /** Work that has not begun rejects with the error. */
  refuseWaiting(error: Error): void {
    while (this.#first !== undefined) this.#shift(this.#first).refuse(error)
  }

  #take(bytes: number): boolean {
    if (this.#count > 0 && (this.#count >= this.#countMax || this.#bytes + bytes > this.#bytesMax)) return false
    this.#count++
    this.#bytes += bytes
    return true
  }

  #wait(bytes: number): Promise<void> {
    return new Promise((admit, refuse) => {
      const waiter: Waiter = { bytes, admit, refuse, next: undefined }
      if (this.#last === undefined) this.#first = waiter
      else this.#last.next = waiter
      this.#last = waiter
      this.#waitingCount++
    })
  }

  #shift(first: Waiter): Waiter {
    this.#first = first.next
    if (first.next === undefined) this.#last = undefined
    this.#waitingCount--
    return first
  }
}
