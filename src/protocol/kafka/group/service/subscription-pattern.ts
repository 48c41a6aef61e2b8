// SPDX-License-Identifier: Apache-2.0
// The regular expression of a KIP-848 subscription: all of RE2's syntax, matched against whole topic names.
//
// Matching one name takes time proportional to the size of the program. re2js builds programs of a million instructions before it
// refuses one, so the size is estimated first.
import { RE2JS, RE2JSException, RE2JSSyntaxException } from 're2js'
import { LoopShare } from '#base/async/loop-share'
import type { Clock } from '#base/port/clock'

const PATTERN_LENGTH_MAX = 4096
/** Elements of a pattern with its counted repetitions expanded. */
const PATTERN_SIZE_MAX = 4096
/** What building a Unicode class such as \pL costs, in elements. */
const UNICODE_CLASS_SIZE = 64
/** A case-insensitive range is folded one code point at a time, up to the last that has a case. */
const FOLDED_PER_ELEMENT = 64
const LAST_CASED = 0x1e943
/**
 * Matching all topics must exceed both to be stopped. The worst-case steps alone would refuse long lists of alternatives, which are fast,
 * and the time alone would refuse simple patterns on an overloaded node.
 */
const MATCH_STEPS_MAX = 50_000_000
const MATCH_MS_MAX = 5_000

const ESCAPE = String.raw`\\[pPx]\{[\w^]*\}|\\[pP]?.`
const TOKEN = new RegExp(
  String.raw`\\Q.*?(?:\\E|$)|${ESCAPE}|\[\^?\]?(?:\[:\^?[a-z]+:\]|${ESCAPE}|[^\]])*\]?|\(\?[imsU-]*\)|\{(\d+)(?:,(\d*))?\}|.`,
  'gsu',
)
const CLASS_ITEM = /\\[pP]|-\\x\{([\da-fA-F]+)\}|-([^\0-\x7f])|\\./gsu
const FOLD_FLAG = /\(\?[msU]*i/

/** Does the pattern work of all clients of a node, within one share of the event loop. Methods resolve with a string to refuse a pattern. */
export class PatternMatcher {
  readonly #clock: Clock
  readonly #share: LoopShare

  constructor(clock: Clock) {
    this.#clock = clock
    this.#share = new LoopShare(clock)
  }

  async compile(pattern: string): Promise<RE2JS | string> {
    await this.#share.enter()
    return compile(pattern)
  }

  async filter<T extends { readonly name: string }>(
    regex: RE2JS,
    topics: readonly T[],
    isAllowed: (topic: T) => boolean,
  ): Promise<readonly T[] | string> {
    const matching: T[] = []
    let [steps, spentMs] = [0, 0]
    for (const topic of topics) {
      await this.#share.enter()
      const startMs = this.#clock.monotonic()
      // Not RE2JS.matches: its DFA cache grows to 8 MiB per pattern.
      const matches = regex.matcher(topic.name).matches()
      spentMs += this.#clock.monotonic() - startMs
      if (matches && isAllowed(topic)) matching.push(topic)
      steps += regex.programSize() * (topic.name.length + 1)
      if (steps > MATCH_STEPS_MAX && spentMs > MATCH_MS_MAX)
        return `the regular expression is too slow: matching it against ${topics.length} topics takes more than ${MATCH_MS_MAX} ms`
    }
    return matching
  }
}

function compile(pattern: string): RE2JS | string {
  if (pattern.length > PATTERN_LENGTH_MAX) return `the regular expression has more than ${PATTERN_LENGTH_MAX} characters`
  if (sizeOf(pattern) > PATTERN_SIZE_MAX)
    return `the regular expression is too complex: it has more than ${PATTERN_SIZE_MAX} elements with its repetitions and Unicode classes expanded`
  try {
    // No topic is named NUL. The alternative turns off re2js's one-pass analysis of anchored patterns, which takes cubic time.
    return RE2JS.compile(`\0|${pattern}`)
  } catch (error) {
    if (!(error instanceof RE2JSException)) throw error
    return `the regular expression is not valid RE2: ${error instanceof RE2JSSyntaxException ? error.getDescription() : error.message}`
  }
}

/** Leaves syntax errors to the parser, which reports them before it expands anything. */
function sizeOf(pattern: string): number {
  const folds = FOLD_FLAG.test(pattern)
  const groupStarts: number[] = []
  let size = 0
  let classSize = 0
  let operandStart = 0
  for (const { 0: token, 1: min, 2: max } of pattern.matchAll(TOKEN)) {
    // Flags and empty quotes are no operands: a repetition after them applies to what precedes them.
    if (token.startsWith('(?') || token === '\\Q\\E') continue
    if (token === '(') groupStarts.push(size++)
    else if (token === ')') operandStart = groupStarts.pop() ?? 0
    else if (min !== undefined) size += (size - operandStart) * Math.max(0, Math.min(Number(max || min), PATTERN_SIZE_MAX) - 1)
    else if ('*+?'.includes(token)) size++
    else if (token.startsWith('\\Q')) {
      size += token.length
      operandStart = size - 1
    } else {
      operandStart = size++
      classSize += classSizeOf(token, folds)
    }
    if (size + classSize > PATTERN_SIZE_MAX) break
  }
  return size + classSize
}

/** A class is built once, however often it is repeated. */
function classSizeOf(token: string, folds: boolean): number {
  let size = 0
  for (const [item, hex, character] of token.matchAll(CLASS_ITEM)) {
    const rangeEnd = hex === undefined ? (character?.codePointAt(0) ?? 0) : Number.parseInt(hex, 16)
    if (item === '\\p' || item === '\\P') size += UNICODE_CLASS_SIZE
    else if (folds) size += Math.min(rangeEnd, LAST_CASED) / FOLDED_PER_ELEMENT
  }
  return size
}
