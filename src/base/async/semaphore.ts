// SPDX-License-Identifier: Apache-2.0
// A FIFO semaphore that limits concurrent work by count and optionally by bytes.

export interface AcquireOptions {
  /** What the work counts towards `bytesMax`. */
  readonly bytes?: number
  /** Aborts the wait. Work that has started keeps its slot until it ends. */
  readonly signal?: AbortSignal
}

/** A doubly linked list node, so that any of 100,000 waiters can abort in constant time. */
interface Waiter {
  readonly bytes: number
  readonly admit: () => void
  readonly refuse: (reason: unknown) => void
  readonly signal: AbortSignal | undefined
  readonly onAbort: () => void
  previous: Waiter | undefined
  next: Waiter | undefined
}

export class Semaphore {
  readonly #countMax: number
  readonly #bytesMax: number
  #count = 0
  #bytes = 0
  #first: Waiter | undefined
  #last: Waiter | undefined
  #waitingCount = 0

  /** Work of more than `bytesMax` runs alone. */
  constructor(countMax: number, { bytesMax = Number.POSITIVE_INFINITY }: { readonly bytesMax?: number } = {}) {
    this.#countMax = countMax
    this.#bytesMax = bytesMax
  }

  get waitingCount(): number {
    return this.#waitingCount
  }

  /** `work` must not wait for other work on the same semaphore, or it may deadlock. */
  async run<T>(work: () => Promise<T>, { bytes = 0, signal }: AcquireOptions = {}): Promise<T> {
    signal?.throwIfAborted()
    if (this.#first !== undefined || !this.#tryAcquire(bytes)) await this.#wait(bytes, signal)
    try {
      signal?.throwIfAborted()
      return await work()
    } finally {
      this.#count--
      this.#bytes -= bytes
      this.#admitWaiting()
    }
  }

  /** Rejects all waiters. Running work is unaffected. */
  refuseWaiting(error: Error): void {
    while (this.#first !== undefined) this.#remove(this.#first).refuse(error)
  }

  #tryAcquire(bytes: number): boolean {
    if (this.#count > 0 && (this.#count >= this.#countMax || this.#bytes + bytes > this.#bytesMax)) return false
    this.#count++
    this.#bytes += bytes
    return true
  }

  #admitWaiting(): void {
    while (this.#first !== undefined && this.#tryAcquire(this.#first.bytes)) this.#remove(this.#first).admit()
  }

  #wait(bytes: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((admit, refuse) => {
      const onAbort = (): void => {
        this.#remove(waiter).refuse(signal?.reason)
        // Smaller work queued behind this waiter may fit now.
        this.#admitWaiting()
      }
      const waiter: Waiter = { bytes, admit, refuse, signal, onAbort, previous: this.#last, next: undefined }
      if (this.#last === undefined) this.#first = waiter
      else this.#last.next = waiter
      this.#last = waiter
      this.#waitingCount++
      signal?.addEventListener('abort', onAbort)
    })
  }

  #remove(waiter: Waiter): Waiter {
    const { previous, next, signal, onAbort } = waiter
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
    this.#waitingCount--
    signal?.removeEventListener('abort', onAbort)
    return waiter
  }
}
