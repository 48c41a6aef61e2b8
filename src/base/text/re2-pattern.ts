// SPDX-License-Identifier: Apache-2.0
// Untrusted patterns in all of RE2's own syntax, matched against whole names.
//
// Matching one name takes time proportional to the size of the program. re2js builds programs of a million instructions before it
// refuses one, so the size is estimated first.
import { RE2JS, RE2JSException, RE2JSSyntaxException } from 're2js'

const PATTERN_LENGTH_MAX = 4096
/** Elements of a pattern with its counted repetitions expanded. */
const PATTERN_SIZE_MAX = 4096
/** What building a Unicode class such as \pL costs, in elements. */
const UNICODE_CLASS_SIZE = 64
/** A case-insensitive range is folded one code point at a time, up to the last that has a case. */
const FOLDED_PER_ELEMENT = 64
const LAST_CASED = 0x1e943

const ESCAPE = String.raw`\\[pPx]\{[\w^]*\}|\\[pP]?.`
const TOKEN = new RegExp(
  String.raw`\\Q.*?(?:\\E|$)|${ESCAPE}|\[\^?\]?(?:\[:\^?[a-z]+:\]|${ESCAPE}|[^\]])*\]?|\(\?[imsU-]*\)|\{(\d+)(?:,(\d*))?\}|.`,
  'gsu',
)
const CLASS_ITEM = /\\[pP]|-\\x\{([\da-fA-F]+)\}|-([^\0-\x7f])|\\./gsu
const FOLD_FLAG = /\(\?[msU]*i/

export interface Re2Pattern {
  /** Instructions of the compiled program. */
  readonly size: number
  /** `name` must not consist of a NUL. */
  matches(name: string): boolean
}

/** Returns the pattern, or why it is refused. */
export function compileRe2(pattern: string): Re2Pattern | string {
  if (pattern.length > PATTERN_LENGTH_MAX) return `the regular expression has more than ${PATTERN_LENGTH_MAX} characters`
  if (sizeOf(pattern) > PATTERN_SIZE_MAX)
    return `the regular expression is too complex: it has more than ${PATTERN_SIZE_MAX} elements with its repetitions and Unicode classes expanded`
  try {
    // The first alternative turns off re2js's one-pass analysis of anchored patterns, which takes cubic time.
    const regex = RE2JS.compile(`\0|${pattern}`)
    // Not RE2JS.matches: its DFA cache grows to 8 MiB per pattern.
    return { size: regex.programSize(), matches: (name) => regex.matcher(name).matches() }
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
