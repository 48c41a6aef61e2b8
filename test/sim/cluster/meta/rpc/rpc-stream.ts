// SPDX-License-Identifier: Apache-2.0
// One stream from a server to its caller: in order, with a window, until a side ends it or it breaks.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RpcSink, RpcSource, RpcStream, RpcStreamHandler } from '#contract/client/cluster/rpc'
import type { Incarnation } from '../../../world/incarnation.ts'
import type { SimRandom } from '../../../world/random.ts'
import type { RpcConditions } from './rpc-conditions.ts'

/** The underlying network. */
export interface StreamDependencies {
  readonly random: SimRandom
  readonly conditions: RpcConditions
  later(delayMs: number, act: () => void, incarnation?: Incarnation): void
  delayMs(): number
  /** Called when the stream has finished. */
  ended(stream: RpcCallStream): void
}

export class RpcCallStream implements RpcStream, RpcSink {
  readonly #network: StreamDependencies
  readonly #handler: RpcStreamHandler
  #incarnation: Incarnation | undefined
  #source: RpcSource | undefined
  /** Messages in flight, or buffered for a paused caller. */
  #queue: Buffer[] = []
  #arrived = 0
  #paused = false
  /** Whether the server is under backpressure. */
  #full = false
  #ended: { readonly error: PlatformError | undefined } | undefined
  /** Nothing reaches the caller any more. */
  #over = false

  constructor(network: StreamDependencies, handler: RpcStreamHandler) {
    this.#network = network
    this.#handler = handler
  }

  /** The incarnation of the serving process. */
  get incarnation(): Incarnation | undefined {
    return this.#incarnation
  }

  serve(incarnation: Incarnation, open: (sink: RpcSink) => RpcSource): void {
    if (this.#over) return
    this.#incarnation = incarnation
    const begin = (): void => {
      if (this.#over) return
      try {
        this.#source = open(this)
      } catch (error) {
        if (!(error instanceof PlatformError)) throw error
        this.end(new PlatformError(error.code, error.message))
      }
    }
    this.#network.later(0, begin, incarnation)
  }

  /** Breaks the connection. Each side notices independently, and messages in flight are lost. */
  break(): void {
    if (this.#over) return
    this.#close()
    const error = new PlatformError(ERROR_CODES.unreachable, 'the connection broke')
    this.#network.later(this.#network.delayMs(), () => this.#handler.onEnd(error))
  }

  // The server's side.

  write(message: Buffer): boolean {
    if (this.#over) return false
    const { random, conditions } = this.#network
    if (random.chance(conditions.breakRatio)) {
      this.break()
      return false
    }
    this.#queue.push(message)
    this.#network.later(this.#network.delayMs(), () => {
      this.#arrived++
      this.#deliver()
    })
    this.#full = this.#queue.length >= conditions.windowMessages
    return !this.#full
  }

  end(error?: PlatformError): void {
    if (this.#over || this.#ended !== undefined) return
    this.#ended = { error }
    this.#network.later(this.#network.delayMs(), () => this.#deliver())
  }

  // The caller's side.

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    this.#network.later(0, () => this.#deliver())
  }

  cancel(): void {
    if (!this.#over) this.#close()
  }

  #deliver(): void {
    while (!this.#over && !this.#paused && this.#arrived > 0) {
      const message = this.#queue.shift() as Buffer
      this.#arrived--
      this.#handler.onMessage(message)
    }
    if (this.#over || this.#paused) return
    if (this.#full && this.#queue.length < this.#network.conditions.windowMessages) {
      this.#full = false
      this.#network.later(0, () => !this.#over && this.#source?.onDrain(), this.#incarnation)
    }
    if (this.#ended === undefined || this.#queue.length > 0) return
    this.#over = true
    this.#network.ended(this)
    this.#handler.onEnd(this.#ended.error)
  }

  #close(): void {
    this.#over = true
    this.#queue = []
    this.#network.ended(this)
    const source = this.#source
    if (source !== undefined && this.#ended === undefined)
      this.#network.later(this.#network.delayMs(), () => source.onCancel(), this.#incarnation)
  }
}
