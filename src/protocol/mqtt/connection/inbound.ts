// SPDX-License-Identifier: Apache-2.0
// Charges a connection's input to its scope after each chunk, and translates a pause into a paused socket.
import type { Channel } from '#base/port/network'
import type { ClientScope } from '#broker'
import { ReadAhead, type ReadAheadDeps, type ThrottledClient } from './read-ahead.ts'

interface InboundClient extends ThrottledClient {
  resumeReading(): void
}

export class Inbound {
  /** Created by the first pause. */
  ahead: ReadAhead | undefined
  readonly #deps: ReadAheadDeps
  readonly #channel: Channel
  readonly #connection: InboundClient
  /** PUBLISH packets that are not charged yet. */
  #messages = 0
  #messageBytes = 0
  #held = false
  #isSuspended = false
  #ended = false
  #hasLostInput = false

  constructor(deps: ReadAheadDeps, channel: Channel, connection: InboundClient) {
    this.#deps = deps
    this.#channel = channel
    this.#connection = connection
  }

  /** Whether a pause may be holding back input. */
  get held(): boolean {
    return (this.#held || this.#isSuspended) && this.ahead?.isCaughtUp !== true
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
    this.#pause()
    void scope.resumed().then(() => this.#connection.resumeReading())
    return pause
  }

  /** Resumes reading. */
  release(): void {
    if (this.#ended) return
    this.#held = false
    if (this.#isSuspended) return
    this.flush()
    if (!this.#held && !this.#isSuspended) this.ahead?.source.resume()
  }

  /** Handles the input that was read ahead. */
  flush(): void {
    const input = this.ahead?.endPause()
    if (input !== undefined) this.#connection.onData(input)
  }

  /** Keeps the channel paused until `unsuspend`, independently of the scope. */
  suspend(): void {
    this.#isSuspended = true
    this.#pause()
  }

  unsuspend(): void {
    this.#isSuspended = false
    if (!this.#held) this.release()
  }

  /** Once per connection. */
  reportLoss(scope: ClientScope | undefined): void {
    if (!this.#hasLostInput) scope?.reportLostInput()
    this.#hasLostInput = true
  }

  /** Messages in the same chunk as the DISCONNECT count too. */
  end(scope: ClientScope | undefined): void {
    this.#ended = true
    this.ahead?.discard()
    if (this.#messages > 0 && scope !== undefined) this.charge(scope, 0)
  }

  #pause(): void {
    if (this.#ended) return
    this.ahead ??= new ReadAhead(this.#deps, this.#channel, this.#connection)
    this.ahead.pause()
  }
}
