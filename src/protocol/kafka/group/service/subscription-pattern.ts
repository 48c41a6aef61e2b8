// SPDX-License-Identifier: Apache-2.0
// Matches the regular expressions of clients against topic names and transactional ids, within a work budget.
import { LoopShare } from '#base/async/loop-share'
import type { Clock } from '#base/port/clock'
import { compileRe2, type Re2Pattern } from '#base/text/re2-pattern'

/**
 * Matching all topics must exceed both to be stopped. The worst-case steps alone would refuse long lists of alternatives, which are fast,
 * and the time alone would refuse simple patterns on an overloaded node.
 */
const MATCH_STEPS_MAX = 50_000_000
const MATCH_MS_MAX = 5_000

/** Does the pattern work of all clients of a node, within one share of the event loop. Methods resolve with a string to refuse a pattern. */
export class PatternMatcher {
  readonly #clock: Clock
  readonly #share: LoopShare

  constructor(clock: Clock) {
    this.#clock = clock
    this.#share = new LoopShare(clock)
  }

  async compile(pattern: string): Promise<Re2Pattern | string> {
    await this.#share.enter()
    return compileRe2(pattern)
  }

  async filter<T extends { readonly name: string }>(
    regex: Re2Pattern,
    topics: readonly T[],
    isAllowed: (topic: T) => boolean,
  ): Promise<readonly T[] | string> {
    const matching: T[] = []
    let [steps, spentMs] = [0, 0]
    for (const topic of topics) {
      await this.#share.enter()
      const startMs = this.#clock.monotonic()
      const matches = regex.matches(topic.name)
      spentMs += this.#clock.monotonic() - startMs
      if (matches && isAllowed(topic)) matching.push(topic)
      steps += regex.size * (topic.name.length + 1)
      if (steps > MATCH_STEPS_MAX && spentMs > MATCH_MS_MAX)
        return `the regular expression is too slow: matching it against ${topics.length} names takes more than ${MATCH_MS_MAX} ms`
    }
    return matching
  }
}
