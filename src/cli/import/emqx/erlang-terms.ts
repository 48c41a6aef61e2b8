// SPDX-License-Identifier: Apache-2.0
// Parses a file of Erlang terms, as far as acl.conf uses them: tuples, lists, atoms, integers, strings and binaries.
import type { Report } from '../report.ts'

export type Term =
  | { readonly kind: 'tuple' | 'list'; readonly items: readonly Term[] }
  /** A binary is a string. */
  | { readonly kind: 'atom' | 'string' | 'integer'; readonly text: string }

export interface Statement {
  /** 'FILE:LINE'. */
  readonly at: string
  readonly term: Term
}

interface Token {
  readonly text: string
  readonly line: number
}

const DEPTH_MAX = 64
const TOKEN = /\s+|%[^\n\r]*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|<<|>>|[\w@]+|./gsu
const LINE_END = /\r\n?|\n/g
const ESCAPE = /\\(?:([0-7]{1,3})|x\{([\da-f]{1,5})\}|x([\da-f]{2})|\^([a-z])|(.))/gisu
const ESCAPES: Readonly<Record<string, string>> = { b: '\b', d: '\x7f', e: '\x1b', f: '\f', n: '\n', r: '\r', s: ' ', t: '\t', v: '\v' }
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^[“”„‘’«»]/, 'write straight quotes'],
  [/^["']$/, 'the quote is not closed'],
  [/^(#|\/)/, 'a comment begins with %'],
  [/^[A-Z_]/, 'keywords are in lower case, and names need double quotes'],
  [/^[，。；]/, 'write ASCII punctuation'],
]

class SyntaxProblem extends Error {}

/** Stops at the first syntax error, which it reports. */
export function parseTerms(path: string, text: string, report: Report): readonly Statement[] {
  const parser = new Parser(tokensOf(text))
  const statements: Statement[] = []
  try {
    while (!parser.isDone) statements.push({ at: `${path}:${parser.line}`, term: parser.statement() })
  } catch (error) {
    if (!(error instanceof SyntaxProblem)) throw error
    report.error(`${path}:${parser.line}`, error.message)
  }
  return statements
}

function tokensOf(source: string): readonly Token[] {
  const tokens: Token[] = []
  let line = 1
  for (const [text] of source.matchAll(TOKEN)) {
    if (!/^[\s%]/.test(text)) tokens.push({ text, line })
    line += text.match(LINE_END)?.length ?? 0
  }
  return tokens
}

class Parser {
  readonly #tokens: readonly Token[]
  #at = 0

  constructor(tokens: readonly Token[]) {
    this.#tokens = tokens
  }

  get isDone(): boolean {
    return this.#at >= this.#tokens.length
  }

  get line(): number {
    return (this.#tokens[this.#at] ?? this.#tokens.at(-1))?.line ?? 1
  }

  statement(): Term {
    if (this.#next !== '{') this.#fail('a rule such as {allow, all}.')
    const term = this.#term(0)
    if (!this.#take('.')) this.#fail('a full stop after the previous rule')
    return term
  }

  get #next(): string {
    return this.#tokens[this.#at]?.text ?? ''
  }

  #term(depth: number): Term {
    if (depth > DEPTH_MAX) throw new SyntaxProblem(`terms are nested more than ${DEPTH_MAX} deep`)
    if (this.#take('{')) return { kind: 'tuple', items: this.#items('}', depth) }
    if (this.#take('[')) return { kind: 'list', items: this.#items(']', depth) }
    if (this.#take('<<')) return this.#binary()
    const text = this.#next
    if (/^"./s.test(text)) return { kind: 'string', text: this.#string() }
    if (!/^(\d+$|[a-z]|'.)/s.test(text)) this.#fail('a value')
    this.#at++
    return { kind: /^\d/.test(text) ? 'integer' : 'atom', text: text.startsWith("'") ? unquote(text) : text }
  }

  #items(close: string, depth: number): readonly Term[] {
    const items: Term[] = []
    if (this.#take(close)) return items
    do items.push(this.#term(depth + 1))
    while (this.#take(','))
    if (!this.#take(close)) this.#fail(`a comma or ${close}`)
    return items
  }

  #binary(): Term {
    const text = this.#string()
    if ((this.#take('/') && !this.#take('utf8')) || !this.#take('>>')) this.#fail('a binary such as <<"text">>')
    return { kind: 'string', text }
  }

  /** Adjacent strings are one. */
  #string(): string {
    let text = ''
    for (; /^"./s.test(this.#next); this.#at++) text += unquote(this.#next)
    return text
  }

  #take(text: string): boolean {
    if (this.#next !== text) return false
    this.#at++
    return true
  }

  #fail(expected: string): never {
    const hint = HINTS.find(([pattern]) => pattern.test(this.#next))?.[1]
    const found = this.isDone ? 'the end of the file' : `'${this.#next.slice(0, 40)}'`
    throw new SyntaxProblem(`expected ${expected}, not ${found}${hint === undefined ? '' : `: ${hint}`}`)
  }
}

const unquote = (quoted: string): string =>
  quoted.slice(1, -1).replace(ESCAPE, (_, octal?: string, long?: string, short?: string, control?: string, other = '') => {
    if (octal !== undefined) return String.fromCodePoint(Number.parseInt(octal, 8))
    if (control !== undefined) return String.fromCodePoint(control.charCodeAt(0) % 32)
    const hex = long ?? short
    return hex === undefined ? (ESCAPES[other] ?? other) : String.fromCodePoint(Number.parseInt(hex, 16))
  })

export const itemsOf = (term: Term | undefined, kind: 'tuple' | 'list'): readonly Term[] | undefined =>
  term?.kind === kind ? term.items : undefined

export const textOf = (term: Term | undefined, kind: 'atom' | 'string' | 'integer'): string | undefined =>
  term?.kind === kind ? term.text : undefined
