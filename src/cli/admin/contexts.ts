// SPDX-License-Identifier: Apache-2.0
// Named contexts: an admin API address with its own tenant and credentials, which are sent nowhere else (D-3042).
//
// The file is {"current": name, "contexts": [Context]}, and only its owner can read it.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject, parseJsonObject } from '#base/text/json'
import { printable } from '../text/terminal-text.ts'
import { isAdminUrl, isUnencryptedRemote, normalizeUrl } from './admin-url.ts'
import type { CommonOptions, Values } from './command-line.ts'
import type { Shell } from './shell.ts'

export interface Login {
  readonly username: string
  readonly token: string
  readonly expiresAt: string
  readonly isSso?: boolean | undefined
}

export interface Context {
  readonly name: string
  readonly url: string
  readonly tenant?: string | undefined
  /** A context has an API key or a login, never both. */
  readonly apiKey?: string | undefined
  readonly login?: Login | undefined
}

interface Contexts {
  readonly current: string | undefined
  readonly contexts: readonly Context[]
}

const NAME = /^\w[\w.-]{0,63}$/

/** Options outrank the environment, which outranks the current context. Rejects if the cluster that is meant is in doubt. */
export async function selectContext(shell: Shell, { context, url, file, settings }: CommonOptions): Promise<Context | undefined> {
  if (url !== undefined || file !== undefined || settings.length > 0) {
    if (context !== undefined) throw usageError('--context names the address: leave --url, --config and --set out')
    return undefined
  }
  if (context !== undefined) return named(await readContexts(shell), context)
  const { ROBUSTMQ_CONTEXT, ROBUSTMQ_URL } = shell.environment
  if (ROBUSTMQ_URL && !ROBUSTMQ_CONTEXT) return undefined
  const saved = await readContexts(shell)
  const name = ROBUSTMQ_CONTEXT || saved.current
  if (name === undefined) return undefined
  const selected = named(saved, name)
  const rival = ['ROBUSTMQ_URL', 'ROBUSTMQ_TOKEN'].find((variable) => shell.environment[variable])
  if (rival !== undefined) throw usageError(`${rival} is set, but context ${name} is selected: choose with --url or --context`)
  return selected
}

/** Runs a `contexts` command, and returns the reply to print. */
export async function runContextCommand(shell: Shell, words: string, values: Values): Promise<object | undefined> {
  const saved = await readContexts(shell)
  const { current, contexts } = saved
  const name = String(values.get('path.name'))
  if (words === 'contexts list') return { data: contexts.map((context) => rowOf(context, current)) }
  if (words === 'contexts put') await saveContext(shell, newContext(shell, name, values))
  else if (words === 'contexts unset') await write(shell, { current: undefined, contexts })
  else if (words === 'contexts use') {
    await write(shell, { current: named(saved, name).name, contexts })
    const override = ['ROBUSTMQ_CONTEXT', 'ROBUSTMQ_URL'].find((variable) => shell.environment[variable])
    if (override !== undefined) shell.err(`robustmq: warning: ${override} takes precedence until you unset it\n`)
  } else {
    const deleted = named(saved, name)
    await write(shell, { current: current === name ? undefined : current, contexts: contexts.filter((context) => context !== deleted) })
  }
  return undefined
}

function rowOf({ name, url, tenant, apiKey, login }: Context, current: string | undefined): object {
  const credentials = apiKey === undefined ? login && `login ${login.username}` : `key ${apiKey.split(':', 1)[0]}`
  return { name, current: name === current, url, tenant, credentials, expiresAt: login?.expiresAt }
}

function newContext(shell: Shell, name: string, values: Values): Context {
  const url = normalizeUrl(String(values.get('local.url')))
  const apiKey = (values.get('local.apiKey') as string | undefined)?.trim()
  if (!NAME.test(name)) throw usageError('NAME: expected up to 64 letters, digits, ".", "_" and "-"')
  if (!isAdminUrl(url)) throw usageError('URL: expected an address without a password, such as https://mq.example.org:58080')
  if (apiKey !== undefined && !/^[^\s:]+:\S+$/.test(apiKey)) throw usageError('expected the API key as name:secret')
  if (isUnencryptedRemote(url))
    shell.err(`robustmq: warning: credentials reach ${printable(url)} unencrypted: set admin.tls, and use https://\n`)
  return { name, url, tenant: values.get('local.tenant') as string | undefined, apiKey }
}

export async function saveContext(shell: Shell, context: Context): Promise<void> {
  const { current, contexts } = await readContexts(shell)
  const others = contexts.filter(({ name }) => name !== context.name)
  await write(shell, { current, contexts: [...others, context].sort((a, b) => (a.name < b.name ? -1 : 1)) })
}

/** Rejects if the file is malformed: taking it for empty would send commands to another cluster. */
export async function readContexts(shell: Shell): Promise<Contexts> {
  const { current, contexts } = parseJsonObject((await shell.contexts.read()) ?? '{"contexts":[]}') ?? {}
  if (Array.isArray(contexts) && contexts.every(isContext) && (current === undefined || typeof current === 'string'))
    return { current, contexts }
  throw usageError('robustmq/contexts.json in ~/.config or XDG_CONFIG_HOME is malformed: repair or delete it')
}

function isContext(value: unknown): value is Context {
  if (!isJsonObject(value)) return false
  const { name, url, tenant = '', apiKey = '', login } = value
  const ofLogin = isJsonObject(login) ? [login['username'], login['token'], login['expiresAt']] : []
  const hasStrings = [name, url, tenant, apiKey, ...ofLogin].every((field) => typeof field === 'string')
  return hasStrings && NAME.test(String(name)) && (login === undefined || ofLogin.length > 0)
}

function named({ contexts }: Contexts, wanted: string): Context {
  const context = contexts.find(({ name }) => name === wanted)
  if (context !== undefined) return context
  const advice =
    contexts.length === 0 ? 'save one with robustmq ctl contexts put' : `expected one of ${contexts.map(({ name }) => name).join(', ')}`
  throw usageError(`there is no context '${printable(wanted)}': ${advice}`)
}

const write = (shell: Shell, contexts: Contexts): Promise<void> => shell.contexts.write(`${JSON.stringify(contexts, undefined, 2)}\n`)

const usageError = (message: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, message)
