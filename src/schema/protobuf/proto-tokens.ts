// SPDX-License-Identifier: Apache-2.0
// The tokens of a .proto file.

/** A comment, a string, a word or number, or a single character. Unterminated comments and strings match too, so no text is scanned twice. */
const TOKEN = /\/\/[^\n]*|\/\*[\s\S]*?(?:\*\/|$)|(["'])(?:(?!\1)[^\\]|\\[\s\S])*\1?|[\w.+-]+|\S/g
const NAME = /^[A-Za-z_]\w*$/
const TYPE_NAME = /^\.?[A-Za-z_]\w*(\.[A-Za-z_]\w*)*$/
const ESCAPES: Readonly<Record<string, string>> = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' }

const isComment = (token: string): boolean => token.startsWith('//') || (token.startsWith('/*') && token.endsWith('*/'))

/** The text without its comments and layout. */
export const plainTokens = (text: string): string =>
  (text.match(TOKEN) ?? [])
    .filter((token) => !isComment(token))
    .map((token) => (token.length === 1 || /^["']|^\w+$/.test(token) ? token : token.match(/\w+|\S/g)?.join(' ')))
    .join(' ')

/** The methods consume what they name, and throw if something else is next. */
export class ProtoTokens {
  readonly #text: string
  readonly #pattern = new RegExp(TOKEN)
  #offset = 0
  /** Empty at the end of the file. */
  current = ''

  constructor(text: string) {
    this.#text = text
    this.#advance()
  }

  /** Where the current token begins. */
  get offset(): number {
    return this.#offset
  }

  get isString(): boolean {
    return this.current[0] === '"' || this.current[0] === "'"
  }

  unexpected(expected: string): Error {
    const found = this.current === '' ? 'unexpected end of file' : `illegal token '${this.current.slice(0, 50)}'`
    return new Error(`${found} (line ${this.#text.slice(0, this.#offset).split('\n').length}): expected ${expected}`)
  }

  next(): string {
    const token = this.current
    if (token === '') throw this.unexpected('the rest of the declaration')
    this.#advance()
    return token
  }

  /** Consumes the token only if it is next. */
  accept(token: string): boolean {
    if (this.current !== token) return false
    this.#advance()
    return true
  }

  expect(token: string): void {
    if (!this.accept(token)) throw this.unexpected(`'${token}'`)
  }

  name(): string {
    if (!NAME.test(this.current)) throw this.unexpected('a name')
    return this.next()
  }

  /** A dotted name, which may be broken over lines. */
  typeName(): string {
    const parts = [this.next()]
    while (parts.at(-1)?.endsWith('.') || this.current.startsWith('.')) parts.push(this.next())
    const name = parts.join('')
    if (!TYPE_NAME.test(name)) throw this.unexpected(`a type name before it, not '${name}'`)
    return name
  }

  integer(): number {
    const value = /^max$/i.test(this.current) ? 2 ** 29 - 1 : parseInteger(this.current)
    if (value === undefined) throw this.unexpected('an integer')
    this.#advance()
    return Number(value)
  }

  /** An identifier or a number, as text. Integers are converted to decimal. */
  constant(): string {
    const token = this.next()
    return String(parseInteger(token) ?? token)
  }

  /** Adjacent literals, joined, with their escapes left in place. */
  string(): string {
    if (!this.isString) throw this.unexpected('a string')
    let text = ''
    while (this.isString) text += this.next().slice(1, -1)
    return text
  }

  /** The tokens that `parse` consumes. */
  record(parse: () => void): string {
    const start = this.#offset
    parse()
    return plainTokens(this.#text.slice(start, this.#offset))
  }

  /** Everything from `{` to the matching `}`. */
  skipBlock(): void {
    this.expect('{')
    for (let depth = 1; depth > 0; ) {
      const token = this.next()
      if (token === '{') depth++
      else if (token === '}') depth--
    }
  }

  #advance(): void {
    do {
      const match = this.#pattern.exec(this.#text)
      this.current = match?.[0] ?? ''
      this.#offset = match?.index ?? this.#text.length
    } while (isComment(this.current))
  }
}

/** A decimal, hexadecimal or octal literal. */
function parseInteger(token: string): bigint | undefined {
  const [, sign, digits] = /^(-?)(0x[\da-f]{1,32}|0[0-7]{0,32}|[1-9]\d{0,32})$/i.exec(token) ?? []
  if (digits === undefined) return undefined
  const magnitude = BigInt(digits.replace(/^0(?=\d)/, '0o'))
  return sign === '' ? magnitude : -magnitude
}

/** The value of a string literal. Octal and hexadecimal escapes stand for bytes of UTF-8. */
export function unescapeString(literal: string): string {
  const bytesOf = (text: string): string => Buffer.from(text).toString('latin1')
  const bytes = bytesOf(literal).replace(/\\([0-7]{1,3}|x[\da-fA-F]{1,2}|u[\da-fA-F]{4}|U000[\da-fA-F]{5}|.)/g, (_, code: string) => {
    if (/^[0-7]/.test(code)) return String.fromCharCode(Number.parseInt(code, 8))
    if (code.length === 1) return ESCAPES[code] ?? code
    const character = String.fromCodePoint(Number.parseInt(code.slice(1), 16))
    return code[0] === 'x' ? character : bytesOf(character)
  })
  return Buffer.from(bytes, 'latin1').toString()
}
