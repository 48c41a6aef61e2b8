// SPDX-License-Identifier: Apache-2.0
// Words the problems of a JSON file as 'FILE:LINE: key: problem'. No value is quoted, because it may be a secret.
// Scanning does not yield to the event loop, so this is for commands and failed starts.
import { outlineJsonSync } from './json-outline.ts'

type Path = readonly (string | number)[]

const DEPTH_MAX = 256
const NEWLINE = 0x0a

interface Span {
  readonly start: number
  readonly end: number
  readonly line: number
  /** By name or index; filled on first use. */
  members?: ReadonlyMap<string, Span>
}

export class JsonFile {
  readonly #name: string
  readonly #bytes: Buffer
  readonly #root: Span

  constructor(name: string, text: string) {
    this.#name = name
    this.#bytes = Buffer.from(text.trimEnd())
    this.#root = { start: 0, end: this.#bytes.length, line: 1 }
  }

  /** Undefined if the file is valid JSON. `at` is 'FILE:LINE'. */
  syntaxError(): { readonly at: string; readonly problem: string } | undefined {
    const outline = outlineJsonSync(this.#bytes, { depthMax: DEPTH_MAX, membersMax: 0 })
    if (outline.kind === 'valid') return undefined
    const before = this.#bytes.toString('utf8', 0, outline.at)
    const [offset, cause] = causeOf(before, this.#bytes.toString('utf8', outline.at, outline.at + 4))
    const line = 1 + this.#newlines(0, Buffer.byteLength(before.slice(0, offset)))
    return { at: `${this.#name}:${line}`, problem: outline.kind === 'tooDeep' ? outline.reason : `invalid JSON: ${cause}` }
  }

  /** 'FILE:LINE' of a value, or of the nearest one around it that exists. Only 'FILE' for the whole document. */
  locate(path: Path): string {
    let span = this.#root
    for (const key of path) {
      span.members ??= this.#membersOf(span)
      const member = span.members.get(String(key))
      if (member === undefined) break
      span = member
    }
    return span === this.#root ? this.#name : `${this.#name}:${span.line}`
  }

  /** A syntax error takes the place of a problem of the whole document. */
  describe(path: Path, problem: string): string {
    if (path.length > 0) return `${this.locate(path)}: ${keyText(path)}: ${problem}`
    const error = this.syntaxError() ?? { at: this.#name, problem }
    return `${error.at}: ${error.problem}`
  }

  #membersOf(span: Span): ReadonlyMap<string, Span> {
    const outline = outlineJsonSync(this.#bytes.subarray(span.start, span.end), {
      depthMax: DEPTH_MAX,
      membersMax: Number.POSITIVE_INFINITY,
    })
    const members = new Map<string, Span>()
    let previous = span
    for (const [index, member] of outline.kind === 'valid' ? outline.members.entries() : []) {
      const start = span.start + member.start
      previous = { start, end: span.start + member.end, line: previous.line + this.#newlines(previous.start, start) }
      members.set(String(member.name === undefined ? index : JSON.parse(String(member.name))), previous)
    }
    return members
  }

  #newlines(start: number, end: number): number {
    let count = 0
    for (let at = start; at < end; at++) if (this.#bytes[at] === NEWLINE) count++
    return count
  }
}

/** 'queues[0].name', or 'entry 1, topic' in a top-level list. */
function keyText([first, ...rest]: Path): string {
  const isIndex = (key: unknown): boolean => /^\d+$/.test(String(key))
  const inner = rest.map((key) => (isIndex(key) ? `[${key}]` : `.${key}`)).join('')
  return isIndex(first) ? `entry ${Number(first) + 1}${inner.replace(/^\./, ', ')}` : `${first}${inner}`
}

/** Guesses the mistake from the text around the point where parsing stopped. Returns its offset in `before` too. */
function causeOf(before: string, after: string): readonly [number, string] {
  const written = before.trimEnd()
  const last = written.slice(-1)
  if (after === '')
    return [written.length, written === '' ? 'the file is empty' : 'the file ends early: a closing bracket or quote is missing']
  if (last === ',' && /^[\]}]/.test(after)) return [written.length, `remove the comma before ${after[0]}`]
  if (after.startsWith('```')) return [before.length, 'delete the fence of the code block']
  if (last === '\\') return [before.length, 'write a backslash as \\\\']
  if (/^(\/[/*]|#)/.test(after)) return [before.length, 'comments are not allowed']
  if (/^['\u2018-\u201f]/.test(after)) return [before.length, 'use straight double quotes']
  if (/^[\r\n\t]/.test(after)) return [before.length, 'a value is cut by a line break or tab: is a closing quote missing?']
  if (/[\w"\]}]/.test(last) && /^["[{]/.test(after)) return [written.length, 'expected a comma, colon or closing bracket after the value']
  if (/[{[,:]/.test(last) && /^[a-z]/i.test(after)) return [before.length, 'words other than true, false and null need double quotes']
  return [before.length, `unexpected character in column ${before.length - before.lastIndexOf('\n')}`]
}
