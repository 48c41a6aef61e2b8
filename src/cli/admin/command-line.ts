// SPDX-License-Identifier: Apache-2.0
// The command line of `robustmq ctl`, read by the table of commands.
import { nearest } from '#base/config/text/nearest'
import { parseJson } from '#base/text/json'
import { type Command, type Form, type Option, option } from './command.ts'
import { COMMANDS, commandsOf, NOUNS } from './commands.ts'

export interface CommonOptions {
  /** Path of a configuration file of the node that is asked. */
  readonly file: string | undefined
  /** 'section.key=value', in order. */
  readonly settings: readonly string[]
  readonly url: string | undefined
  readonly isJson: boolean
  /** Undefined: once. */
  readonly watchSeconds: number | undefined
  /** Entries of a list; undefined for as many as a page has, Infinity for all. */
  readonly limit: number | undefined
}

/** Values by their place in the request: 'path.clientId', 'body.qos'. */
export type Values = ReadonlyMap<string, unknown>

export type CommandLine =
  | {
      readonly kind: 'command'
      readonly command: Command
      readonly values: Values
      /** Places of the passwords that options ask for. */
      readonly secrets: readonly string[]
      readonly common: CommonOptions
    }
  /** What is asked about: '', 'clients', 'clients list'. */
  | { readonly kind: 'help'; readonly about: string }
  | { readonly kind: 'misused'; readonly problem: string; readonly about: string }

/** Options of every command. */
export const COMMON_OPTIONS: readonly Option[] = [
  option('url URL', '', 'Address of the admin API (default ROBUSTMQ_URL, or that of the last login)'),
  option('config FILE', '', 'Use address and password of the node that has this configuration; for its own machine'),
  option('set section.key=value', '', 'Goes with --config'),
  option('output FORM', '', 'table (default) or json', ['table', 'json']),
  option('help', '', 'Explain the command'),
]
export const WATCH_OPTION = option('watch', '', 'Show it again every 2 seconds, or as many as follow')
export const LIST_OPTIONS: readonly Option[] = [
  option('limit NUMBER', '', 'Show so many (default 100)', 'number'),
  option('all', '', 'Show all'),
]

const SHORT: ReadonlyMap<string, string> = new Map([
  ['-c', '--config'],
  ['-o', '--output'],
  ['-h', '--help'],
  ['-n', '--limit'],
])
const WATCH_SECONDS = 2
/** Of the cluster commands, which may stand before the noun. */
const CLUSTER_VALUES: readonly string[] = ['--node', '--timeout', '--group']

export function optionsOf({ call, shows, options }: Command): readonly Option[] {
  const isRepeatable = call.startsWith('GET') && shows !== 'events'
  return [...options, ...(shows === 'pages' ? LIST_OPTIONS : []), ...(isRepeatable ? [WATCH_OPTION] : []), ...COMMON_OPTIONS]
}

/** The first word that is no option, nor the value of one. `options`: those that may stand before it. */
export function nounOf(words: readonly string[], options: readonly Option[] = [...COMMON_OPTIONS, ...LIST_OPTIONS]): string | undefined {
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? ''
    if (!word.startsWith('-')) return word
    const name = SHORT.get(word) ?? word
    const takesValue = options.some((known) => known.value !== '' && `--${known.name}` === name)
    const hasSeconds = name === '--watch' && /^\d/.test(words[at + 1] ?? '')
    if (takesValue || hasSeconds || CLUSTER_VALUES.includes(name)) at++
  }
  return undefined
}

/** `words` are those after `ctl`. */
export function parseCommandLine(words: readonly string[]): CommandLine {
  const noun = nounOf(words)
  const isHelp = words.some((word, at) => (word === '--help' || word === '-h') && !words.slice(0, at).includes('--'))
  if (noun === undefined) return isHelp ? { kind: 'help', about: '' } : misused('ctl needs a command', '')
  const commands = commandsOf(noun)
  if (commands.length === 0) return misused(`ctl ${noun} is not a command${hint(noun, [...NOUNS, 'cluster'], 'ctl ')}`, '')
  const rest = words.toSpliced(words.indexOf(noun), 1)
  const word = nounOf(rest, commands.flatMap(optionsOf))
  // The only verb of a noun goes without saying, and so does one that is implied: ctl messages plant/line1.
  const isOptional = commands.length === 1 || commands.some(({ isImplied }) => isImplied)
  const verb = isOptional && commands.every((command) => command.words !== `${noun} ${word}`) ? undefined : word
  const found = commandOf(noun, verb, commands)
  if (found === undefined) {
    if (isHelp) return { kind: 'help', about: noun }
    const verbs = commands.map((command) => command.words.slice(noun.length + 1))
    return misused(`ctl ${noun} ${verb} is not a command${hint(verb ?? '', verbs, `ctl ${noun} `)}`, noun)
  }
  if (isHelp) return { kind: 'help', about: verb === undefined ? noun : found.words }
  return new Reading(found).read(found.words === noun || verb === undefined ? rest : rest.toSpliced(rest.indexOf(verb), 1))
}

/** A noun alone lists or shows what it names. */
function commandOf(noun: string, verb: string | undefined, commands: readonly Command[]): Command | undefined {
  if (commands[0]?.words === noun) return commands[0]
  if (verb === undefined) return commands.find(({ words }) => /^\S+ (list|show)$/.test(words)) ?? commands[0]
  return commands.find(({ words }) => words === `${noun} ${verb}`)
}

/** One command line: gathers the values, or the first thing that is wrong. */
class Reading {
  readonly #command: Command
  readonly #options: readonly Option[]
  readonly #values = new Map<string, unknown>()
  readonly #secrets: string[] = []
  readonly #settings: string[] = []
  readonly #common = new Map<string, string>()
  #watchSeconds: number | undefined

  constructor(command: Command) {
    this.#command = command
    this.#options = optionsOf(command)
  }

  read(words: readonly string[]): CommandLine {
    const operands: string[] = []
    for (let at = 0; at < words.length; at++) {
      const word = words[at] ?? ''
      if (word === '--') {
        operands.push(...words.slice(at + 1))
        break
      }
      if (word === '-' || !word.startsWith('-')) {
        operands.push(word)
        continue
      }
      const [name, attached] = splitOption(word)
      const option = this.#options.find((known) => known.name === name)
      if (option === undefined) return this.#misused(`${word.split('=', 1)[0]} is not an option${this.#hint(name)}`)
      const next = words[at + 1]
      if (option === WATCH_OPTION) {
        const seconds = attached ?? (next !== undefined && /^\d+(\.\d+)?$/.test(next) ? words[++at] : undefined)
        this.#watchSeconds = seconds === undefined ? WATCH_SECONDS : Number(seconds)
        if (!(this.#watchSeconds > 0 && this.#watchSeconds <= 86_400)) return this.#misused('--watch takes a number of seconds')
        continue
      }
      if (option.value === '' && attached !== undefined)
        return this.#misused(`--${name} takes no value${option.form === 'secret' ? ': the password is asked for' : ''}`)
      const value = option.value === '' ? '' : (attached ?? words[++at])
      if (value === undefined) return this.#misused(`--${name} needs a value: --${name} ${option.value}`)
      const problem = this.#take(option, value)
      if (problem !== undefined) return this.#misused(problem)
    }
    const problem = this.#takeOperands(operands)
    if (problem !== undefined) return this.#misused(problem)
    const limit = this.#common.get('limit')
    return {
      kind: 'command',
      command: this.#command,
      values: this.#values,
      secrets: this.#secrets,
      common: {
        file: this.#common.get('config'),
        settings: this.#settings,
        url: this.#common.get('url'),
        isJson: this.#common.get('output') === 'json',
        watchSeconds: this.#watchSeconds,
        limit: this.#common.has('all') ? Number.POSITIVE_INFINITY : limit === undefined ? undefined : Number(limit),
      },
    }
  }

  /** What is wrong with the value. */
  #take(option: Option, value: string): string | undefined {
    const outcome = readValue(option.form, value, this.#values.get(option.to))
    if ('problem' in outcome) return `--${option.name} takes ${outcome.problem}`
    if (option.form === 'secret') this.#secrets.push(option.to)
    else if (option.to !== '') this.#values.set(option.to, outcome.value)
    else if (option.name === 'set') this.#settings.push(value)
    else if (option.name === 'limit' && Number(value) < 1) return '--limit takes a number from 1'
    else this.#common.set(option.name, value)
    return undefined
  }

  #takeOperands(words: readonly string[]): string | undefined {
    const { operands } = this.#command
    const takesMany = ['table', 'absent', 'list', 'pairs'].includes(String(operands.at(-1)?.form))
    const needed = operands.filter(({ isOptional }) => !isOptional).length
    if (words.length < needed || (words.length > operands.length && !takesMany)) {
      const takes = operands.map(({ name, isOptional }) => (isOptional ? `[${name}]` : name)).join(' ')
      const quotes = words.length > operands.length && operands.length > 0 ? '; a text with blanks stands in quotes' : ''
      return `ctl ${this.#command.words} takes ${takes === '' ? 'nothing more' : takes}${quotes}`
    }
    for (const [at, word] of words.entries()) {
      const operand = operands[Math.min(at, operands.length - 1)]
      if (operand === undefined) continue
      const outcome = readValue(operand.form, word, this.#values.get(operand.to))
      if ('problem' in outcome) return `${operand.name} is ${outcome.problem}`
      this.#values.set(operand.to, outcome.value)
    }
    return undefined
  }

  #hint(name: string): string {
    if (name === 'json') return ': did you mean --output json?'
    return hint(
      name,
      this.#options.map((option) => option.name),
      '--',
    )
  }

  #misused(problem: string): CommandLine {
    return misused(problem, this.#command.words)
  }
}

type Outcome = { readonly value: unknown } | { readonly problem: string }

function readValue(form: Form, text: string, before: unknown): Outcome {
  if (typeof form !== 'string') return form.includes(text) ? { value: text } : { problem: `one of ${form.join(', ')}` }
  switch (form) {
    case 'flag':
    case 'secret':
      return { value: true }
    case 'no':
      return { value: false }
    case 'number':
      return /^\d{1,15}$/.test(text) ? { value: Number(text) } : { problem: 'a number' }
    case 'numbers':
      return /^\d{1,15}$/.test(text)
        ? { value: [...((before as readonly number[] | undefined) ?? []), Number(text)] }
        : { problem: 'a number' }
    case 'list':
      return { value: [...((before as readonly string[] | undefined) ?? []), text] }
    case 'absent':
      return { value: { ...(before as object | undefined), [text]: null } }
    case 'pairs':
    case 'table': {
      const at = text.indexOf('=')
      if (at < 1) return { problem: 'NAME=VALUE' }
      const [name, value] = [text.slice(0, at), text.slice(at + 1)]
      if (form === 'pairs') return { value: [...((before as readonly unknown[] | undefined) ?? []), [name, value]] }
      return { value: { ...(before as object | undefined), [name]: settingOf(value) } }
    }
    case 'text':
    case 'file':
      return { value: text }
  }
}

/** As in a configuration file, but that texts need no quotes. */
function settingOf(text: string): unknown {
  const looksLikeJson = /^(true|false|-?\d{1,15}|\[.*\]|".*")$/su.test(text)
  return looksLikeJson ? (parseJson(text) ?? text) : text
}

/** '--name=value' */
function splitOption(word: string): readonly [string, string | undefined] {
  const at = word.indexOf('=')
  const written = at === -1 ? word : word.slice(0, at)
  return [(SHORT.get(written) ?? written).replace(/^--/, ''), at === -1 ? undefined : word.slice(at + 1)]
}

/** Other names by which people look for a command. */
const HABITS: ReadonlyMap<string, readonly string[]> = new Map([
  ['kick', ['disconnect']],
  ['ls', ['list']],
  ['get', ['show']],
  ['rm', ['delete', 'end', 'disconnect', 'cancel']],
  ['remove', ['delete', 'end', 'disconnect', 'cancel']],
  ['delete', ['end', 'disconnect', 'cancel']],
  ['add', ['create', 'set']],
  ['create', ['set']],
  ['status', ['cluster status', 'node']],
])

function hint(word: string, known: readonly string[], before: string): string {
  const meant = HABITS.get(word)?.find((name) => known.includes(name.split(' ')[0] ?? '')) ?? nearest(word, known)
  return meant === undefined ? '' : `: did you mean ${before}${meant}?`
}

const misused = (problem: string, about: string): CommandLine => ({ kind: 'misused', problem, about })

/** The command with these words. */
export const findCommand = (words: string): Command | undefined => COMMANDS.find((command) => command.words === words)
