// SPDX-License-Identifier: Apache-2.0
// The command line of the server.

import type { RuntimeValues } from '#base/config/runtime-keys'
import { keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import { editDistance, nearest } from '#base/config/text/nearest'
import {
  type ArchiveRestoreOrder,
  archiveRestoreOrder,
  type CtlParsing,
  longNames,
  nounOf,
  type Option,
  option,
  ParsedArgs,
  parseCtl,
  tokenize,
} from '#cli'

export interface ConfigOptions {
  /** Path of the configuration file; undefined for none. */
  readonly file: string | undefined
  /** 'section.key=value', in order. */
  readonly settings: readonly string[]
  /** Not of the command line: what was set for all nodes while they ran. */
  readonly runtime?: RuntimeValues
}

/** Of a start; where nothing is started, they change nothing. */
export interface StartOptions {
  /** Create the file that cluster.secret_file names when there is none. */
  readonly createSecret?: true
}

/** On the command line of a process that serves clients for its node, and has its configuration from there. */
export const WORKER_OPTION = '--worker'

/** For which way of logging in a password is hashed. */
export type PasswordForm = (typeof PASSWORD_FORMS)[number]
const PASSWORD_FORMS = ['scrypt', 'scram-sha-256', 'scram-sha-512'] as const

export type Command =
  /** `isCheck`: the backup is only read. */
  | ({ readonly kind: 'restore'; readonly backup: string; readonly isCheck: boolean } & ConfigOptions)
  | ({ readonly kind: 'recover' } & ConfigOptions)
  | ({ readonly kind: 'archive-restore' } & ArchiveRestoreOrder)
  | ({ readonly kind: 'run' | 'check' | 'print-config' } & ConfigOptions & StartOptions)
  | { readonly kind: 'version' | 'help' }
  /** Not for people: a node starts it. */
  | { readonly kind: 'worker' }
  | { readonly kind: 'hash-password'; readonly form: PasswordForm }
  | { readonly kind: 'misused'; readonly problem: string }
  /** A command for people at a shell, which reads its words itself. */
  | { readonly kind: 'shell'; readonly words: readonly string[] }
  | { readonly kind: 'message'; readonly verb: 'pub' | 'sub' | 'bench'; readonly words: readonly string[] }
  | CtlParsing

export const HELP = `Usage: robustmq [[--config] FILE] [--set section.key=value]...
       robustmq restore BACKUP [[--config] FILE] [--set section.key=value]...
                                        makes the empty data_path that of a node with all that a backup of "robustmq ctl backup" holds;
                                        with --check it only reads the backup and says what is in it
       robustmq recover [[--config] FILE] [--set section.key=value]...
                                        rebuilds a cluster that has lost its quorum for good from this node, running or stopped
       robustmq ctl NOUN VERB           shows and steers a node that runs: clients, sessions, messages, cluster, …; robustmq ctl --help says how
       robustmq pub -t TOPIC -m TEXT    publishes a message; robustmq pub --help
       robustmq sub -t FILTER           writes messages as they come; robustmq sub --help
       robustmq bench LOAD              measures a broker: conn, pub, sub, latency; robustmq bench --help

  -c, --config FILE        read the configuration from FILE; without it every key has its default
  --set section.key=value  set a key; wins over the environment (ROBUSTMQ_<SECTION>__<KEY>) and the file; may be repeated
  --create-secret          when there is no file at cluster.secret_file, write one with a new secret; of nodes that share the file, one does
  --check                  check the configuration, and the certificates and data that it names, and exit
  --print-config           print the configuration in effect, with the source of each value, and exit
  --hash-password [FORM]   read a password from the terminal or standard input, print the key for [[security.users]] that holds its hash, and exit;
                           FORM is scrypt (default), scram-sha-256 or scram-sha-512
  -V, --version            print the version and exit
  -h, --help               print this help and exit

Exit codes: 0 clean stop, 1 failure, 2 wrong usage or configuration.
`

const OPTIONS: readonly Option[] = [
  { ...option('config', '-c --config FILE'), isStrict: true },
  { ...option('set', '--set section.key=value'), type: 'list' },
  option('createSecret', '--create-secret'),
  option('check', '--check'),
  option('printConfig', '--print-config'),
  { ...option('hashPassword', '--hash-password'), arity: (following) => following.length },
  option('version', '-V --version'),
  option('help', '-h --help'),
]

export function parseArguments(words: readonly string[]): Command {
  if (words[0] === 'ctl') return ctl(words.slice(1))
  if (words[0] === 'pub' || words[0] === 'sub' || words[0] === 'bench') return { kind: 'message', verb: words[0], words: words.slice(1) }
  if (words[0] === 'restore') return restore(words.slice(1))
  if (words[0] === 'recover') return recover(words.slice(1))
  if (words[0] === WORKER_OPTION) return { kind: 'worker' }
  const args = new ParsedArgs(tokenize(words, OPTIONS), hintFor)
  const settings = args.texts('set')
  if (args.has('help')) return { kind: 'help' }
  if (args.has('version')) return { kind: 'version' }
  // Checked first: the stray argument in `--set key value` may be a secret, which no error message may echo.
  if (settings.some((setting) => !setting.includes('=')))
    return misused('--set takes section.key=value as one argument; quote it if it contains spaces')
  const stray = args.positionals.find((word, index) => index > 0 || args.has('config') || !looksLikeFile(word))
  if (stray !== undefined)
    return misused(looksLikeFile(stray) ? `${stray}: only one configuration file is allowed` : `${stray} is not an option${hintFor(stray)}`)
  if (args.error !== undefined) return misused(args.error)
  if (args.has('hashPassword')) return hashPassword(args.texts('hashPassword'))
  if (args.has('check') && args.has('printConfig')) return misused('--check and --print-config are mutually exclusive')
  const kind = args.has('check') ? 'check' : args.has('printConfig') ? 'print-config' : 'run'
  return { kind, file: args.text('config') ?? args.positionals[0], settings, ...(args.has('createSecret') && { createSecret: true }) }
}

function ctl(words: readonly string[]): Command {
  if (nounOf(words) === 'cluster') return parseCtl(words)
  const order = archiveRestoreOrder(words)
  return order === undefined ? { kind: 'shell', words } : { kind: 'archive-restore', ...order }
}

function restore([backup, ...options]: readonly string[]): Command {
  if (backup === undefined || backup.startsWith('-'))
    return misused('restore takes the file of a backup first: robustmq restore BACKUP [CONFIG]')
  const rest = parseArguments(options)
  if (rest.kind !== 'run' && rest.kind !== 'check')
    return rest.kind === 'misused' || rest.kind === 'help' ? rest : misused('restore takes only a configuration, and --check')
  return { kind: 'restore', backup, isCheck: rest.kind === 'check', file: rest.file, settings: rest.settings }
}

function recover(options: readonly string[]): Command {
  const rest = parseArguments(options)
  if (rest.kind === 'run') return { kind: 'recover', file: rest.file, settings: rest.settings }
  return rest.kind === 'misused' || rest.kind === 'help' ? rest : misused('recover takes only the configuration of the surviving node')
}

/** `words` are those after the option. What is no form may be a password: it is not repeated. */
function hashPassword([word = 'scrypt', ...more]: readonly string[]): Command {
  const form = PASSWORD_FORMS.find((known) => known === word.toLowerCase().replaceAll('_', '-'))
  return form === undefined || more.length > 0
    ? misused(`--hash-password takes one of ${PASSWORD_FORMS.join(', ')} and nothing else; the password itself is read from standard input`)
    : { kind: 'hash-password', form }
}

/** 'config.toml' or '/etc/robustmq', and no command of another program, such as 'start'. */
const looksLikeFile = (word: string): boolean => /^[^-\u2010-\u2015].*[./\\]|^[./]/u.test(word)

function hintFor(word: string): string {
  const name = word.replace(/^[-\u2010-\u2015]+/u, '').toLowerCase()
  const closest = longNames(OPTIONS).find((known) => editDistance(known.slice(2), name) <= name.length / 4)
  if (closest !== undefined) return `: did you mean ${closest}?${/^[\u2010-\u2015]/u.test(word) ? ' Its dashes are typographic ones' : ''}`
  const paths = [...keysOf(SCHEMA), ...tablesOf(SCHEMA)].map(({ path }) => path)
  const path = word.startsWith('--') ? nearest(name.replaceAll('-', '_'), paths) : undefined
  return path === undefined ? '' : `: did you mean --set ${path}=VALUE?`
}

const misused = (problem: string): Command => ({ kind: 'misused', problem })
