// SPDX-License-Identifier: Apache-2.0
// An RPC client for calls that are retried and whose work starts over each time. With a fixed deadline, an overloaded node or a slow
// link would fail such a call for ever, so each miss doubles the deadline of that method on that node (D-1683).
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from './rpc.ts'

const FACTOR_MAX = 64
/** A deadline returns to normal when no call has needed more for this long. Quick calls prove nothing about the slow ones among them. */
const RESET_AFTER_MS = 60_000
/** Timers may fire slightly early. */
const MISSED_RATIO = 0.9

interface Extension {
  readonly factor: number
  readonly neededAtMs: number
}

export class AdaptiveDeadlines implements Pick<RpcClient, 'unary'> {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #clock: Pick<Clock, 'monotonic'>
  /** By node and method. */
  readonly #extensions = new Map<string, Extension>()

  constructor(client: Pick<RpcClient, 'unary'>, clock: Pick<Clock, 'monotonic'>) {
    this.#client = client
    this.#clock = clock
  }

  async unary(node: NodeId, call: string, request: Buffer, deadlineMs: number): Promise<Buffer> {
    const key = `${node} ${call}`
    const factor = this.#factorOf(key)
    const startedMs = this.#clock.monotonic()
    try {
      const reply = await this.#client.unary(node, call, request, factor * deadlineMs)
      if (this.#clock.monotonic() - startedMs > deadlineMs) this.#extend(key, factor)
      return reply
    } catch (error) {
      if (this.#clock.monotonic() - startedMs >= MISSED_RATIO * factor * deadlineMs) this.#extend(key, Math.min(2 * factor, FACTOR_MAX))
      throw error
    }
  }

  #factorOf(key: string): number {
    const extension = this.#extensions.get(key)
    if (extension === undefined) return 1
    if (this.#clock.monotonic() - extension.neededAtMs <= RESET_AFTER_MS) return extension.factor
    this.#extensions.delete(key)
    return 1
  }

  /** Concurrent misses of the same deadline double it only once. */
  #extend(key: string, factor: number): void {
    this.#extensions.set(key, { factor: Math.max(factor, this.#factorOf(key)), neededAtMs: this.#clock.monotonic() })
  }
}
