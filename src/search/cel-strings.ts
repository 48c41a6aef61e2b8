// SPDX-License-Identifier: Apache-2.0
// The string functions of cel-js that differ from CEL. They count UTF-16 units, map case and trim by JavaScript's rules, and replace
// invalid UTF-8, whereas a CEL string is a sequence of code points.
import type { ASTNode, Environment } from '@marcbachmann/cel-js'
import { decodeUtf8 } from '#base/text/utf8'
import { isNumeric } from './cel-numbers.ts'
import { nodesIn } from './cel-syntax.ts'
import { bytesArg, integerArg, rangeArg, stringArg } from './function/cel-function.ts'
import { CodePoints } from './function/code-points.ts'
import type { WorkBudget } from './work-budget.ts'

type Method = (text: string, args: readonly unknown[], budget: WorkBudget) => unknown

const WHITE_SPACE = /\p{White_Space}/u
const NOT_ASCII = /[^\0-\x7f]/
const BYTES_LITERAL = /b('''|"{3}|'|")(?:\\.|[^\\])*?\1/isy

const finder =
  (find: (text: string, search: string, from?: number) => number): Method =>
  (text, [search, from], budget) => {
    const points = new CodePoints(text, budget)
    const found = find(
      text,
      stringArg(search),
      from === undefined ? undefined : points.offsetOf(rangeArg(from, 'the offset', 0, points.size)),
    )
    return BigInt(found < 0 ? found : points.indexAt(found))
  }

/** Flips the case of the letters from `first` on. The library's functions are right for ASCII text. */
const caseMapper =
  (first: string): Method =>
  (text) => {
    if (!NOT_ASCII.test(text)) return undefined
    const [units, start] = [Buffer.from(text, 'utf16le'), first.charCodeAt(0)]
    for (let at = 0; at < units.length; at += 2) {
      const low = units[at] as number
      if (units[at + 1] === 0 && low >= start && low < start + 26) units[at] = low ^ 0x20
    }
    return units.toString('utf16le')
  }

const METHODS: ReadonlyMap<string, Method> = new Map(
  Object.entries<Method>({
    indexOf: finder((text, search, from) => text.indexOf(search, from)),
    lastIndexOf: finder((text, search, from) => text.lastIndexOf(search, from)),
    lowerAscii: caseMapper('A'),
    upperAscii: caseMapper('a'),
    substring(text, [from, to], budget) {
      const points = new CodePoints(text, budget)
      const start = rangeArg(from, 'the start of substring()', 0, points.size)
      return points.slice(start, rangeArg(to ?? points.size, 'the end of substring()', start, points.size))
    },
    split(text, [separator, limit = -1]) {
      if (separator !== '' || !isNumeric(limit)) return undefined
      const [parts, count] = [[...text], Number(integerArg(limit))]
      if (count === 0) return []
      return count < 0 || count >= parts.length ? parts : [...parts.slice(0, count - 1), parts.slice(count - 1).join('')]
    },
    trim(text) {
      let [start, end] = [0, text.length]
      while (start < end && WHITE_SPACE.test(text.charAt(start))) start++
      while (start < end && WHITE_SPACE.test(text.charAt(end - 1))) end--
      return text.slice(start, end)
    },
    bytes(text) {
      if (/\p{Surrogate}/u.test(text)) throw new TypeError('bytes(): the string has an unpaired surrogate, which UTF-8 cannot encode')
      return undefined
    },
  }),
)

/** A method's receiver is the first argument. Undefined leaves the call to cel-js. */
export function callOnString(name: string, [first, ...rest]: readonly unknown[], budget: WorkBudget): unknown {
  if (typeof first === 'string') return METHODS.get(name)?.(first, rest, budget)
  if (name !== 'string' || !(first instanceof Uint8Array)) return undefined
  const text = decodeUtf8(bytesArg(first))
  if (text === undefined) throw new TypeError('string(): the bytes are not UTF-8')
  return text
}

/** Orders by code point. UTF-16 puts those beyond U+FFFF before U+E000. */
export function compareStrings(a: string, b: string): number {
  let at = 0
  while (at < a.length && a.charCodeAt(at) === b.charCodeAt(at)) at++
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1)
}

/** In b"é", a character stands for its UTF-8 bytes. cel-js keeps only its lowest byte, so such a literal is parsed again with escapes. */
export function correctBytesLiterals(node: ASTNode, source: string, environment: Environment): void {
  for (const inner of nodesIn(node.args)) correctBytesLiterals(inner, source, environment)
  if (node.op !== 'value' || !(node.args instanceof Uint8Array)) return
  BYTES_LITERAL.lastIndex = node.start
  const literal = BYTES_LITERAL.exec(source)?.[0] ?? ''
  const escaped = literal.replace(/[^\0-\x7f]+/g, (run) => Buffer.from(run).toString('hex').replace(/../g, '\\x$&'))
  if (escaped !== literal) node.args = environment.parse(escaped).ast.args
}
