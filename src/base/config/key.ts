// SPDX-License-Identifier: Apache-2.0
// The value types of configuration keys, with their parsers and formatters.

import { isNodeAddress } from '../address.ts'
import { must } from '../assert.ts'
import { MASK } from '../secret/mask.ts'
import type { KeyRisk } from './key-risk.ts'
import { formatDuration, parseDuration } from './text/duration.ts'
import { canonicalName, normalizeInput, splitList } from './text/normalize.ts'
import { formatSize, parseSize } from './text/size.ts'

/** Parses and formats one type of value. */
export interface Kind<T> {
  /** Completes 'expected …'. */
  readonly expected: string
  /** Present when values may hold secrets or references to them; see secret-key.ts. */
  readonly secret?: { readonly isPublicUrl: boolean; readonly isDeferred: boolean; readonly pattern: { test(text: string): boolean } }
  /** All values, if they are a closed set of words. */
  readonly choices?: readonly string[]
  /** Values are file paths and may start with the home directory. */
  readonly path?: boolean
  /** A more specific replacement for `expected`, given the rejected value. */
  explain?(value: unknown): string | undefined
  /** Parses a TOML value; undefined if invalid. */
  parse(value: unknown): T | undefined
  /** Parses an unquoted string from the environment or the command line. */
  parseText(text: string): T | undefined
  /** Writes a value as TOML. */
  format(value: T): string
}

export interface Key<T> extends Kind<T> {
  /** What the key does, in one line. */
  readonly text: string
  readonly default: T
  /** The default in words, where it depends on other keys. */
  readonly defaultText?: string
  /** A change takes effect on SIGHUP; else with the next start. */
  readonly reload: boolean
  /** Recorded with the data at the first start. A later start with another value is refused. */
  readonly fixed: boolean
  readonly risk: KeyRisk
}

export type Presence = 'required' | 'optional'

/** A key in a list's tables. It has no default: omitting it is an error unless it is optional. */
export interface Column<T, P extends Presence = 'required'> extends Kind<T> {
  /** What the key does, in one line. */
  readonly text: string
  /** Shown in the reference. */
  readonly example: T
  readonly presence: P
  /** Collects all keys that match no other column. The consumer validates them. */
  readonly takesOthers?: boolean
}

export interface Section<E extends Entries = Entries> {
  readonly text: string
  readonly entries: E
}

/** A list of tables, [[name]]; in the environment and on the command line, JSON. Its default is the empty list. */
export interface Tables<C extends Columns = Columns> {
  readonly text: string
  readonly columns: C
  /** Whether a change takes effect on SIGHUP. */
  readonly reload: boolean
  readonly risk: KeyRisk
}

/** By name in camelCase; files, environment and messages use snake_case. */
export interface Entries {
  readonly [name: string]: Key<unknown> | Section | Tables
}

export interface Columns {
  readonly [name: string]: Column<unknown, Presence>
}

export type ValueOf<E> =
  E extends Key<infer T>
    ? T
    : E extends Tables<infer C>
      ? readonly RowOf<C>[]
      : E extends Section<infer F>
        ? { readonly [N in keyof F]: ValueOf<F[N]> }
        : never

type RowOf<C> = {
  readonly [N in keyof C as C[N] extends Column<unknown> ? N : never]: CellOf<C[N]>
} & {
  readonly [N in keyof C as C[N] extends Column<unknown> ? never : N]?: CellOf<C[N]>
}

type CellOf<C> = C extends Column<infer T, Presence> ? T : never

export const section = <const E extends Entries>(text: string, entries: E): Section<E> => ({ text, entries })

export const tables = <const C extends Columns>(
  text: string,
  columns: C,
  { reload = false, risk }: { readonly reload?: boolean; readonly risk: KeyRisk },
): Tables<C> => ({
  text,
  columns,
  reload,
  risk,
})

export const optional = <T>(column: Column<T>): Column<T, 'optional'> => ({ ...column, presence: 'optional' })

/** A catch-all column. Strings are masked when formatted, since they may hold passwords. */
export const otherKeys = (options: ColumnOptions<OtherKeys>): Column<OtherKeys> => ({
  ...options,
  presence: 'required',
  takesOthers: true,
  expected: 'keys and values',
  parse: (value) => value as OtherKeys,
  parseText: () => undefined,
  format: (value) => `{ ${Object.entries(value).map(([name, member]) => `${name} = ${shownValue(member)}`)} }`,
})

/** Formats the value of a key outside the schema, masking anything that could be a secret. */
export const shownValue = (value: unknown): string => (typeof value === 'number' || typeof value === 'boolean' ? String(value) : HIDDEN)

export type OtherKeys = Readonly<Record<string, unknown>>

/** `V` is a value as TOML writes it. */
export interface KeyOptions<V> {
  readonly text: string
  readonly default: V
  readonly reload?: boolean
  readonly fixed?: boolean
  readonly risk: KeyRisk
}

export interface ColumnOptions<V> {
  readonly text: string
  readonly example: V
}

/** Builds a section key if `options` has a default, or a table column if it has an example. */
export function entry<T>(options: KeyOptions<unknown> | ColumnOptions<unknown>, kind: Kind<T>): Key<T> | Column<T> {
  const { text } = options
  const accepted = (value: unknown): T => must(kind.parse(value), 'a default or example is a value that its own key accepts')
  if ('example' in options) return { ...kind, text, example: accepted(options.example), presence: 'required' }
  const { reload = false, fixed = false, risk } = options
  return { ...kind, text, default: accepted(options.default), reload, fixed, risk }
}

interface TextRange {
  readonly pattern: { test(text: string): boolean }
  /** The pattern in words. */
  readonly expected: string
  readonly path?: boolean
  explain?(value: string): string | undefined
}

/** A masked value as TOML. */
export const HIDDEN = `"${MASK}"`

export function text(options: KeyOptions<string> & TextRange): Key<string>
export function text(options: ColumnOptions<string> & TextRange): Column<string>
export function text(options: (KeyOptions<string> | ColumnOptions<string>) & TextRange): Key<string> | Column<string> {
  const { pattern, expected, path = false } = options
  const parseText = (value: string): string | undefined => (pattern.test(value) ? value : undefined)
  return entry(options, {
    expected,
    path,
    explain: (value) => {
      if (typeof value === 'string') return options.explain?.(value)
      return typeof value === 'number' || typeof value === 'boolean' ? `a quoted string: ${expected}` : undefined
    },
    parse: (value) => (typeof value === 'string' ? parseText(value) : undefined),
    parseText,
    format: (value) => JSON.stringify(value),
  })
}

type TextList = TextRange & { readonly mayBeEmpty?: boolean }

/** A list of distinct strings. A column needs at least one, because an empty condition would never match. */
export function texts(options: KeyOptions<readonly string[]> & TextList): Key<readonly string[]>
export function texts(options: ColumnOptions<readonly string[]> & TextList): Column<readonly string[]>
export function texts(
  options: (KeyOptions<readonly string[]> | ColumnOptions<readonly string[]>) & TextList,
): Key<readonly string[]> | Column<readonly string[]> {
  const { pattern, expected } = options
  const isText = (value: unknown): value is string => typeof value === 'string' && pattern.test(value)
  const countMin = 'example' in options && options.mayBeEmpty !== true ? 1 : 0
  const parse = (value: unknown): readonly string[] | undefined => {
    const members = typeof value === 'string' && !value.includes(',') ? [value] : value
    return Array.isArray(members) && members.length >= countMin && members.every(isText) && new Set(members).size === members.length
      ? members
      : undefined
  }
  return entry(options, {
    expected: `a list of distinct strings, each ${expected}`,
    explain: (value) => (typeof value === 'string' && splitList(value).every(isText) ? 'a list of strings, ["…", "…"]' : undefined),
    parse,
    parseText: (value) => parse(value.trim() === '' ? [] : splitList(value)),
    format: (value) => `[${value.map((part) => JSON.stringify(part)).join(', ')}]`,
  })
}

interface IntegerRange {
  readonly min: number
  readonly max: number
  readonly isOdd?: boolean
}

export function integer(options: KeyOptions<number> & IntegerRange): Key<number>
export function integer(options: ColumnOptions<number> & IntegerRange): Column<number>
export function integer(options: (KeyOptions<number> | ColumnOptions<number>) & IntegerRange): Key<number> | Column<number> {
  const { min, max, isOdd = false } = options
  const parse = (written: unknown): number | undefined => {
    const value = numberOf(written)
    return value !== undefined && value >= min && value <= max && (!isOdd || value % 2 === 1) ? value : undefined
  }
  return entry(options, {
    expected: `an ${isOdd ? 'odd number' : 'integer'} from ${min} to ${max}`,
    parse,
    parseText: parse,
    format: String,
  })
}

/** Also accepts a quoted integer. */
function numberOf(value: unknown): number | undefined {
  const number = typeof value === 'string' && /^-?\d{1,16}$/.test(normalizeInput(value)) ? Number(normalizeInput(value)) : value
  return typeof number === 'number' && Number.isSafeInteger(number) ? number : undefined
}

type IntegerList = IntegerRange & { readonly mayBeEmpty?: boolean }

/** A list of distinct integers, also as a string: "2,4" or "[2, 4]". */
export function integers(options: KeyOptions<readonly number[]> & IntegerList): Key<readonly number[]>
export function integers(options: ColumnOptions<readonly number[]> & IntegerList): Column<readonly number[]>
export function integers(
  options: (KeyOptions<readonly number[]> | ColumnOptions<readonly number[]>) & IntegerList,
): Key<readonly number[]> | Column<readonly number[]> {
  const { min, max, mayBeEmpty = false } = options
  const isMember = (value: number | undefined): value is number => value !== undefined && value >= min && value <= max
  const parse = (value: unknown): readonly number[] | undefined => {
    if (typeof value === 'string') return parse(/^\s*\[\s*\]\s*$/.test(value) ? [] : splitList(value))
    const members = (Array.isArray(value) ? value : [value]).map(numberOf)
    return (mayBeEmpty || members.length > 0) && members.every(isMember) && new Set(members).size === members.length ? members : undefined
  }
  return entry(options, {
    expected: `a list of distinct integers from ${min} to ${max}`,
    parse,
    parseText: parse,
    format: (value) => `[${value.join(', ')}]`,
  })
}

const TRUE: readonly string[] = ['true', 'yes', 'on', '1']
const FALSE: readonly string[] = ['false', 'no', 'off', '0']

export function boolean(options: KeyOptions<boolean>): Key<boolean>
export function boolean(options: ColumnOptions<boolean>): Column<boolean>
export function boolean(options: KeyOptions<boolean> | ColumnOptions<boolean>): Key<boolean> | Column<boolean> {
  const parse = (value: unknown): boolean | undefined => {
    if (typeof value === 'boolean') return value
    const word = typeof value === 'string' || typeof value === 'number' ? normalizeInput(String(value)) : ''
    return TRUE.includes(word) ? true : FALSE.includes(word) ? false : undefined
  }
  return entry(options, {
    expected: 'true or false',
    parse,
    parseText: parse,
    format: String,
  })
}

export interface NodeAddress {
  readonly node: number
  /** 'host:port' */
  readonly address: string
}

const NODE_ID = /^[1-9]\d{0,4}$/

/** A table of node ids and addresses, or the string 'id=address,id=address'. The result is sorted by id. */
export function nodeAddresses(options: KeyOptions<Readonly<Record<string, string>>>): Key<readonly NodeAddress[]> {
  const parse = (value: unknown): readonly NodeAddress[] | undefined => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
    const nodes = Object.entries(value).map(([node, address]) => ({ node: Number(NODE_ID.exec(node)?.[0]), address: String(address) }))
    const isGood = ({ node, address }: NodeAddress): boolean => node <= 65535 && isNodeAddress(address)
    const isUnique = new Set(nodes.map(({ address }) => address)).size === nodes.length
    return nodes.every(isGood) && isUnique ? nodes.sort((a, b) => a.node - b.node) : undefined
  }
  const parseText = (text: string): readonly NodeAddress[] | undefined => {
    const inner = text.replace(/^\{(.*)\}$/, '$1').trim()
    const pairs = inner === '' ? [] : inner.split(',').map((pair) => pair.split('=').map((part) => part.trim()))
    const table = new Map(pairs.map(([node = '', address = '']) => [node, address]))
    return pairs.every(({ length }) => length === 2) && table.size === pairs.length ? parse(Object.fromEntries(table)) : undefined
  }
  const format = (nodes: readonly NodeAddress[]): string =>
    nodes.length === 0 ? '{}' : `{ ${nodes.map(({ node, address }) => `${node} = ${JSON.stringify(address)}`).join(', ')} }`
  const expected = 'a table of node ids, each with a "host:port" of its own (as text: 1=10.0.0.1:1228,2=10.0.0.2:1228)'
  return entry<readonly NodeAddress[]>(options, { expected, parse, parseText, format }) as Key<readonly NodeAddress[]>
}

const NO_LIMIT_WORDS: readonly string[] = ['never', 'unlimited']
/** The maximum of the keys that say how long something is kept. "never" stands for it where a key has no infinite value. */
const CENTURY = '36500d'

interface DurationRange {
  readonly min: string
  readonly max: string
  /** Also accepts "never", which is Infinity. */
  readonly never?: boolean
  /** Also accepts a bare number as seconds, for values that MQTT defines in seconds. */
  readonly seconds?: boolean
}

/** In milliseconds. */
export function duration(options: KeyOptions<string> & DurationRange): Key<number>
export function duration(options: ColumnOptions<string> & DurationRange): Column<number>
export function duration(options: (KeyOptions<string> | ColumnOptions<string>) & DurationRange): Key<number> | Column<number> {
  const { min, max, never = false, seconds = false } = options
  const minMs = parseDuration(min) ?? 0
  const maxMs = parseDuration(max) ?? Number.MAX_SAFE_INTEGER
  const noLimit = never ? 'never' : max === CENTURY ? max : undefined
  const parseText = (value: string): number | undefined => {
    const written = normalizeInput(value)
    if (noLimit !== undefined && NO_LIMIT_WORDS.includes(written)) return never ? Number.POSITIVE_INFINITY : maxMs
    const isNumber = /^\d+$/.test(written)
    const durationMs = isNumber && (seconds || Number(written) === 0) ? Number(written) * 1000 : parseDuration(value.normalize('NFKC'))
    return durationMs !== undefined && durationMs >= minMs && durationMs <= maxMs ? durationMs : undefined
  }
  return entry(options, {
    expected: `a duration from "${min}" to "${max}" (units ms, s, m, h, d)${seconds ? ', or a number of seconds' : ''}${noLimit === undefined ? '' : ', or "never"'}`,
    explain: (value) =>
      /^\d+$/.test(String(value)) && !seconds ? `a unit after the number, as in "${value}s": ms, s, m, h or d` : undefined,
    parse: (value) => (typeof value === 'string' || typeof value === 'number' ? parseText(String(value)) : undefined),
    parseText,
    format: (value) => (value === Number.POSITIVE_INFINITY ? '"never"' : `"${formatDuration(value)}"`),
  })
}

interface SizeRange {
  readonly min: string
  readonly max: string
  /** Also accepts "auto", which is Infinity. */
  readonly auto?: boolean
  /** Also accepts "unlimited", which is `max`. */
  readonly unlimited?: boolean
}

/** In bytes. */
export function size(options: KeyOptions<string> & SizeRange): Key<number>
export function size(options: ColumnOptions<string> & SizeRange): Column<number>
export function size(options: (KeyOptions<string> | ColumnOptions<string>) & SizeRange): Key<number> | Column<number> {
  const { min, max, auto = false, unlimited = false } = options
  const minBytes = parseSize(min) ?? 0
  const maxBytes = parseSize(max) ?? Number.MAX_SAFE_INTEGER
  const parseText = (value: string): number | undefined => {
    const written = normalizeInput(value)
    if (auto && written === 'auto') return Number.POSITIVE_INFINITY
    const bytes = unlimited && NO_LIMIT_WORDS.includes(written) ? maxBytes : parseSize(written)
    return bytes !== undefined && bytes >= minBytes && bytes <= maxBytes ? bytes : undefined
  }
  return entry(options, {
    expected: `a size from "${min}" to "${max}" (units KiB, MiB, GiB, TiB), or a count of bytes${auto ? ', or "auto"' : ''}${unlimited ? ', or "unlimited"' : ''}`,
    parse: (value) => (typeof value === 'string' || typeof value === 'number' ? parseText(String(value)) : undefined),
    parseText,
    format: (value) => (value === Number.POSITIVE_INFINITY ? '"auto"' : `"${formatSize(value)}"`),
  })
}

interface Members<T extends string> {
  readonly values: readonly T[]
  readonly aliases?: Readonly<Record<string, T>>
  /** Returns advice for a known invalid value. */
  explain?(value: unknown): string | undefined
}

export function choice<const T extends string>(options: KeyOptions<NoInfer<T>> & Members<T>): Key<T>
export function choice<const T extends string>(options: ColumnOptions<NoInfer<T>> & Members<T>): Column<T>
export function choice<const T extends string>(options: (KeyOptions<T> | ColumnOptions<T>) & Members<T>): Key<T> | Column<T> {
  const parse = (value: unknown): T | undefined => memberOf(options, value)
  return entry(options, {
    expected: `one of ${options.values.map((value) => `"${value}"`).join(', ')}`,
    choices: options.values,
    explain: (value) => options.explain?.(value),
    parse,
    parseText: parse,
    format: (value) => `"${value}"`,
  })
}

function memberOf<T extends string>({ values, aliases = {} }: Members<T>, value: unknown): T | undefined {
  if (typeof value !== 'string') return undefined
  // Fast path for files with many rules.
  const exact = values.find((known) => known === value)
  if (exact !== undefined) return exact
  const written = canonicalName(value)
  const alias = Object.keys(aliases).find((name) => canonicalName(name) === written)
  return alias === undefined ? values.find((known) => canonicalName(known) === written) : aliases[alias]
}

/** Distinct members of a closed set, at least one, in the order of the set. */
export function list<const T extends string>(options: KeyOptions<readonly NoInfer<T>[]> & Members<T>): Key<readonly T[]>
export function list<const T extends string>(options: ColumnOptions<readonly NoInfer<T>[]> & Members<T>): Column<readonly T[]>
export function list<const T extends string>(
  options: (KeyOptions<readonly T[]> | ColumnOptions<readonly T[]>) & Members<T>,
): Key<readonly T[]> | Column<readonly T[]> {
  const { values } = options
  const parse = (value: unknown): readonly T[] | undefined => {
    const written = typeof value === 'string' ? splitList(value) : value
    if (!Array.isArray(written) || written.length === 0) return undefined
    const named = new Set(written.map((name) => memberOf(options, name)))
    return named.has(undefined) || named.size < written.length ? undefined : values.filter((known) => named.has(known))
  }
  return entry(options, {
    expected: `a list of distinct names from ${values.map((value) => `"${value}"`).join(', ')}`,
    parse,
    parseText: parse,
    format: (value) => `[${value.map((name) => `"${name}"`).join(', ')}]`,
  })
}
