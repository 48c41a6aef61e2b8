// SPDX-License-Identifier: Apache-2.0
// Calls a node's HTTP APIs with the credentials of a tenant's operator, API key or user.
import assert from 'node:assert/strict'

export interface Answer {
  readonly status: number
  /** Empty for an event stream, which is closed at once. */
  readonly text: string
}

export const basic = (name: string, password: string): string => `Basic ${Buffer.from(`${name}:${password}`).toString('base64')}`

export function open(port: number, authorization: string | undefined, method: string, path: string, body?: unknown): Promise<Response> {
  const headers = { 'content-type': 'application/json', ...(authorization !== undefined && { authorization }) }
  return fetch(`http://127.0.0.1:${port}${path}`, { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) })
}

export async function send(...request: Parameters<typeof open>): Promise<Answer> {
  const response = await open(...request)
  if (response.headers.get('content-type')?.startsWith('text/event-stream') !== true)
    return { status: response.status, text: await response.text() }
  await response.body?.cancel()
  return { status: response.status, text: '' }
}

/** Returns the Authorization header. */
export async function logIn(port: number, username: string, password: string): Promise<string> {
  const { status, text } = await send(port, undefined, 'POST', '/api/v1/login', { username, password })
  assert.equal(status, 200, text)
  return `Bearer ${JSON.parse(text).token}`
}
