// SPDX-License-Identifier: Apache-2.0
// Parses the `robustmq` command line and dispatches to the subcommands' parsers.

import type { RuntimeValues } from '#base/config/runtime-keys'
import { keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import { editDistance, nearest } from '#base/config/text/nearest'
import {
  type ArchiveRestoreOptions,
  type CtlParseResult,
  isClusterOperation,
  longNames,
  type Option,
  option,
  ParsedArgs,
  parseArchiveRestore,
  parseCtl,
  tokenize,
} from '#cli'
import { QUIC_OPTION } from '#runtime'
import { EMBEDDED_OPTION } from './embed/messages.ts'

export interface ConfigOptions {
  /** Path of the configuration file; undefined for none. */
  readonly file: string | undefined
  /** 'section.key=value', in order. */
  readonly settings: readonly string[]
  /** Cluster-wide settings changed at runtime. These do not come from the command line. */
  readonly runtime?: RuntimeValues
}

/** Options that only take effect when a node starts. */
export interface StartOptions {
  /** Create the file that cluster.secret_file names when there is none. */
  readonly createSecret?: true
}

/** Starts a worker process, which serves clients and receives its configuration from the parent node. */
export const WORKER_OPTION = '--worker'

/** The authentication mechanism that a password is hashed for. */
export type HashAlgorithm = (typeof HASH_ALGORITHMS)[number]
const HASH_ALGORITHMS = ['scrypt', 'scram-sha-256', 'scram-sha-512'] as const

export type Command =
  /** With `isCheck`, the backup is only verified. */
  | ({ readonly kind: 'restore'; readonly backup: string; readonly isCheck: boolean } & ConfigOptions)
  | ({ readonly kind: 'recover' } & ConfigOptions)
  | ({ readonly kind: 'archive-restore' } & ArchiveRestoreOptions)
  | ({ readonly kind: 'run' | 'check' | 'print-config' } & ConfigOptions & StartOptions)
  | { readonly kind: 'help' }
  | { readonly kind: 'version'; readonly isVerbose: boolean }
  /** Internal: only a node starts workers and the QUIC process. */
  | { readonly kind: 'worker' | 'quic' }
  /** Internal: started by `startNode`. */
  | { readonly kind: 'embedded' }
  | { readonly kind: 'hash-password'; readonly form: HashAlgorithm }
  | { readonly kind: 'misused'; readonly problem: string }
  /** An admin API command, which parses its own arguments. */
  | { readonly kind: 'shell'; readonly words: readonly string[] }
  | { readonly kind: 'message'; readonly verb: 'pub' | 'sub' | 'bench'; readonly words: readonly string[] }
  | { readonly kind: 'import'; readonly words: readonly string[] }
  | CtlParseResult

export const HELP = `Usage: robustmq [[--config] FILE] [--set section.key=value]...
       robustmq restore BACKUP [[--config] FILE] [--set section.key=value]...
                                        restore a backup from "robustmq ctl backup" into an empty data_path;
                                        with --check, only verify the backup and list its contents
       robustmq recover [[--config] FILE] [--set section.key=value]...
                                        rebuild a cluster from this node, running or stopped, after a permanent loss of quorum
       robustmq ctl NOUN VERB           manage a running cluster; see robustmq ctl --help
       robustmq pub -t TOPIC -m TEXT    publish a message; see robustmq pub --help
       robustmq sub -t FILTER           subscribe and print messages; see robustmq sub --help
       robustmq import SOURCE ...       migrate from another broker (mosquitto, emqx, retained); see robustmq import --help
       robustmq bench SCENARIO          benchmark a broker (conn, pub, sub, latency); see robustmq bench --help

  -c, --config FILE        read the configuration from FILE (default: ROBUSTMQ_CONFIG); without one every key has its default
  --set section.key=value  set a key, overriding the environment (ROBUSTMQ_<SECTION>__<KEY>) and the file; may be repeated
  --create-secret          generate cluster.secret_file if it is missing; safe for nodes that share the file
  --check                  validate the configuration, certificates and data directory, and exit
  --print-config           print the configuration in effect, with the source of each value, and exit
  --hash-password [FORM]   read a password from the terminal or standard input, print its password_hash for [[security.users]], and exit;
                           FORM is scrypt (default), scram-sha-256 or scram-sha-512
  -V, --version            print the version and exit; with --verbose, also the commit and the build
  -h, --help               print this help and exit

Exit codes: 0 clean stop, 1 failure, 2 invalid usage or configuration.
`

const OPTIONS: readonly Option[] = [
  { ...option('config', '-c --config FILE'), isStrict: true },
  option('set', '--set section.key=value', '', 'list'),
  option('createSecret', '--create-secret'),
  option('check', '--check'),
  option('printConfig', '--print-config'),
  { ...option('hashPassword', '--hash-password'), arity: (following) => following.length },
  option('version', '-V --version'),
  option('verbose', '--verbose'),
  option('help', '-h --help'),
]

export function parseArguments(argv: readonly string[]): Command {
  if (argv[0] === 'ctl') return ctl(argv.slice(1))
  if (argv[0] === 'pub' || argv[0] === 'sub' || argv[0] === 'bench') return { kind: 'message', verb: argv[0], words: argv.slice(1) }
  if (argv[0] === 'import') return { kind: 'import', words: argv.slice(1) }
  if (argv[0] === 'restore') return restore(argv.slice(1))
  if (argv[0] === 'recover') return recover(argv.slice(1))
  if (argv[0] === WORKER_OPTION) return { kind: 'worker' }
  if (argv[0] === QUIC_OPTION) return { kind: 'quic' }
  if (argv[0] === EMBEDDED_OPTION) return { kind: 'embedded' }
  const args = new ParsedArgs(tokenize(argv, OPTIONS), hintFor)
  const settings = args.texts('set')
  if (args.has('help')) return { kind: 'help' }
  if (args.has('version')) return { kind: 'version', isVerbose: args.has('verbose') }
  if (args.has('verbose')) return invalidUsage('--verbose needs --version; for a detailed log, use --set log.level=debug')
  // Checked first: the stray argument in `--set key value` may be a secret, which no error message may echo.
  if (settings.some((setting) => !setting.includes('=')))
    return invalidUsage('--set takes section.key=value as one argument; quote it if it contains spaces')
  const stray = args.positionals.find((word, index) => index > 0 || args.has('config') || !looksLikeFile(word))
  if (stray !== undefined)
    return invalidUsage(
      looksLikeFile(stray) ? `${stray}: only one configuration file is allowed` : `${stray} is not an option${hintFor(stray)}`,
    )
  if (args.error !== undefined) return invalidUsage(args.error)
  if (args.has('hashPassword')) return hashPassword(args.texts('hashPassword'))
  if (args.has('check') && args.has('printConfig')) return invalidUsage('--check and --print-config are mutually exclusive')
  const kind = args.has('check') ? 'check' : args.has('printConfig') ? 'print-config' : 'run'
  return { kind, file: args.text('config') ?? args.positionals[0], settings, ...(args.has('createSecret') && { createSecret: true }) }
}

function ctl(argv: readonly string[]): Command {
  if (isClusterOperation(argv)) return parseCtl(argv)
  const order = parseArchiveRestore(argv)
  return order === undefined ? { kind: 'shell', words: argv } : { kind: 'archive-restore', ...order }
}

function restore([backup, ...options]: readonly string[]): Command {
  if (backup === undefined || backup.startsWith('-'))
    return invalidUsage('restore takes the backup file first: robustmq restore BACKUP [CONFIG]')
  const rest = parseArguments(options)
  if (rest.kind !== 'run' && rest.kind !== 'check')
    return rest.kind === 'misused' || rest.kind === 'help' ? rest : invalidUsage('restore takes only a configuration, and --check')
  return { kind: 'restore', backup, isCheck: rest.kind === 'check', file: rest.file, settings: rest.settings }
}

function recover(options: readonly string[]): Command {
  const rest = parseArguments(options)
  if (rest.kind === 'run') return { kind: 'recover', file: rest.file, settings: rest.settings }
  return rest.kind === 'misused' || rest.kind === 'help' ? rest : invalidUsage('recover takes only the configuration of the surviving node')
}

/** An invalid argument may be the password itself, so the error does not echo it. */
function hashPassword([word = 'scrypt', ...more]: readonly string[]): Command {
  const form = HASH_ALGORITHMS.find((known) => known === word.toLowerCase().replaceAll('_', '-'))
  return form === undefined || more.length > 0
    ? invalidUsage(
        `--hash-password takes one of ${HASH_ALGORITHMS.join(', ')} and nothing else; the password itself is read from standard input`,
      )
    : { kind: 'hash-password', form }
}

/** Matches 'config.toml' or '/etc/robustmq', but not a guessed subcommand such as 'start'. */
const looksLikeFile = (word: string): boolean => /^[^-\u2010-\u2015].*[./\\]|^[./]/u.test(word)

function hintFor(word: string): string {
  const name = word.replace(/^[-\u2010-\u2015]+/u, '').toLowerCase()
  const closest = longNames(OPTIONS).find((known) => editDistance(known.slice(2), name) <= name.length / 4)
  if (closest !== undefined) return `: did you mean ${closest}?${/^[\u2010-\u2015]/u.test(word) ? ' Its dashes are typographic ones' : ''}`
  const paths = [...keysOf(SCHEMA), ...tablesOf(SCHEMA)].map(({ path }) => path)
  const path = word.startsWith('--') ? nearest(name.replaceAll('-', '_'), paths) : undefined
  return path === undefined ? '' : `: did you mean --set ${path}=VALUE?`
}

const invalidUsage = (problem: string): Command => ({ kind: 'misused', problem })
