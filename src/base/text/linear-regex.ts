// SPDX-License-Identifier: Apache-2.0
// Regular expressions for untrusted patterns and input, on re2js: matching takes O(pattern size × input length), where JavaScript's can take exponential time.
//
// The syntax is the common subset of JavaScript and RE2, with JavaScript's meaning. It has no flags, look-around, back-references, named groups, \b or \p.
import { RE2JS, RE2JSException } from 're2js'

/** The whole match, then each capture group; undefined for a group that did not participate. */
export type RegexMatch = readonly (string | undefined)[]

const PATTERN_LENGTH_MAX = 4096
/** Counted repetitions are expanded, so this bounds them too. */
const INSTRUCTIONS_MAX = 1024
const GROUP_DEPTH_MAX = 51
/** Bounds the backtracking stack of a native match. */
const NATIVE_LENGTH_MAX = 1024

/** Explains to users why `compile` may have refused a pattern. */
export const REGEX_RULE = `a pattern has at most ${PATTERN_LENGTH_MAX} characters and ${INSTRUCTIONS_MAX} elements with its repetitions expanded, and no flags, look-around, back-references, named groups, \\b or \\p`

const ESCAPE = String.raw`\\(?:[dDwWsStnrfv]|x[\da-fA-F]{2}|u(?![dD][89a-fA-F])[\da-fA-F]{4}|[^\da-zA-Z])`
const TOKEN = new RegExp(
  String.raw`${ESCAPE}|\[(?!\^?\])(?:${ESCAPE}|[^\\[\]])+\]|\((?:\?:|(?!\?))|\{(\d{1,5})(,\d{0,5})?\}|[^\\[\]{}(]`,
  'guy',
)

// RE2's `.` and `\s` know only ASCII line ends and spaces. The lists end with a range, so that a hyphen after them stays a literal.
const DOT = '[^\n\r\u2028\u2029]'
const CLASS_MEMBERS: Readonly<Record<string, string>> = {
  '\\s': ' \xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000\ufeff\t-\r',
  '\\S': '\0-\x08\x0e-\x1f!-\x9f\xa1-\u167f\u1681-\u1fff\u200b-\u2027\u202a-\u202e\u2030-\u205e\u2060-\u2fff\u3001-\ufefe\uff00-\u{10ffff}',
}

export class LinearRegex {
  readonly #regex: RE2JS
  readonly groupCount: number
  /** Instructions of the compiled program. Compile time and memory are proportional to it. */
  readonly size: number

  /** Instructions that can be active at one input position. */
  readonly #width: number

  readonly #native: RegExp | undefined

  private constructor(regex: RE2JS, width: number, native: RegExp | undefined) {
    this.#regex = regex
    this.#native = native
    this.groupCount = regex.groupCount() - 1
    this.size = regex.programSize()
    this.#width = Math.min(width, this.size)
  }

  /** Undefined if the pattern is invalid or breaks REGEX_RULE. */
  static compile(pattern: string): LinearRegex | undefined {
    if (pattern.length > PATTERN_LENGTH_MAX) return undefined
    const tokens = [...pattern.matchAll(TOKEN)]
    if (tokens.reduce((length, [token]) => length + token.length, 0) < pattern.length || !fitsLimits(tokens)) return undefined
    try {
      // The outer group turns off re2js's one-pass analysis of anchored patterns, which takes cubic time.
      return new LinearRegex(RE2JS.compile(`(${tokens.map(toRe2).join('')})`), widthOf(tokens), nativeOf(pattern, tokens))
    } catch (error) {
      if (error instanceof RE2JSException) return undefined
      throw error
    }
  }

  /** Upper bound on the work of `test` for input of this length, in steps of about 20 ns. */
  cost(length: number): number {
    return this.size + 2 * this.#width * (length + 1)
  }

  test(text: string): boolean {
    if (this.#native !== undefined && text.length <= NATIVE_LENGTH_MAX) return this.#native.test(text)
    // Not RE2JS.test: its DFA cache grows to 8 MiB per pattern.
    return this.#regex.matcher(text).find()
  }

  /** The leftmost match. Tracking the groups makes it slower than `test`. */
  match(text: string): RegexMatch | undefined {
    const matcher = this.#regex.matcher(text)
    if (!matcher.find()) return undefined
    const groups: (string | undefined)[] = []
    for (let group = 0; group <= this.groupCount; group++) groups.push(matcher.group(group + 1) ?? undefined)
    return groups
  }
}

/** Whether the groups are balanced and the expanded pattern is small enough. re2js's own limit is millions of instructions. */
function fitsLimits(tokens: readonly RegExpMatchArray[]): boolean {
  const groupStarts: number[] = []
  let size = 0
  // After a quantifier, `?` only makes it lazy.
  let previous = ''
  let operandStart: number | undefined = 0
  for (const [token, min, max] of tokens) {
    if (token.startsWith('(')) {
      groupStarts.push(size)
      if (token === '(') size += 2
    } else if (token === ')') operandStart = groupStarts.pop()
    else if (min !== undefined) size += Math.max(1, size - operandStart) * Math.max(0, Number(max?.slice(1) || min) - 1)
    else if (token !== '?' || !/^[*+?{]/.test(previous)) operandStart = size++
    previous = token
    if (operandStart === undefined || size > INSTRUCTIONS_MAX || groupStarts.length > GROUP_DEPTH_MAX) return false
  }
  return groupStarts.length === 0
}

/** An anchored sequence such as `^[a-z]{1,255}-\d$` has only one way to match, up to the end of its first variable repetition. Infinite for other patterns. */
function widthOf(tokens: readonly RegExpMatchArray[]): number {
  const variable = tokens.findIndex(isVariable)
  if (tokens[0]?.[0] !== '^' || /^[*+?{]/.test(tokens[1]?.[0] ?? '') || tokens.some(([token]) => '|)'.includes(token)))
    return Number.POSITIVE_INFINITY
  const rest = variable < 0 ? [] : tokens.slice(variable + 1)
  return rest.reduce((width, [, min, max]) => width + 1 + 2 * Number(max?.slice(1) || (min ?? 0)), 1)
}

const isVariable = ([token, , max]: RegExpMatchArray): boolean => '*+?'.includes(token) || max !== undefined

/** An anchored sequence with one variable repetition tries its rest once per input position, so backtracking stays within `cost`. */
function nativeOf(pattern: string, tokens: readonly RegExpMatchArray[]): RegExp | undefined {
  if (widthOf(tokens) === Number.POSITIVE_INFINITY || tokens.filter(isVariable).length > 1) return undefined
  try {
    return new RegExp(pattern, 'u')
  } catch {
    // Unicode mode refuses some escapes, such as `\_`.
    return undefined
  }
}

function toRe2([token, min]: RegExpMatchArray): string {
  if (token === '.') return DOT
  // RE2 reads a count with leading zeros as literal text.
  if (min !== undefined) return token.replace(/\d+/g, (count) => String(Number(count)))
  if (token in CLASS_MEMBERS) return `[${CLASS_MEMBERS[token]}]`
  return token.replace(/\\u(.{4})|\\./g, (text, code?: string) => (code === undefined ? (CLASS_MEMBERS[text] ?? text) : `\\x{${code}}`))
}
