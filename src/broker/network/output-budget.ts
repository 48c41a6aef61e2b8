// SPDX-License-Identifier: Apache-2.0
// Bounds the total size of all socket write queues. Each queue may be as large as the remaining budget, so the longest queues hit the
// limit first, and the limit falls as more clients lag. Clients that keep up have short queues anyway.

export class OutputBudget {
  #bytesMax: number
  #queuedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  set bytesMax(bytes: number) {
    this.#bytesMax = bytes
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** The current limit per socket; 0 or less when the budget is exhausted. */
  get queueBytesMax(): number {
    return this.#bytesMax - this.#queuedBytes
  }

  /** The queue of a socket has grown or shrunk. */
  change(bytes: number): void {
    this.#queuedBytes += bytes
  }
}
