// SPDX-License-Identifier: Apache-2.0
// JSON whose numbers keep their digits: 64-bit ids and "21.0" are shown as the device sent them.
import type { Payload } from './types.ts'

/** In valid JSON: a string, a bare word or number, an empty container, or punctuation. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[^\s"[\]{},:]+|\[\s*\]|\{\s*\}|\S/g
/** Deeper levels are not indented further, or the output would grow quadratically. */
const INDENT_MAX = 40

const depthChange = (token: string): number => (token === '{' || token === '[' ? 1 : token === '}' || token === ']' ? -1 : 0)

/** Changes nothing but the whitespace of valid JSON. */
export function indented(json: string): string {
  let depth = 0
  let text = ''
  for (const [token] of json.matchAll(TOKEN)) {
    const change = depthChange(token)
    depth += change
    const newLine = `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`
    if (change < 0) text += newLine + token
    else if (change > 0 || token === ',') text += token + newLine
    else text += token === ':' ? ': ' : token
  }
  return text
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

/** A JSON number that a double would change, such as 9007199254740993 or 21.0. */
class ExactNumber {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

export const isTable = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof ExactNumber)

/** Parses valid JSON so that `stringifyExactly` gives the same numbers back. */
export function parseExactly(json: string): unknown {
  const numbers: string[] = []
  const indexed = json.replace(TOKEN, (token) => (/^[-\d]/.test(token) ? String(numbers.push(token) - 1) : token))
  const numberOf = (text = ''): unknown => (String(Number(text)) === text ? Number(text) : new ExactNumber(text))
  return JSON.parse(indexed, (_, value) => (typeof value === 'number' ? numberOf(numbers[value]) : value))
}

export function stringifyExactly(value: unknown): string {
  if (value instanceof ExactNumber) return value.text
  if (Array.isArray(value)) return `[${value.map(stringifyExactly)}]`
  if (!isTable(value)) return JSON.stringify(value ?? null)
  const members = Object.entries(value).filter(([, member]) => member !== undefined)
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${stringifyExactly(member)}`)}}`
}

/** Parses a response of the API. Payloads in the encoding "json", AMQP properties and connector previews are returned as JSON text. */
export function parseResponse(path: string, json: string): unknown {
  if (path === '/connector-preview') return JSON.parse(quoteMembers(json, 'result'))
  if (!/^\/(messages(?!\/export)|retained|amqp\/queues\/[^/]+\/(messages|dead-letters))\b/.test(path)) return JSON.parse(json)
  const names = path.startsWith('/amqp/') ? ['payload', 'properties'] : ['payload']
  return JSON.parse(quoteMembers(json, ...names), function (this: Payload, name, value) {
    return name === 'payload' && this.payloadEncoding !== 'json' ? JSON.parse(value) : value
  })
}

/** Replaces the value of each outermost member of these names with a string that holds its text. */
function quoteMembers(json: string, ...names: readonly string[]): string {
  let text = ''
  let copied = 0
  let previous = ''
  /** Nesting depth inside the value being replaced; undefined outside it. */
  let depth: number | undefined
  for (const { 0: token, index } of json.matchAll(TOKEN)) {
    const end = index + token.length
    if (depth !== undefined) depth += depthChange(token)
    const begins = depth === undefined && token === ':' && names.includes(previous.slice(1, -1))
    previous = token
    if (!begins && depth !== 0) continue
    text += begins ? json.slice(copied, end) : JSON.stringify(json.slice(copied, end))
    copied = end
    depth = begins ? 0 : undefined
  }
  return text + json.slice(copied)
}
