// SPDX-License-Identifier: Apache-2.0
// Handles the members of a request to another broker's API that protect data or access there, and that cannot be applied here. A new
// installation refuses the request. An upgraded one accepted it before, so it continues to, and raises an alarm.

import { BoundedMap } from '#base/collection/bounded-map'
import type { Compatibility } from '#base/compatibility/compatibility'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KeptBehaviour } from '#contract/change/kept-behaviour'

const REMEMBERED_MAX = 100
const REMEMBERED_MS = 24 * 3_600_000

export class IgnoredProtections {
  readonly #clock: Clock
  readonly #compatibility: Compatibility
  /** When each was last ignored, monotonic. */
  readonly #ignored = new BoundedMap<string, number>(REMEMBERED_MAX)

  constructor(clock: Clock, compatibility: Compatibility) {
    this.#clock = clock
    this.#compatibility = compatibility
  }

  /** Whether the installation was upgraded, and has not adopted the refusal. */
  get areTolerated(): boolean {
    return this.#compatibility.keeps('ignoredProtections')
  }

  /** `protection` is a noun phrase, such as "the ruleSet of subject 'orders'". Throws invalid, unless the installation was upgraded. */
  refuse(protection: string): void {
    if (!this.areTolerated)
      throw new PlatformError(ERROR_CODES.invalid, `${protection} is not supported, and would protect nothing; leave it out`)
    this.#ignored.set(protection, this.#clock.monotonic())
  }

  /** For the alarm. */
  problems(): readonly string[] {
    return this.#recent().map((protection) => `${protection} was accepted, but is not supported and protects nothing`)
  }

  keptBehaviour(): KeptBehaviour {
    return { behaviour: 'ignoredProtections', objects: this.#recent(), adopt: async () => this.#ignored.clear() }
  }

  #recent(): readonly string[] {
    const nowMs = this.#clock.monotonic()
    return [...this.#ignored].flatMap(([protection, atMs]) => (nowMs - atMs < REMEMBERED_MS ? protection : []))
  }
}
