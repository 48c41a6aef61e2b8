// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's regular expressions for names and routing keys, matched as RabbitMQ does: unanchored, and on bytes. They run in RE2, so
// matching takes linear time. RE2 has no look-ahead, but one at a fixed distance from `^` is a second pattern on the same name:
// `^a(?!b)c` matches what `^ac` matches and `^ab` does not.
import { RE2JS, RE2JSException } from 're2js'
import { type Element, parsePcre, type Sequence } from './pcre-syntax.ts'

export { escapePattern } from './pcre-syntax.ts'

export const PATTERN_BYTES_MAX = 8192
/** Counted repetitions are expanded, so this bounds them too. */
const ELEMENTS_MAX = 8192
const BRANCHES_MAX = 64
/** Elements times bytes. Only a name far longer than AMQP's 255 bytes can exceed it. */
const STEPS_MAX = 4_000_000

/** Explains to users why a pattern, or one of its alternatives, is unsupported. */
export const PATTERN_RULE = `a pattern is a valid regular expression of at most ${PATTERN_BYTES_MAX} bytes and ${ELEMENTS_MAX} elements, without back-references, look-behind, atomic groups or possessive quantifiers, and with look-ahead only at a fixed distance from ^`

/** The usual way to say "does not contain": ^((?!x).)*$ */
const TEMPERED_DOT = /^\^\((?:\?:)?\(\?!([^()]+)\)\.\)([*+])\$$/
const MATCHES_ALL = /^(?:\^|\^?\.\*|\.\*\$)?$/

interface Condition {
  readonly regex: RE2JS
  readonly isNegated: boolean
}

export class NamePattern {
  /** The top-level alternatives that break PATTERN_RULE. They match nothing. */
  readonly unsupported: readonly string[]
  /** The pattern uses `\b` or a POSIX class, and therefore matches no name with other characters than ASCII. */
  readonly isAsciiOnly: boolean
  /** False for unusual ways to match every name. */
  readonly matchesAll: boolean
  /** A name matches if it meets all conditions of a branch. */
  readonly #branches: (readonly Condition[])[] = []
  #size = 0
  #hasInnerEnd = false

  constructor(source: string) {
    const bytes = bytesOf(source).replace(TEMPERED_DOT, '^(?!.*(?:$1)).$2$$')
    const parsed = bytes.length > PATTERN_BYTES_MAX ? undefined : parsePcre(bytes)
    this.matchesAll = MATCHES_ALL.test(source)
    this.isAsciiOnly = parsed?.isAsciiOnly ?? false
    if (parsed === undefined) this.unsupported = [source]
    else if (this.#add([[{ kind: 'group', text: '(?:', alternatives: parsed.alternatives, quantifier: '' }]], '')) this.unsupported = []
    else this.unsupported = this.#addEach(parsed.alternatives).map((at) => Buffer.from(parsed.sources[at] ?? '', 'latin1').toString())
  }

  /** Something follows a `$`, and the pattern therefore matches no name that ends with a line feed, which `$` consumes here. */
  get hasInnerEnd(): boolean {
    return this.#hasInnerEnd
  }

  matches(name: string): boolean {
    if (this.matchesAll) return true
    const bytes = bytesOf(name)
    if ((this.isAsciiOnly && bytes !== name) || (this.#hasInnerEnd && name.endsWith('\n'))) return false
    if (bytes.length * this.#size > STEPS_MAX) return false
    // Not RE2JS.test: its DFA cache grows to 8 MiB per pattern.
    return this.#branches.some((conditions) => conditions.every(({ regex, isNegated }) => regex.matcher(bytes).find() !== isNegated))
  }

  /** Returns the indexes of the unsupported alternatives. Flags extend to the following alternatives, so only leading ones can be kept. */
  #addEach(alternatives: readonly Sequence[]): readonly number[] {
    const [first = [], ...others] = alternatives
    const flags = first[0]?.kind === 'flags' ? first[0].text : ''
    const sequences = [first.slice(flags === '' ? 0 : 1), ...others]
    const isSeparable = !sequences.some((sequence) => contains(sequence, ({ kind, text }) => kind === 'flags' || text === '(*'))
    return [...sequences.entries()].flatMap(([at, sequence]) => (isSeparable && this.#add(branchesOf(sequence), flags) ? [] : at))
  }

  /** Adds all of the branches, or none. */
  #add(branches: readonly Sequence[] | undefined, flags: string): boolean {
    const tests = branches?.map(testsOf)
    if (tests === undefined || !tests.every((branch) => branch !== undefined)) return false
    const size = tests.flat().reduce((sum, { sequence }) => sum + sizeOf(sequence), this.#size)
    if (size > ELEMENTS_MAX) return false
    // The outer group turns off re2js's one-pass analysis of anchored patterns, which takes cubic time.
    const compile = ({ sequence, isNegated }: Test): Condition => ({ regex: RE2JS.compile(`(${flags}${textOf(sequence)})`), isNegated })
    try {
      this.#branches.push(...tests.map((branch) => branch.map(compile)))
    } catch (error) {
      if (error instanceof RE2JSException) return false
      throw error
    }
    this.#size = size
    this.#hasInnerEnd ||= tests.flat().some(({ sequence }) => hasInnerEnd(sequence))
    return true
  }
}

interface Test {
  readonly sequence: Sequence
  readonly isNegated: boolean
}

const bytesOf = (text: string): string => (Buffer.byteLength(text) === text.length ? text : Buffer.from(text).toString('latin1'))

const isLookAhead = ({ kind, text }: Element): boolean => kind === 'group' && (text === '(?!' || text === '(?=')

const contains = (sequence: Sequence, fits: (element: Element) => boolean): boolean =>
  sequence.some((element) => fits(element) || (element.kind === 'group' && element.alternatives.some((inner) => contains(inner, fits))))

/** Multiplies out the groups up to the last look-ahead: `^(a|b)(?!c)` becomes `^a(?!c)` and `^b(?!c)`. Undefined if there are too many. */
function branchesOf(sequence: Sequence): readonly Sequence[] | undefined {
  const branches: Sequence[] = []
  const pending = [sequence]
  let groupCount = 0
  for (let next = pending.pop(); next !== undefined; next = pending.pop()) {
    const elements = next
    const last = elements.findLastIndex((element) => contains([element], isLookAhead))
    const at = elements.findIndex(({ text, quantifier }, index) => index <= last && text === '(?:' && quantifier === '')
    const group = elements[at]
    if (group?.kind !== 'group') branches.push(elements)
    else if (++groupCount + branches.length + pending.length + group.alternatives.length > BRANCHES_MAX) return undefined
    else for (const inner of group.alternatives) pending.push([...elements.slice(0, at), ...inner, ...elements.slice(at + 1)])
  }
  return branches
}

/** The patterns without look-ahead that together stand for a branch. Undefined if there are none. */
function testsOf(branch: Sequence): readonly Test[] | undefined {
  const tests: Test[] = []
  const consumed: Element[] = []
  for (const element of branch) {
    if (element.kind !== 'group' || !isLookAhead(element)) consumed.push(element)
    else if (element.quantifier !== '' || consumed[0]?.kind !== 'start' || !consumed.every(hasFixedLength)) return undefined
    else tests.push({ sequence: [...consumed, { ...element, text: '(?:' }], isNegated: element.text === '(?!' })
  }
  tests.push({ sequence: consumed, isNegated: false })
  return tests.some(({ sequence }) => contains(sequence, isUnsupported)) ? undefined : tests
}

const hasFixedLength = ({ kind, quantifier }: Element): boolean => (kind === 'byte' || kind === 'start') && /^(\{\d+\})?$/.test(quantifier)

const hasInnerEnd = (sequence: Sequence): boolean =>
  sequence.some((element, at) =>
    at === sequence.length - 1 && element.quantifier === ''
      ? element.kind === 'group' && element.alternatives.some(hasInnerEnd)
      : contains([element], ({ kind }) => kind === 'end'),
  )

const isUnsupported = ({ kind, text }: Element): boolean =>
  kind === 'unsupported' || ((kind === 'group' || kind === 'flags') && !/^\(\?[imsU-]*[:)]$/.test(text))

const textOf = (sequence: Sequence): string =>
  sequence
    .map(
      (element) => element.text + (element.kind === 'group' ? `${element.alternatives.map(textOf).join('|')})` : '') + element.quantifier,
    )
    .join('')

function sizeOf(sequence: Sequence): number {
  return sequence.reduce((size, element) => {
    const inner = element.kind === 'group' ? element.alternatives.reduce((sum, one) => sum + 1 + sizeOf(one), 0) : 1
    return size + inner * Math.max(1, ...(element.quantifier.match(/\d+/g) ?? []).map(Number))
  }, 0)
}
