// SPDX-License-Identifier: Apache-2.0
// Calls the admin API of a test server as its operator.
import type { ServerProcess } from './server-process.ts'

const PASSWORD = 'a password for the tests'

/** The setting with which the server must be started. */
export const ADMIN_PASSWORD_SETTING = `admin.password=${PASSWORD}`

const tokens = new WeakMap<ServerProcess, Promise<string>>()

async function logIn(base: string): Promise<string> {
  const body = JSON.stringify({ username: 'admin', password: PASSWORD })
  const response = await fetch(`${base}/login`, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
  return ((await response.json()) as { readonly token: string }).token
}

/** Like `adminCall`, with more request headers. */
export async function adminFetch(
  server: ServerProcess,
  method: string,
  path: string,
  request?: unknown,
  more: object = {},
): Promise<Response> {
  const base = `http://127.0.0.1:${server.httpPort}/api/v1`
  const token = tokens.get(server) ?? logIn(base)
  tokens.set(server, token)
  const headers = { authorization: `Bearer ${await token}`, 'content-type': 'application/json', connection: 'close', ...more }
  return await fetch(base + path, { method, headers, ...(request !== undefined && { body: JSON.stringify(request) }) })
}

/** `body` is that of the response, parsed; undefined if it has none. */
export async function adminCall<Body>(server: ServerProcess, method: string, path: string, request?: unknown) {
  const response = await adminFetch(server, method, path, request)
  const text = await response.text()
  return { status: response.status, body: (text === '' ? undefined : JSON.parse(text)) as Body }
}
