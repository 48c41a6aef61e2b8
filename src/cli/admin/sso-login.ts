// SPDX-License-Identifier: Apache-2.0
// `ctl login --sso`: the device flow (RFC 8628), which the node runs against its issuer. The browser may be on another machine.
import { sleep } from '#base/async/sleep'
import { printable } from '../text/terminal-text.ts'
import { type ApiResult, callAdmin } from './admin-client.ts'
import type { Command } from './command.ts'
import type { LoginResult } from './login.ts'
import type { Shell } from './shell.ts'

interface Started {
  readonly url: string
  readonly userCode: string
  readonly intervalSeconds: number
  readonly ticket: string
}

interface SsoLogin {
  readonly name: string
  readonly token: string
  readonly expiresAt: string
  readonly tenant?: string
  readonly tenants?: readonly { readonly name: string }[]
}

interface Polled {
  readonly status: 'done' | 'pending' | 'slow-down'
  readonly login?: SsoLogin
}

const SLOW_DOWN_SECONDS = 5
/** A restart of the node or the issuer does not end the login, unless this many polls fail in a row. */
const FAILURES_MAX = 6
const RETRIABLE: readonly string[] = ['unreachable', 'not-ready', 'quota-exceeded']

/** Requests a token without saving it. The node ends the wait when the code expires. */
export async function logInBySso(shell: Shell, url: string, command: Command, tenant: string | undefined): Promise<LoginResult> {
  const post = (path: string, body?: Readonly<Record<string, unknown>>): Promise<ApiResult> =>
    callAdmin(shell, { url, token: undefined, advice: '' }, command, { method: 'POST', path, query: {}, body })
  const started = await post('/sso/device/start')
  if (started.kind === 'failed') return started
  const { url: page, userCode, intervalSeconds, ticket } = started.reply as Started
  shell.err(`Open ${printable(page)} in a browser, and confirm the code ${printable(userCode)}\n`)
  let seconds = Math.max(1, intervalSeconds)
  let failures = 0
  for (;;) {
    await sleep(shell.clock, seconds * 1000)
    const polled = await post('/sso/device/finish', { ticket, ...(tenant !== undefined && { tenant }) })
    if (polled.kind === 'failed') {
      if (!RETRIABLE.includes(polled.code) || ++failures >= FAILURES_MAX) return polled
      continue
    }
    const { status, login } = polled.reply as Polled
    if (login !== undefined) {
      explainTenants(shell, login, tenant)
      return { kind: 'done', login: { ...login, username: login.name, isSso: true } }
    }
    if (status === 'slow-down') seconds += SLOW_DOWN_SECONDS
    failures = 0
  }
}

function explainTenants(shell: Shell, { tenant, tenants = [] }: SsoLogin, wanted: string | undefined): void {
  const others = tenants.map(({ name }) => name).filter((name) => name !== tenant)
  if (tenant !== undefined && others.length > 0)
    shell.err(`Commands act in the tenant ${printable(tenant)}. Add --tenant for ${printable(others.join(', '))}\n`)
  if (tenant === undefined && wanted !== undefined)
    shell.err('robustmq: warning: this login is for the whole cluster, so add --tenant to each command\n')
}
