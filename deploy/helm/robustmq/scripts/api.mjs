// SPDX-License-Identifier: Apache-2.0
// Calls the Kubernetes API from inside a pod, as its service account.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'

const ACCOUNT = process.env['SERVICE_ACCOUNT_DIRECTORY'] ?? '/var/run/secrets/kubernetes.io/serviceaccount'
const TIMEOUT_MS = 30_000

/** Resolves with the response's object, and rejects with `status` unless that is 2xx. A PATCH takes a merge patch. */
export async function callApi(method, path, object) {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
  if (host === undefined) throw new Error('KUBERNETES_SERVICE_HOST is not set: this program runs in a pod')
  // The token is read each time, because Kubernetes rotates it during a long drain.
  const headers = { authorization: `Bearer ${readFileSync(`${ACCOUNT}/token`, 'utf8').trim()}` }
  const content = object === undefined ? '' : JSON.stringify(object)
  headers['content-type'] = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
  headers['content-length'] = Buffer.byteLength(content)
  const options = { host, port, method, path, headers, ca: readFileSync(`${ACCOUNT}/ca.crt`), signal: AbortSignal.timeout(TIMEOUT_MS) }
  const [response] = await once(request({ ...options, agent: false }).end(content), 'response')
  const body = await text(response)
  const status = response.statusCode
  if (status >= 300) throw Object.assign(new Error(`${method} ${path} failed with status ${status}: ${body}`), { status })
  return JSON.parse(body)
}

/** A rejection handler for `callApi` that turns these statuses into undefined. */
export const tolerate =
  (...statuses) =>
  (error) => {
    if (!statuses.includes(error.status)) throw error
  }

/** Runs a program's main function, and reports a failure in one line with exit code 1. */
export function runMain(main) {
  main().catch((error) => {
    console.error(error.message)
    process.exit(1)
  })
}
