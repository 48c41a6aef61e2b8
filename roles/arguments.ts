// SPDX-License-Identifier: Apache-2.0
// Parses the `robustmq` command line and dispatches to the subcommands' parsers.

import type { RuntimeValues } from '#base/config/runtime-keys'
import { keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import { editDistance, nearest } from '#base/config/text/nearest'
import {
  type ArchiveRestoreOptions,
  type CtlParseResult,
  loadAdminCli,
  longNames,
  type Option,
  option,
  ParsedArgs,
  parseCtl,
  tokenize,
} from '#cli'
import { QUIC_OPTION } from '#runtime'
import { EMBEDDED_OPTION } from './embed/messages.ts'
import type { RestorePurpose } from './restore/input.ts'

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

/** Starts the process that restores and reads a backup for a rescue. */
export const RESCUE_OPTION = '--rescue-process'

/** The authentication mechanism that a password is hashed for. */
export type HashAlgorithm = (typeof HASH_ALGORITHMS)[number]
const HASH_ALGORITHMS = ['scrypt', 'scram-sha-256', 'scram-sha-512'] as const

interface RestoreOptions extends ConfigOptions {
  /** Only verify the input. */
  readonly isCheck: boolean
  readonly purpose: RestorePurpose
  /** Accepts a partial point, and the loss of archived messages. */
  readonly allowsPartial: boolean
}

export interface FileRestoreOptions extends RestoreOptions {
  readonly backup: string
}

export interface PointRestoreOptions extends RestoreOptions {
  readonly archive: string
  readonly at: string | undefined
  readonly point: string | undefined
  readonly cluster: string | undefined
}

export type Command =
  | ({ readonly kind: 'restore' } & FileRestoreOptions)
  | ({ readonly kind: 'point-restore' } & PointRestoreOptions)
  | ({ readonly kind: 'recover' } & ConfigOptions)
  | ({ readonly kind: 'archive-restore' } & ArchiveRestoreOptions)
  | ({ readonly kind: 'run' | 'check' | 'print-config' } & ConfigOptions & StartOptions)
  | { readonly kind: 'help' }
  | { readonly kind: 'version'; readonly isVerbose: boolean }
  /** Internal: only a node starts these processes. */
  | { readonly kind: 'worker' | 'quic' | 'rescue' }
  /** Internal: started by `startNode`. */
  | { readonly kind: 'embedded' }
  | { readonly kind: 'hash-password'; readonly form: HashAlgorithm }
  | { readonly kind: 'misused'; readonly problem: string }
  /** A `ctl` command. After `parseCtlArguments`, one that uses the admin API and parses its own arguments. */
  | { readonly kind: 'shell'; readonly words: readonly string[] }
  | { readonly kind: 'message'; readonly verb: 'pub' | 'sub' | 'bench'; readonly words: readonly string[] }
  | { readonly kind: 'import'; readonly words: readonly string[] }
  | CtlParseResult

export const HELP = `Usage: robustmq [[--config] FILE] [--set section.key=value]...
       robustmq restore BACKUP [[--config] FILE] [--set section.key=value]...
                                        restore a backup from "robustmq ctl backup" into an empty data_path;
                                        with --check, only verify the backup and list its contents
       robustmq restore [--config] FILE --archive NAME [--at TIME | --point ID] [--cluster NAME]
                                        restore a recovery point of continuous backup, by default the newest;
                                        with --check, only verify its objects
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
                           FORM is scram-sha-256 (default), scram-sha-512, or scrypt, which is stronger but rules out SCRAM logins
  --trial                  restore a copy that runs no connector or link and changes no archive, beside the original
  --take-over              restore a successor that keeps the original's client ids and groups at other systems
  --allow-partial          restore a partial recovery point, or take over although archived messages are missing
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

const RESTORE_OPTIONS: readonly Option[] = [
  option('archive', '--archive NAME'),
  option('at', '--at TIME'),
  option('point', '--point ID'),
  option('cluster', '--cluster NAME'),
  option('allowPartial', '--allow-partial'),
  option('trial', '--trial'),
  option('takeOver', '--take-over'),
]

export function parseArguments(argv: readonly string[]): Command {
  if (argv[0] === 'ctl') return { kind: 'shell', words: argv.slice(1) }
  if (argv[0] === 'pub' || argv[0] === 'sub' || argv[0] === 'bench') return { kind: 'message', verb: argv[0], words: argv.slice(1) }
  if (argv[0] === 'import') return { kind: 'import', words: argv.slice(1) }
  if (argv[0] === 'restore') return restore(argv.slice(1))
  if (argv[0] === 'recover') return recover(argv.slice(1))
  if (argv[0] === WORKER_OPTION) return { kind: 'worker' }
  if (argv[0] === RESCUE_OPTION) return { kind: 'rescue' }
  if (argv[0] === QUIC_OPTION) return { kind: 'quic' }
  if (argv[0] === EMBEDDED_OPTION) return { kind: 'embedded' }
  return parseNodeArguments(new ParsedArgs(tokenize(argv, OPTIONS), hintFor))
}

function parseNodeArguments(args: ParsedArgs): Command {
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

/** Tells the `ctl` commands that need no admin API from the others. */
export async function parseCtlArguments(argv: readonly string[]): Promise<Command> {
  const { isClusterOperation, parseArchiveRestore } = await loadAdminCli()
  if (isClusterOperation(argv)) return parseCtl(argv)
  const order = parseArchiveRestore(argv)
  return order === undefined ? { kind: 'shell', words: argv } : { kind: 'archive-restore', ...order }
}

/** Takes a backup file first, or with --archive none. */
function restore(argv: readonly string[]): Command {
  const hasFile = !argv.some((word) => word === '--archive' || word.startsWith('--archive='))
  const [backup, words] = hasFile && argv[0]?.startsWith('-') === false ? [argv[0], argv.slice(1)] : [undefined, argv]
  const args = new ParsedArgs(tokenize(words, [...OPTIONS, ...RESTORE_OPTIONS]), (word) => hintFor(word, RESTORE_OPTIONS))
  if (args.has('help')) return { kind: 'help' }
  if (hasFile && backup === undefined)
    return invalidUsage(
      'restore takes the backup file first, or an archive: robustmq restore BACKUP [CONFIG], or restore CONFIG --archive NAME',
    )
  const rest = parseNodeArguments(args)
  if (rest.kind !== 'run' && rest.kind !== 'check')
    return rest.kind === 'misused' ? rest : invalidUsage('restore takes only a configuration, and --check')
  if (args.has('trial') && args.has('takeOver')) return invalidUsage('--trial and --take-over are mutually exclusive')
  const purpose = args.has('trial') ? 'trial' : args.has('takeOver') ? 'take-over' : 'plain'
  const allowsPartial = args.has('allowPartial')
  const common = { isCheck: rest.kind === 'check', file: rest.file, settings: rest.settings, purpose, allowsPartial } as const
  const [archive = '', at, point, cluster] = ['archive', 'at', 'point', 'cluster'].map((key) => args.text(key))
  if (at !== undefined && point !== undefined) return invalidUsage('--at and --point are mutually exclusive')
  if (backup === undefined) return { kind: 'point-restore', ...common, archive, at, point, cluster }
  if ((at ?? point ?? cluster) === undefined) return { kind: 'restore', backup, ...common }
  return invalidUsage('--at, --point and --cluster choose a recovery point, and need --archive NAME in place of a backup file')
}

function recover(options: readonly string[]): Command {
  const rest = parseArguments(options)
  if (rest.kind === 'run') return { kind: 'recover', file: rest.file, settings: rest.settings }
  return rest.kind === 'misused' || rest.kind === 'help' ? rest : invalidUsage('recover takes only the configuration of the surviving node')
}

/** An invalid argument may be the password itself, so the error does not echo it. */
function hashPassword([word = 'scram-sha-256', ...more]: readonly string[]): Command {
  const form = HASH_ALGORITHMS.find((known) => known === word.toLowerCase().replaceAll('_', '-'))
  return form === undefined || more.length > 0
    ? invalidUsage(
        `--hash-password takes one of ${HASH_ALGORITHMS.join(', ')} and nothing else; the password itself is read from standard input`,
      )
    : { kind: 'hash-password', form }
}

/** Matches 'config.toml' or '/etc/robustmq', but not a guessed subcommand such as 'start'. */
const looksLikeFile = (word: string): boolean => /^[^-\u2010-\u2015].*[./\\]|^[./]/u.test(word)

function hintFor(word: string, more: readonly Option[] = []): string {
  const name = word.replace(/^[-\u2010-\u2015]+/u, '').toLowerCase()
  const closest = longNames([...OPTIONS, ...more]).find((known) => editDistance(known.slice(2), name) <= name.length / 4)
  if (closest !== undefined) return `: did you mean ${closest}?${/^[\u2010-\u2015]/u.test(word) ? ' Its dashes are typographic ones' : ''}`
  const paths = [...keysOf(SCHEMA), ...tablesOf(SCHEMA)].map(({ path }) => path)
  const path = word.startsWith('--') ? nearest(name.replaceAll('-', '_'), paths) : undefined
  return path === undefined ? '' : `: did you mean --set ${path}=VALUE?`
}

const invalidUsage = (problem: string): Command => ({ kind: 'misused', problem })
