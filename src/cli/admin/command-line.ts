// SPDX-License-Identifier: Apache-2.0
// Resolves `robustmq ctl NOUN VERB` in the command table and parses its arguments.
import { nearest } from '#base/config/text/nearest'
import { CLUSTER_OPTIONS } from '../cluster/arguments.ts'
import { type Option, ParsedArgs, suggestOption, tokenize, withoutUnit } from '../options.ts'
import { unescaped } from '../text/terminal-text.ts'
import { CONNECTOR_FILE, type Command, ITEM_FILE, option } from './command.ts'
import { commandsOf, findCommand } from './commands.ts'
import { ARCHIVE_RESTORE } from './noun/archive-commands.ts'
import { CONTEXT_COMMANDS } from './noun/context-commands.ts'
import { NOUNS } from './nouns.ts'
import { VERBS } from './verbs.ts'

export interface CommonOptions {
  /** The target node's configuration file. */
  readonly file: string | undefined
  /** 'section.key=value', in order. */
  readonly settings: readonly string[]
  readonly url: string | undefined
  readonly context: string | undefined
  readonly tenant: string | undefined
  readonly isJson: boolean
  /** Only show the effects. False for a command that has a --dry-run option of its own. */
  readonly isDryRun: boolean
  readonly isConfirmed: boolean
  /** The refresh interval; undefined to run once. */
  readonly watchSeconds: number | undefined
  /** Maximum number of list entries: undefined for the default, Infinity for all. */
  readonly limit: number | undefined
}

/** Values by request field: 'path.clientId', 'body.qos'. */
export type Values = ReadonlyMap<string, unknown>

export type CommandLine =
  | {
      readonly kind: 'command'
      readonly command: Command
      readonly values: Values
      /** The request fields of passwords to prompt for. */
      readonly secrets: readonly string[]
      readonly common: CommonOptions
    }
  /** `about` is the help topic: '', 'clients' or 'clients list'. */
  | { readonly kind: 'help'; readonly about: string }
  | { readonly kind: 'misused'; readonly problem: string; readonly about: string }

// These options control the command itself. Their keys have no dot, unlike request fields.
export const COMMON_OPTIONS: readonly Option[] = [
  option('context NAME', 'context', 'Use this saved context (default: ROBUSTMQ_CONTEXT, or the current one)'),
  option('url URL', 'url', 'Admin API address (default: ROBUSTMQ_URL, or that of the last login)'),
  option('config FILE', 'config', 'Take the address and password from the configuration of a local node'),
  option('set section.key=value', 'set', 'Override a key of --config', 'list'),
  option('tenant NAME', 'tenant', "Act in this tenant (default: the operator's own, or default)"),
  option('output FORMAT', 'output', 'table (default) or json; --json is short for the latter', ['table', 'json']),
  option('escaped', 'escaped', 'Read escapes in names as ctl prints them, such as \\x00'),
  option('help', 'help', 'Show this help'),
]
const LIST_OPTIONS: readonly Option[] = [
  option('limit NUMBER', 'limit', 'Maximum number of entries (default 100)', 'number'),
  option('all', 'all', 'Show all entries'),
]
const DRY_RUN_OPTION = option('dry-run', 'dryRun', 'Show what would be lost or opened, and change nothing')
const YES_OPTION = option('yes', 'yes', 'Never ask for confirmation')
const JSON_OPTION = option('json', 'json', '')
const FILE_OPTION = option(
  'file FILE',
  ITEM_FILE,
  'Take the item from the JSON that show or list prints, or - for standard input; arguments override it',
)
const WATCH_SECONDS = 2
const WATCH_OPTION: Option = {
  ...option('watch', 'watch', `Refresh every ${WATCH_SECONDS} seconds; --watch SECONDS sets the interval`),
  arity: ([next = '']) => (/^\d+(\.\d+)?$/.test(withoutUnit('SECONDS', next)) ? 1 : 0),
}
const OPTIONS_BEFORE_NOUN = [...COMMON_OPTIONS, ...LIST_OPTIONS, WATCH_OPTION, YES_OPTION, ...CLUSTER_OPTIONS]

/** The options that the help lists. */
export function optionsOf(command: Command): readonly Option[] {
  const { call, shows, preview, item } = command
  const hasFileOption = command.options.some(({ names }) => names.includes('--file'))
  const options = item === undefined || hasFileOption ? command.options : [...command.options, FILE_OPTION]
  if (CONTEXT_COMMANDS.includes(command)) return [...options, ...COMMON_OPTIONS.filter(({ key }) => key === 'output' || key === 'help')]
  const isRepeatable = call.startsWith('GET') && !['events', 'export', 'resources'].includes(shows)
  const hasOwnDryRun = options.some(({ names }) => names.includes('--dry-run'))
  return [
    ...options,
    ...(preview === undefined || hasOwnDryRun ? [] : [DRY_RUN_OPTION]),
    ...(preview === 'asks' ? [YES_OPTION] : []),
    ...(shows === 'pages' ? LIST_OPTIONS : []),
    ...(isRepeatable ? [WATCH_OPTION] : []),
    ...COMMON_OPTIONS.filter(({ key }) => key !== 'context' || call !== ''),
  ]
}

/** Returns the first positional argument and all other arguments. */
function takePositional(words: readonly string[], options: readonly Option[]): readonly [string | undefined, readonly string[]] {
  const first = tokenize(words, options).find((token) => token.kind === 'positional')
  return first === undefined ? [undefined, words] : [first.value, words.toSpliced(first.index, 1)]
}

/** Whether the words are a `ctl cluster` command that runs over gRPC. The verbs in the command table use the admin API, and `status` can do both. */
export function isClusterOperation(words: readonly string[]): boolean {
  const [noun, rest] = takePositional(words, OPTIONS_BEFORE_NOUN)
  if (noun !== 'cluster') return false
  const [verb] = takePositional(rest, [...commandsOf(noun).flatMap(optionsOf), ...OPTIONS_BEFORE_NOUN])
  if (verb === 'status') return !rest.some((word) => /^--(context|url|watch)(=|$)/.test(word))
  return findCommand(`${noun} ${verb}`) === undefined
}

/** Parses the arguments after `ctl`. */
export function parseCommandLine(words: readonly string[]): CommandLine {
  const [noun, rest] = takePositional(words, OPTIONS_BEFORE_NOUN)
  const isHelp = words.some((word, at) => (word === '--help' || word === '-h') && !words.slice(0, at).includes('--'))
  if (noun === undefined) return isHelp ? { kind: 'help', about: '' } : invalidUsage('ctl needs a command', '')
  if (noun === 'help') return rest[0] === 'verbs' ? { kind: 'help', about: 'verbs' } : parseCommandLine(['--help', ...rest])
  const commands = commandsOf(noun)
  if (commands.length === 0) return invalidUsage(`ctl ${noun} is not a command${nounHint(noun)}`, '')
  const [word, afterVerb] = takePositional(rest, [...commands.flatMap(optionsOf), ...OPTIONS_BEFORE_NOUN])
  // The verb may be omitted if it is the noun's only one or is implied, as in `ctl messages plant/line1`.
  const isOptional = commands.length === 1 || commands.some(({ isImplied }) => isImplied)
  const verb = isOptional && commands.every((command) => command.words !== `${noun} ${word}`) ? undefined : word
  const found = commandOf(noun, verb, commands)
  if (found === undefined) {
    if (isHelp) return { kind: 'help', about: noun }
    if (verb === undefined) return invalidUsage(`ctl ${noun} needs a verb`, noun)
    return invalidUsage(`ctl ${noun} ${verb} is not a command${verbHint(noun, verb)}`, noun)
  }
  if (isHelp) return { kind: 'help', about: verb === undefined ? noun : found.words }
  return parseCommand(found, verb === undefined || found.words === noun ? rest : afterVerb)
}

/** Without a verb, defaults to `list` or `show`. */
function commandOf(noun: string, verb: string | undefined, commands: readonly Command[]): Command | undefined {
  if (commands[0]?.words === noun) return commands[0]
  // A noun alone never changes anything.
  const isHarmless = ({ call, operands }: Command): boolean => call.startsWith('GET ') || operands.some(({ isOptional }) => !isOptional)
  if (verb === undefined) return commands.find(({ words }) => /^\S+ (list|show)$/.test(words)) ?? commands.slice(0, 1).find(isHarmless)
  return commands.find(({ words }) => words === `${noun} ${verb}`)
}

function parseCommand(command: Command, words: readonly string[]): CommandLine {
  const options = optionsOf(command)
  // Scripts pass --yes to commands that only warn, and whose help does not suggest a question.
  const unlisted = [JSON_OPTION, ...(command.preview === 'warns' ? [YES_OPTION] : [])]
  const args = new ParsedArgs(tokenize(words, [...options, ...unlisted]), (name) => suggestOption(name, options))
  const error = args.error ?? addOperands(command, args)
  if (error !== undefined) return invalidUsage(error, command.words)
  const seconds = Number(withoutUnit('SECONDS', args.texts('watch')[0] ?? String(WATCH_SECONDS)))
  if (!(seconds > 0 && seconds <= 86_400)) return invalidUsage('--watch takes a number of seconds', command.words)
  if (args.number('limit') === 0) return invalidUsage('--limit takes a number from 1', command.words)
  const secrets = options.filter(({ type, key }) => type === 'secret' && args.has(key)).map(({ key }) => key)
  const fields = [...args.values].filter(([key]) => key.includes('.') && !secrets.includes(key))
  return {
    kind: 'command',
    command,
    values: new Map(fields.map(([key, value]) => [key, args.has('escaped') && typeof value === 'string' ? unescaped(value) : value])),
    secrets,
    common: {
      file: args.text('config'),
      settings: args.texts('set'),
      url: args.text('url'),
      context: args.text('context'),
      tenant: args.text('tenant'),
      isJson: args.has('json') || args.text('output') === 'json',
      isDryRun: args.has('dryRun'),
      isConfirmed: args.has('yes'),
      watchSeconds: args.has('watch') ? seconds : undefined,
      limit: args.has('all') ? Number.POSITIVE_INFINITY : args.number('limit'),
    },
  }
}

/** Stores the positional arguments under the keys of the command's operands. Returns the first error. */
function addOperands({ operands, words }: Command, args: ParsedArgs): string | undefined {
  const count = args.positionals.length
  const isVariadic = ['table', 'changes', 'absent', 'list', 'pairs'].includes(String(operands.at(-1)?.type))
  const hasFile = args.has(ITEM_FILE) || args.has(CONNECTOR_FILE)
  const countMin = hasFile ? 0 : operands.filter(({ isOptional }) => !isOptional).length
  if (count < countMin || (count > operands.length && !isVariadic)) {
    const usage = operands.map(({ name, isOptional }) => (isOptional ? `[${name}]` : name)).join(' ')
    const advice = count > operands.length && operands.length > 0 ? '; quote values that contain spaces' : ''
    return `ctl ${words} takes ${usage || 'no arguments'}${advice}`
  }
  for (const [index, text] of args.positionals.entries()) {
    // The file has the operands that precede a KEY=VALUE.
    const keys = hasFile && /^[\w.-]+=/.test(text) ? operands.find(({ name }) => name.includes('=')) : undefined
    const operand = keys ?? operands[index] ?? operands.at(-1)
    const error = operand && args.add(operand.name.includes('=') ? `argument ${index + 1}` : operand.name, operand, text)
    if (error !== undefined) return error
  }
  return undefined
}

/** Words known from other tools, and the commands that do the job. */
const FOREIGN_WORDS: ReadonlyMap<string, string> = new Map([
  ['status', 'nodes'],
  ['acl', 'acl-rules'],
  ['acls', 'acl-rules'],
  ['profile', 'contexts'],
  ['whoami', 'me'],
  ['group', 'kafka-groups'],
  ['consumer-groups', 'kafka-groups'],
  ['topics consume', 'messages'],
  ['kafka-topics consume', 'messages'],
])

/** The verbs to suggest if a noun lacks the one that was meant. */
const RELATED_VERBS: ReadonlyMap<string, readonly string[]> = new Map([
  ['remove', ['delete', 'disconnect', 'cancel']],
  ['delete', ['remove', 'disconnect', 'cancel', 'forget']],
  ['create', ['put', 'update', 'register']],
  ['set', ['update', 'put']],
  ['update', ['set']],
])

const suggestion = (words: string | undefined): string => (words === undefined ? '' : `: did you mean ctl ${words}?`)

function nounHint(word: string): string {
  const longer = NOUNS.filter((noun) => noun.endsWith(`-${word}`)).join(' or ')
  return suggestion(FOREIGN_WORDS.get(word) ?? (longer || nearest(word, NOUNS)))
}

function verbHint(noun: string, word: string): string {
  const meant = [...VERBS].find(([, { synonyms }]) => synonyms?.includes(word))?.[0] ?? word
  const verbs = commandsOf(noun).map(({ words }) => words.slice(noun.length + 1))
  const verb = [meant, `set-${meant}`, ...(RELATED_VERBS.get(meant) ?? [])].find((one) => verbs.includes(one)) ?? nearest(word, verbs)
  return suggestion(FOREIGN_WORDS.get(`${noun} ${word}`) ?? (verb && `${noun} ${verb}`))
}

const invalidUsage = (problem: string, about: string): CommandLine => ({ kind: 'misused', problem, about })

export interface ArchiveRestoreOptions {
  /** The configuration file. */
  readonly file: string | undefined
  readonly settings: readonly string[]
  /** Selects the cluster if the archives hold several. */
  readonly cluster: string | undefined
  readonly isCheck: boolean
  readonly purpose: 'plain' | 'trial' | 'take-over'
  readonly allowsPartial: boolean
  readonly isJson: boolean
}

/** Parses `ctl archive restore`. Returns undefined for other commands, usage errors and --help, which `runAdminCommand` handles. */
export function parseArchiveRestore(words: readonly string[]): ArchiveRestoreOptions | undefined {
  const line = parseCommandLine(words)
  if (line.kind !== 'command' || line.command !== ARCHIVE_RESTORE) return undefined
  const { values, common } = line
  return {
    file: (values.get('local.file') as string | undefined) ?? common.file,
    settings: common.settings,
    cluster: values.get('local.cluster') as string | undefined,
    isCheck: values.has('local.check'),
    // The safer one wins.
    purpose: values.has('local.trial') ? 'trial' : values.has('local.takeOver') ? 'take-over' : 'plain',
    allowsPartial: values.has('local.allowPartial'),
    isJson: common.isJson,
  }
}
