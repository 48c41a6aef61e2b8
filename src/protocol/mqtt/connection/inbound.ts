// SPDX-License-Identifier: Apache-2.0
// Charges a connection's input to its scope after each chunk, and translates a pause into a paused socket.
import type { Channel } from '#base/port/network'
import type { ClientScope } from '#broker'

export class Inbound {
  readonly #channel: Channel
  readonly #connection: { resumeReading(): void }
  /** PUBLISH packets that are not charged yet. */
  #messages = 0
  #messageBytes = 0
  #held = false
  #isSuspended = false
  #ended = false

  constructor(channel: Channel, connection: { resumeReading(): void }) {
    this.#channel = channel
    this.#connection = connection
  }

  /** Whether reading is paused. */
  get held(): boolean {
    return this.#held || this.#isSuspended
  }

  /** Counts an incoming PUBLISH. Returns whether it must be charged before the rest of its chunk is handled. */
  published(scope: ClientScope, bytes: number): boolean {
    this.#messageBytes += bytes
    return scope.exceedsQuota(++this.#messages, this.#messageBytes)
  }

  charge(scope: ClientScope, bytes: number): ClientScope['pause'] {
    const pause = scope.charge(this.#messages, bytes, this.#messageBytes)
    this.#messages = this.#messageBytes = 0
    // Chunks that the transport had already read still arrive during a pause.
    if (pause === 'none' || this.#held || this.#ended) return pause
    this.#held = true
    this.#channel.pause()
    void scope.resumed().then(() => this.#connection.resumeReading())
    return pause
  }

  /** Resumes reading. */
  release(): void {
    if (this.#ended) return
    this.#held = false
    if (!this.#isSuspended) this.#channel.resume()
  }

  /** Keeps the channel paused until `unsuspend`, independently of the scope. */
  suspend(): void {
    this.#isSuspended = true
    this.#channel.pause()
  }

  unsuspend(): void {
    this.#isSuspended = false
    if (!this.#held) this.release()
  }

  /** Messages in the same chunk as the DISCONNECT count too. */
  end(scope: ClientScope | undefined): void {
    this.#ended = true
    if (this.#messages > 0 && scope !== undefined) this.charge(scope, 0)
  }
}
