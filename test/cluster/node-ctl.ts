// SPDX-License-Identifier: Apache-2.0
// Runs `ctl` commands in the test's own process, against a real node.
import assert from 'node:assert/strict'
import type { Shell } from '#cli'
import { shellOf } from '../unit/cli/fake-shell.ts'
import { PASSWORD } from './connector-api.ts'

const send: Shell['send'] = async ({ url, method, headers, body }) => {
  const response = await fetch(url, { method, headers, ...(body !== undefined && { body }) })
  return { kind: 'answered', status: response.status, contentType: response.headers.get('content-type') ?? '', body: await response.text() }
}

/** Logs in as `admin`. Arguments are separated by spaces, and `file` is the content of any file that the command reads. */
export async function ctlOf(httpPort: number, parts: Partial<Shell> = {}) {
  const url = `http://127.0.0.1:${httpPort}`
  const login = await fetch(`${url}/api/v1/login`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ username: 'admin', password: PASSWORD }),
  })
  const { token } = (await login.json()) as { readonly token: string }
  const run = async (line: string, file = '') => {
    const environment = { ROBUSTMQ_URL: url, ROBUSTMQ_TOKEN: token }
    const shell = shellOf([], { environment, send, readText: async () => file, promptSecret: async () => PASSWORD, ...parts })
    return { code: await shell.run(...line.split(' ').filter(Boolean)), ...shell.output }
  }
  const done = async (line: string, file?: string): Promise<string> => {
    const { code, out, err } = await run(line, file)
    assert.equal(code, 0, `${line}: ${err}`)
    return out
  }
  return {
    token,
    run,
    done,
    json: async <T>(line: string): Promise<T> => JSON.parse(await done(`${line} -o json`)) as T,
    api: async <T>(method: string, path: string): Promise<T> =>
      (await (await fetch(`${url}/api/v1${path}`, { method, headers: { authorization: `Bearer ${token}` } })).json()) as T,
  }
}
