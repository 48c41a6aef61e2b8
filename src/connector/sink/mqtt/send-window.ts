// SPDX-License-Identifier: Apache-2.0
// Limits in-flight messages to the remote broker's Receive Maximum [MQTT-3.3.4-9].

export class SendWindow {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(size: number) {
    this.#free = size
  }

  /** Sends in call order as slots become free. `send` resolves on acknowledgement. */
  async pass(send: () => Promise<unknown>): Promise<void> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      await send()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}
