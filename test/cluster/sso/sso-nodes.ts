// SPDX-License-Identifier: Apache-2.0
// The configuration from the manual's page on single sign-on, and the calls that its tests share.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestScope, temporaryDirectory } from '../server-process.ts'
import { CLIENT_SECRET, type IdentityProvider } from './identity-provider.ts'

export const API_AUDIENCE = 'robustmq-api'

interface Node {
  readonly httpPort: number
}

/** The members of all replies that the tests read. */
export interface Reply {
  readonly status: number
  readonly body: Readonly<Record<'detail' | 'token' | 'name' | 'role' | 'url' | 'ticket' | 'status', string>> & {
    readonly data: readonly Readonly<Record<string, string>>[]
  }
}

export function manualConfig(scope: TestScope, issuer: IdentityProvider, publicUrl = 'http://127.0.0.1'): string {
  const file = join(temporaryDirectory(scope), 'secret')
  writeFileSync(file, CLIENT_SECRET)
  return issuer.exampleOf('operate/single-sign-on.md').replace('https://mq.example', publicUrl).replace('env:OIDC_SECRET', `file:${file}`)
}

/** `path` is relative to /api/v1 unless it starts with /registry. */
export async function call(
  { httpPort }: Node,
  method: string,
  path: string,
  options: { token?: string; body?: object } = {},
): Promise<Reply> {
  const { token, body } = options
  const response = await fetch(`http://127.0.0.1:${httpPort}${path.startsWith('/registry') ? '' : '/api/v1'}${path}`, {
    method,
    headers: { connection: 'close', 'content-type': 'application/json', ...(token !== undefined && { authorization: `Bearer ${token}` }) },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: JSON.parse((await response.text()) || '{}') }
}

/** Takes a login in the browser up to its last step, and returns the body for that. */
export async function beginLogin(node: Node, issuer: IdentityProvider, person: string): Promise<{ ticket: string; query: string }> {
  const { status, body } = await call(node, 'POST', '/sso/start')
  assert.equal(status, 200, body.detail)
  return { ticket: body.ticket, query: await issuer.authorize(body.url, person) }
}

export const finishLogin = (node: Node, body: object): Promise<Reply> => call(node, 'POST', '/sso/finish', { body })

/** Returns the token. */
export async function signIn(node: Node, issuer: IdentityProvider, person: string): Promise<string> {
  const { status, body } = await finishLogin(node, await beginLogin(node, issuer, person))
  assert.equal(status, 200, body.detail)
  return body.token
}

export const statusOf = async (node: Node, token: string, path = '/me'): Promise<number> =>
  (await call(node, 'GET', path, { token })).status
