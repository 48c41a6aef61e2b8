// SPDX-License-Identifier: Apache-2.0
// Parses the regular expressions of Erlang, which RabbitMQ uses, into a tree whose leaves are in RE2's syntax. The dialect is PCRE on
// bytes, with the letters of Latin-1, so patterns and names are strings of one character per byte.

export interface Atom {
  /** 'start' is `^` or `\A`, and 'end' is `$` or `\Z`. 'empty' is any other element that matches no byte. */
  readonly kind: 'byte' | 'start' | 'end' | 'empty' | 'flags' | 'unsupported'
  readonly text: string
  quantifier: string
}

export interface Group {
  readonly kind: 'group'
  /** The opening parenthesis with its modifiers. */
  readonly text: string
  readonly alternatives: readonly Sequence[]
  quantifier: string
}

export type Element = Atom | Group
export type Sequence = readonly Element[]

export interface ParsedPattern {
  readonly alternatives: readonly Sequence[]
  /** The source text of each alternative. */
  readonly sources: readonly string[]
  /** The pattern has word boundaries or POSIX classes, which RE2 defines for ASCII only. */
  readonly isAsciiOnly: boolean
}

const DEPTH_MAX = 50

const ESCAPE = String.raw`\\(?:x\{[\da-fA-F]+\}|x[\da-fA-F]{2}|[pP]\{[^}]*\}|[pP].|0[0-7]{0,2}|.)`
const POSIX_CLASS = String.raw`\[:\^?[a-z]+:\]`
const CLASS = String.raw`\[\^?\]?(?:${POSIX_CLASS}|\\.|[^\\\]])*\]`
const OPENING = String.raw`\((?:\?(?:[:=!>|]|<[=!]|P?<\w+>|[a-zA-Z-]+[:)])?|\*)?`
const QUANTIFIER = String.raw`(?:[*+?]|\{\d+(?:,\d*)?\})\??`
const TOKEN = new RegExp(`${ESCAPE}|${CLASS}|${OPENING}|(${QUANTIFIER})|.`, 'gs')
const CLASS_MEMBER = new RegExp(String.raw`(-?)(\\[dDwWsShHvV]|${POSIX_CLASS})|${ESCAPE}|\[`, 'gs')
/** Quoted text and comments, and the escapes and classes in which they do not begin. */
const QUOTE_OR_COMMENT = /\\Q(.*?)(?:\\E|$)|\\.|\[\^?\]?(?:\\[^Q]|[^\\\]])*\]|(\(\?#[^)]*\))/gs

const hex = (byte: number): string => `\\x{${byte.toString(16)}}`

/** The bytes that match, as ranges of a character class. A hyphen that follows a range stays a literal. */
function rangesOf(matches: (character: string) => boolean): string {
  const flags = Array.from({ length: 256 }, (_, byte) => Number(matches(String.fromCharCode(byte)))).join('')
  return Array.from(flags.matchAll(/1+/g), ({ 0: run, index }) => `${hex(index)}-${hex(index + run.length - 1)}`).join('')
}

const SETS: ReadonlyMap<string, ReturnType<typeof rangesOf>> = new Map(
  Object.entries({ d: /\d/, w: /[\w\p{L}]/u, s: /[ \t-\r]/, h: /[ \t\xa0]/, v: /[\n-\r\x85]/ }).flatMap(([letter, set]) => [
    [`\\${letter}`, rangesOf((character) => set.test(character))],
    [`\\${letter.toUpperCase()}`, rangesOf((character) => !set.test(character))],
  ]),
)

/** PCRE's `$` also matches before a final line feed. */
const END = String.raw`(?:\n?\z)`

export const escapePattern = (text: string): string => text.replace(/[\\^$.|?*+()[\]{}]/g, '\\$&')

/** Undefined if the parentheses are unbalanced or too deep. */
export function parsePcre(bytes: string): ParsedPattern | undefined {
  const source = bytes.replace(QUOTE_OR_COMMENT, (text, quoted?: string, comment?: string) =>
    comment === undefined ? (quoted?.replace(/\W/g, '\\$&') ?? text) : '',
  )
  const tokens = [...source.matchAll(TOKEN)]
  const hasFlag = (flag: string): boolean => tokens.some(([token]) => /^\(\?[a-zA-Z-]+[:)]$/.test(token) && token.includes(flag))
  const flags = { isMultiline: hasFlag('m'), isCaseless: hasFlag('i') }
  const open: { readonly text: string; readonly alternatives: Element[][] }[] = []
  const cuts = [-1]
  let alternatives: Element[][] = [[]]
  for (const { 0: token, 1: quantifier, index } of tokens) {
    if (token === '|') {
      alternatives.push([])
      if (open.length === 0) cuts.push(index)
    } else if (token === ')') {
      const outer = open.pop()
      if (outer === undefined) return undefined
      outer.alternatives.at(-1)?.push({ kind: 'group', text: outer.text, alternatives, quantifier: '' })
      alternatives = outer.alternatives
    } else if (token.startsWith('(') && !token.endsWith(')')) {
      if (open.push({ text: /^\((\?P?<\w+>)?$/.test(token) ? '(?:' : token, alternatives }) > DEPTH_MAX) return undefined
      alternatives = [[]]
    } else if (quantifier === undefined) alternatives.at(-1)?.push(atomOf(token, flags))
    else quantify(alternatives.at(-1) ?? [], quantifier)
  }
  if (open.length > 0) return undefined
  const sources = cuts.map((cut, at) => source.slice(cut + 1, cuts[at + 1]))
  return { alternatives, sources, isAsciiOnly: tokens.some(([token]) => /^\\[bB]$|^\[.*\[:/s.test(token)) }
}

function quantify(sequence: Element[], quantifier: string): void {
  const last = sequence.at(-1)
  // A second quantifier makes the first possessive. RE2 reads a count with leading zeros as literal text.
  if (last?.quantifier !== '' || (last.kind !== 'byte' && last.kind !== 'group')) sequence.push(atom('unsupported', quantifier))
  else last.quantifier = quantifier.replace(/\d+/g, (count) => String(Number(count)))
}

const atom = (kind: Atom['kind'], text: string): Atom => ({ kind, text, quantifier: '' })

function atomOf(token: string, { isMultiline, isCaseless }: { readonly isMultiline: boolean; readonly isCaseless: boolean }): Atom {
  if (token === '\\A' || (token === '^' && !isMultiline)) return atom('start', token)
  if (token === '\\Z' || (token === '$' && !isMultiline)) return atom('end', END)
  if (token === '$') return atom('end', token)
  if (/^(?:\^|\\[bBz])$/.test(token)) return atom('empty', token)
  if (token.startsWith('(')) return atom('flags', token)
  // PCRE does not fold the case of a Unicode property.
  if (token === '[' || token === '\\' || (isCaseless && /\\[pP]/.test(token))) return atom('unsupported', token)
  const text = token.startsWith('[') ? classOf(token) : SETS.has(token) ? `[${SETS.get(token)}]` : literalOf(token)
  return text === undefined ? atom('unsupported', token) : atom('byte', text)
}

function classOf(token: string): string | undefined {
  let isSupported = true
  const members = token.slice(1).replace(CLASS_MEMBER, (member, hyphen?: string, set?: string) => {
    const text = set === undefined ? literalOf(member) : (hyphen && '\\-') + (SETS.get(set) ?? set)
    isSupported &&= text !== undefined
    return text ?? ''
  })
  return isSupported ? `[${members}` : undefined
}

/** Undefined for an escape that RE2 lacks or reads differently, such as a back-reference. */
function literalOf(token: string): string | undefined {
  if (token === '.' || /^\\(?:[tnrfa0]|[xpP].)/.test(token)) return token
  if (token === '\\e') return hex(0x1b)
  return /^\\[\da-zA-Z]/.test(token) ? undefined : hex(token.charCodeAt(token.length - 1))
}
