// SPDX-License-Identifier: Apache-2.0
// The option parser of every command. `util.parseArgs` splits the arguments; a table of options converts and validates the values.
import { parseArgs } from 'node:util'
import { parseDuration } from '#base/config/text/duration'
import { nearest } from '#base/config/text/nearest'
import { parseSize } from '#base/config/text/size'
import { parseJson } from '#base/text/json'

/** How an argument is converted. A range accepts the integers within it, and an array lists the accepted strings. */
export type ValueType =
  | 'text'
  /** A regular expression that precedes KEY=VALUE arguments, and must not be mistaken for one. */
  | 'pattern'
  | 'number'
  /** A path; the command replaces it with the file's contents. */
  | 'file'
  | 'flag'
  /** A flag that yields false. */
  | 'no'
  /** A flag that makes the command prompt for a password. */
  | 'secret'
  // The following types may be repeated, and accumulate their values.
  | 'list'
  | 'numbers'
  /** NAME=VALUE, as an ordered list of pairs. */
  | 'pairs'
  /** Like 'pairs', but also accepts mqttx's 'NAME: VALUE'. */
  | 'properties'
  /** KEY=VALUE, as an object. */
  | 'table'
  /** Like 'table', but 'unlimited' and 'none' are null, and commas make a list. */
  | 'changes'
  /** Keys to unset, as an object of nulls. */
  | 'absent'
  | { readonly from: number; readonly to: number }
  | readonly string[]

/** An option or a positional argument. */
export interface Parameter {
  /** Where the value is stored in `ParsedArgs`. */
  readonly key: string
  readonly type: ValueType
  readonly help: string
}

export interface Option extends Parameter {
  /** Every spelling, with its dashes. */
  readonly names: readonly string[]
  /** The value's name in the help; '' if no value is required. */
  readonly placeholder: string
  /** Rejects a second occurrence and an empty value. */
  readonly isStrict?: boolean
  /** For an option with a variable number of values: how many of the following arguments it consumes. */
  readonly arity?: (following: readonly string[]) => number
}

/** `usage` lists the names and then the placeholder, if any: '-h --host HOST'. */
export function option(key: string, usage: string, help = '', type?: ValueType): Option {
  const words = usage.split(' ')
  const names = words.filter((word) => word.startsWith('-'))
  const placeholder = words[names.length] ?? ''
  return { key, names, placeholder, help, type: type ?? (placeholder === '' ? 'flag' : 'text') }
}

/** `option` is undefined for an unknown name. */
type OptionToken = {
  readonly kind: 'option'
  readonly name: string
  readonly option: Option | undefined
  readonly values: readonly string[]
}
export type Token = OptionToken | { readonly kind: 'positional'; readonly value: string; readonly index: number }

/** Splits the arguments from index `start` on. Never fails, and accepts values that start with a dash. */
export function tokenize(args: readonly string[], options: readonly Option[], start = 0): readonly Token[] {
  const valued = options.filter(({ placeholder }) => placeholder !== '').flatMap(({ names }) => names)
  const { tokens } = parseArgs({
    // Single-dash names are passed as long options. Otherwise mqttx's `-rt` would mean `-r -t`, and the typo `-topic` would mean `-t opic`.
    args: args.slice(start).map((arg) => (/^-[^-]/.test(arg) ? `--${arg}` : arg)),
    options: Object.fromEntries(valued.map((name) => [name.replace(/^--/, ''), { type: 'string' as const }])),
    strict: false,
    tokens: true,
  })
  const result: Token[] = []
  for (const token of tokens) {
    const index = start + token.index
    const arg = args[index] ?? ''
    if (token.kind === 'positional') result.push({ kind: 'positional', value: arg, index })
    if (token.kind !== 'option') continue
    const [name = ''] = arg.split('=', 1)
    const option = options.find(({ names }) => names.includes(name))
    const inline = token.inlineValue ? [token.value] : []
    const following = [...inline, ...args.slice(index + 1)]
    const count = Math.max(option?.arity?.(following) ?? 0, token.value === undefined ? 0 : 1)
    result.push({ kind: 'option', name, option, values: following.slice(0, count) })
    // parseArgs consumes at most one value, so it is restarted after the last one.
    if (option?.arity !== undefined) return [...result, ...tokenize(args, options, index + 1 + count - inline.length)]
  }
  return result
}

/** The converted values of a command line, by key. Parsing stops at the first error and keeps the values before it. */
export class ParsedArgs {
  readonly values = new Map<string, unknown>()
  readonly positionals: string[] = []
  readonly error: string | undefined

  /** `hint` returns the suggestion that is appended to the error for an unknown option. */
  constructor(tokens: readonly Token[], hint: (name: string) => string) {
    for (const token of tokens) {
      if (token.kind === 'positional') this.positionals.push(token.value)
      else if (token.option === undefined) this.error = `${token.name} is not an option${hint(token.name)}`
      else this.error = this.#addOption(token.option, token)
      if (this.error !== undefined) break
    }
  }

  has(key: string): boolean {
    return this.values.has(key)
  }

  text(key: string): string | undefined {
    return this.values.get(key) as string | undefined
  }

  number(key: string): number | undefined {
    return this.values.get(key) as number | undefined
  }

  texts(key: string): readonly string[] {
    return (this.values.get(key) ?? []) as readonly string[]
  }

  pairs(key: string): readonly (readonly [string, string])[] {
    return (this.values.get(key) ?? []) as readonly (readonly [string, string])[]
  }

  /** Converts and stores one value. Returns an error message if it is invalid; the message omits the value, which may be a secret. */
  add(name: string, { key, type }: Parameter, text: string): string | undefined {
    const result = convert(type, text, this.values.get(key))
    if ('expected' in result) return `${name}: expected ${result.expected}`
    this.values.set(key, result.value)
    return undefined
  }

  #addOption(option: Option, { name, values }: OptionToken): string | undefined {
    const [value] = values
    if (option.isStrict && this.has(option.key)) return `${name} is given twice`
    if (option.arity !== undefined) {
      this.values.set(option.key, values)
      return undefined
    }
    if (option.placeholder === '' && value !== undefined)
      return `${name} takes no value${option.type === 'secret' ? ': the command prompts for the password' : ''}`
    if (option.placeholder !== '' && (value === undefined || (option.isStrict && value === '')))
      return `${name} needs a value: ${name} ${option.placeholder}`
    return this.add(name, option, withoutUnit(option.placeholder, value ?? ''))
  }
}

const UNIT_MS: ReadonlyMap<string, number> = new Map([
  ['SECONDS', 1000],
  ['MINUTES', 60_000],
])

/** An option whose value is named SECONDS, MINUTES or BYTES also takes a duration or size with its unit. */
export function withoutUnit(placeholder: string, text: string): string {
  const unitMs = UNIT_MS.get(placeholder)
  const durationMs = unitMs === undefined ? undefined : parseDuration(text)
  if (unitMs !== undefined && durationMs !== undefined) return String(durationMs / unitMs)
  return placeholder === 'BYTES' ? String(parseSize(text) ?? text) : text
}

function convert(type: ValueType, text: string, previous: unknown): { readonly value: unknown } | { readonly expected: string } {
  const number = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
  const append = (item: unknown) => ({ value: [...((previous ?? []) as readonly unknown[]), item] })
  const assign = (key: string, item: unknown) => ({ value: { ...(previous as object | undefined), [key]: item } })
  if (typeof type !== 'string') {
    if (!('from' in type)) return type.includes(text) ? { value: text } : { expected: `one of ${type.join(', ')}` }
    const signed = /^-[1-9]\d{0,14}$/.test(text) ? Number(text) : number
    return signed >= type.from && signed <= type.to ? { value: signed } : { expected: `a number from ${type.from} to ${type.to}` }
  }
  switch (type) {
    case 'text':
    case 'file':
      return { value: text }
    case 'pattern':
      return /^[a-z-]+=/.test(text) ? { expected: 'a regular expression, not KEY=VALUE; [=] matches an equals sign' } : { value: text }
    case 'flag':
    case 'secret':
    case 'no':
      return { value: type !== 'no' }
    case 'number':
    case 'numbers':
      if (Number.isNaN(number)) return { expected: 'a number' }
      return type === 'number' ? { value: number } : append(number)
    case 'list':
      return append(text)
    case 'absent':
      return assign(text, null)
    case 'pairs':
    case 'properties':
    case 'changes':
    case 'table': {
      const [, name, value = ''] = (type === 'properties' ? /^(.+?)(?:=|: )(.*)$/su : /^([^=]+)=(.*)$/su).exec(text) ?? []
      if (name === undefined) return { expected: 'NAME=VALUE' }
      if (type === 'changes') return assign(name, parseChange(value))
      return type === 'table' ? assign(name, parseSetting(value)) : append([name, value])
    }
  }
}

/** Parses a value as in a configuration file, except that strings need no quotes. The only objects are AMQP's typed values. */
function parseSetting(text: string): unknown {
  const looksLikeJson = /^(true|false|-?\d{1,15}|\[.*\]|".*"|\{"@type".*\})$/su.test(text)
  return looksLikeJson ? (parseJson(text) ?? text) : text
}

function parseChange(text: string): unknown {
  if (text === 'unlimited' || text === 'none') return null
  const value = parseSetting(text)
  return typeof value === 'string' && value.includes(',') ? value.split(',').map((member) => member.trim()) : value
}

export const longNames = (options: readonly Option[]): readonly string[] =>
  options.flatMap(({ names }) => names).filter((name) => name.startsWith('--'))

/** Returns ': did you mean --name?' for the closest option, or ''. */
export function suggestOption(name: string, options: readonly Option[]): string {
  const known = new Map(longNames(options).map((long) => [long.slice(2).replaceAll('-', '_'), long]))
  const closest = known.get(nearest(name.replace(/^-+/, ''), [...known.keys()]) ?? '')
  return closest === undefined ? '' : `: did you mean ${closest}?`
}

export const optionRows = (options: readonly Option[]): readonly (readonly [string, string])[] =>
  options.map(({ names, placeholder, help }) => [`${names.join(', ')} ${placeholder}`.trimEnd(), help])

const HELP_COLUMNS = 80
/** A longer name gets a line of its own. */
const NAME_COLUMNS_MAX = 26

/** Breaks help text at spaces. It starts in column `indent`, and so do its further lines. */
export function wrapHelp(text: string, indent = 0): string {
  const lines = text.match(new RegExp(`\\S.{0,${HELP_COLUMNS - indent - 1}}(?= |$)|\\S+`, 'g')) ?? []
  return lines.join(`\n${' '.repeat(indent)}`)
}

/** Formats names and their descriptions as two aligned columns. */
export function helpTable(rows: readonly (readonly [string, string])[]): string {
  const width = Math.max(0, ...rows.map(([name]) => name.length).filter((length) => length <= NAME_COLUMNS_MAX))
  const cell = (name: string): string => (name.length > width ? `${name}\n  ${' '.repeat(width)}` : name.padEnd(width))
  return rows.map(([name, help]) => `  ${cell(name)}  ${wrapHelp(help, width + 4)}\n`).join('')
}
