// SPDX-License-Identifier: Apache-2.0
// Capped exponential backoff, with optional jitter.
import type { Random } from '../port/random.ts'

export interface BackoffPolicy {
  /** Delay before the first retry. Doubles with each further retry. */
  readonly initialMs: number
  readonly maxMs: number
}

type JitterSource = Pick<Random, 'range'>

/** The delay before a retry, counted from 0. With `jitter`, a random 50-100% of that delay, so that callers do not retry in step. */
export function backoffMs({ initialMs, maxMs }: BackoffPolicy, retry: number, jitter?: JitterSource): number {
  const delayMs = Math.min(initialMs * 2 ** retry, maxMs)
  return jitter === undefined ? delayMs : jitter.range(Math.ceil(delayMs / 2), delayMs)
}

/** `backoffMs` for callers that do not count retries themselves. */
export class Backoff {
  readonly #policy: BackoffPolicy
  readonly #jitter: JitterSource | undefined
  #retries = 0

  constructor(policy: BackoffPolicy, jitter?: JitterSource) {
    this.#policy = policy
    this.#jitter = jitter
  }

  /** The next delay, in milliseconds. */
  next(): number {
    return backoffMs(this.#policy, this.#retries++, this.#jitter)
  }

  reset(): void {
    this.#retries = 0
  }
}
