// SPDX-License-Identifier: Apache-2.0
// Finds the credentials for the admin API: ROBUSTMQ_TOKEN, a saved login, or the token or password in a local node's data directory.
//
// The login file is {"url": last address, "logins": {address: {"username", "token", "expiresAt", "isSso"}}}. A saved token is only sent
// to the address that issued it.
import { must } from '#base/assert'
import { defaultConfigFile } from '#base/config/environment'
import { parseRfc3339 } from '#base/text/rfc3339'
import { type ApiResult, callAdmin, type Target } from './admin-client.ts'
import type { CommonOptions } from './command-line.ts'
import { findCommand } from './commands.ts'
import type { ConfiguredNode, Shell } from './shell.ts'

interface Login {
  readonly username: string
  readonly token: string
  readonly expiresAt: string
  readonly isSso?: boolean | undefined
}

interface Logins {
  readonly url?: string
  readonly logins: Readonly<Record<string, Login>>
}

const URL_DEFAULT = 'http://127.0.0.1:58080'
export const FIRST_OPERATOR = 'admin'

export type LoginResult = { readonly kind: 'done'; readonly login: Login } | Extract<ApiResult, { kind: 'failed' }>

export type TargetResult = { readonly kind: 'target'; readonly target: Target } | Extract<ApiResult, { kind: 'failed' }>

/** Resolves the API address, without credentials. */
export async function findUrl(
  shell: Shell,
  common: CommonOptions,
): Promise<{ readonly url: string; readonly node: ConfiguredNode | undefined }> {
  const { url, file, settings } = common
  const isNodeNamed = file !== undefined || settings.length > 0
  const given = url ?? (isNodeNamed ? undefined : shell.environment['ROBUSTMQ_URL'] || (await readLogins(shell)).url)
  const isLocal = given === undefined && (isNodeNamed || defaultConfigFile(shell.environment) !== undefined)
  const node = isLocal ? await shell.configured(file, settings) : undefined
  return { url: normalizeUrl(given ?? node?.url ?? URL_DEFAULT), node }
}

export async function findTarget(shell: Shell, common: CommonOptions): Promise<TargetResult> {
  const { url, node } = await findUrl(shell, common)
  if (!/^https?:\/\/[^/@\s]+(\/\S*)?$/.test(url))
    return {
      kind: 'failed',
      problem: `'${url}' is not an admin API address: expected a URL such as http://127.0.0.1:58080`,
      isUsage: true,
      code: 'invalid',
    }
  const token = shell.environment['ROBUSTMQ_TOKEN'] || undefined
  if (token !== undefined) return found({ url, token, advice: `${url} does not accept ROBUSTMQ_TOKEN: it is wrong, or has expired` })
  const login = (await readLogins(shell)).logins[url]
  const again = `log in with: robustmq ctl login${login?.isSso === true ? ' --sso' : ''}${url === URL_DEFAULT ? '' : ` --url ${url}`}`
  const isCurrent = login !== undefined && (parseRfc3339(login.expiresAt) ?? 0) > shell.clock.realtime()
  const saved = isCurrent
    ? { url, token: login.token, advice: `the login of ${login.username} at ${url} is not valid any more: ${again}` }
    : undefined
  if (node?.token !== undefined) {
    // A password reset may have revoked the saved login, and a node without a quorum cannot verify it.
    for (const target of [saved, { url, token: node.token, advice: `the node at ${url} has restarted: repeat the command` }])
      if (target !== undefined && (await isAccepted(shell, target))) return found(target)
  }
  if (saved !== undefined) return found(saved)
  if (node?.password !== undefined) {
    const answer = await logIn(shell, url, FIRST_OPERATOR, node.password)
    if (answer.kind === 'done') return found({ url, token: answer.login.token, advice: again })
    if (answer.code !== 'not-authenticated') return answer
    return { ...answer, problem: `the password in the data of the node is not that of ${FIRST_OPERATOR} any more: ${again}` }
  }
  const why = login === undefined ? 'you are not logged in' : `the login of ${login.username} has expired`
  const instead = node === undefined ? 'On the machine of the node, --config FILE needs no login' : node.problem
  return found({ url, token: undefined, advice: `${why}: ${again}. ${instead}` })
}

const found = (target: Target): TargetResult => ({ kind: 'target', target })

async function isAccepted(shell: Shell, target: Target): Promise<boolean> {
  const command = must(findCommand('me show'), 'the table of commands has "me show"')
  return (await callAdmin(shell, target, command, { method: 'GET', path: '/me', query: {}, body: undefined })).kind === 'done'
}

/** Requests a token without saving it. */
export async function logIn(shell: Shell, url: string, username: string, password: string): Promise<LoginResult> {
  const command = findCommand('login')
  if (command === undefined) throw new TypeError('the table of commands has a login')
  const answer = await callAdmin(shell, { url, token: undefined, advice: '' }, command, {
    method: 'POST',
    path: '/login',
    query: {},
    body: { username, password },
  })
  return answer.kind === 'failed' ? answer : { kind: 'done', login: { ...(answer.reply as Omit<Login, 'username'>), username } }
}

export async function saveLogin(shell: Shell, url: string, { username, token, expiresAt, isSso }: Login): Promise<void> {
  const { logins } = await readLogins(shell)
  await write(shell, { url, logins: { ...logins, [url]: { username, token, expiresAt, isSso } } })
}

/** Deletes the saved token even if the cluster cannot end it. Returns whether a login was saved for the address. */
export async function logOut(shell: Shell, url: string): Promise<boolean> {
  const { logins, ...last } = await readLogins(shell)
  const others = Object.fromEntries(Object.entries(logins).filter(([address]) => address !== url))
  await write(shell, { ...last, logins: others })
  const login = logins[url]
  if (login === undefined) return false
  const command = must(findCommand('logout'), 'the table of commands has "logout"')
  const answer = await callAdmin(shell, { url, token: login.token, advice: '' }, command, {
    method: 'POST',
    path: '/logout',
    query: {},
    body: undefined,
  })
  if (answer.kind === 'failed' && answer.code !== 'not-authenticated')
    shell.err(`robustmq: warning: the token is deleted here, but may be valid until it expires: ${answer.problem}\n`)
  return true
}

const write = (shell: Shell, logins: Logins): Promise<void> => shell.writeLogins(`${JSON.stringify(logins, undefined, 2)}\n`)

/** A malformed file is treated as empty. */
async function readLogins(shell: Shell): Promise<Logins> {
  try {
    const { url, logins } = JSON.parse((await shell.readLogins()) ?? '{}') as Partial<Logins>
    return { ...(typeof url === 'string' && { url }), logins: typeof logins === 'object' && logins !== null ? logins : {} }
  } catch (error) {
    if (error instanceof SyntaxError) return { logins: {} }
    throw error
  }
}

/** Normalizes an address, so that 'host:58080' and 'http://host:58080/' share a login. */
function normalizeUrl(written: string): string {
  const url = /^\w+:\/\//.test(written) ? written : `http://${written}`
  return url.replace(/\/+$/, '').replace(/\/api\/v1$/, '')
}
