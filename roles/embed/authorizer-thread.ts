// SPDX-License-Identifier: Apache-2.0
// The thread behind host-authorizer.ts. It imports only Node.js modules, to start quickly.
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { parentPort, workerData } from 'node:worker_threads'
import type { CallbackEndpoint } from './messages.ts'

export interface ThreadSetup extends CallbackEndpoint {
  readonly timeoutMs: number
}

export interface ThreadRequest {
  readonly body: string
  /** One shared cell: 0 while pending, then 1 to allow or -1 to deny. */
  readonly answer: Int32Array
}

const { url, authorization, timeoutMs } = workerData as ThreadSetup
// Sockets time out after the main thread has, which then reports a timeout and not a denial.
const agent = new Agent({ keepAlive: true, timeout: 2 * timeoutMs })

parentPort?.on('message', (message: ThreadRequest) => void serve(message))
parentPort?.postMessage('ready')

async function serve({ body, answer }: ThreadRequest): Promise<void> {
  Atomics.store(answer, 0, (await isAllowed(body).catch(() => false)) ? 1 : -1)
  Atomics.notify(answer, 0)
}

async function isAllowed(body: string): Promise<boolean> {
  const call = request(url, { method: 'POST', agent, headers: { authorization } })
  const abort = (): void => void call.destroy()
  const [response] = await once(call.on('timeout', abort).on('error', abort).end(body), 'response')
  return ((await json(response)) as { readonly result?: string }).result === 'allow'
}
