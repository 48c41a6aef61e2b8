// SPDX-License-Identifier: Apache-2.0
// Calls the host's `authorize` callback synchronously, because that is how all protocols check permissions (D-1317). A thread sends
// the request while the main thread waits on shared memory.
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Authorizer } from '#base/port/authorizer'
import type { Logger } from '#base/port/logger'
import { programModule } from '#runtime'
import type { ThreadRequest, ThreadSetup } from './authorizer-thread.ts'
import { AUTHORIZER_VARIABLE } from './messages.ts'

const TIMEOUT_MS = 1000

/** Undefined unless the node has a host with that callback. */
export async function openHostAuthorizer(logger: Logger): Promise<Authorizer | undefined> {
  const endpoint = process.env[AUTHORIZER_VARIABLE]
  if (endpoint === undefined) return undefined
  const workerData: ThreadSetup = { ...JSON.parse(endpoint), timeoutMs: TIMEOUT_MS }
  const thread = new Worker(programModule('dist/roles/embed/authorizer-thread.js'), { workerData })
  await once(thread, 'message')
  return {
    decide(request) {
      // Each request has its own cell, so that a late answer cannot decide another request.
      const answer = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
      thread.postMessage({ body: JSON.stringify(request), answer } satisfies ThreadRequest)
      if (Atomics.wait(answer, 0, 0, TIMEOUT_MS) !== 'timed-out') return Atomics.load(answer, 0) === 1 ? 'allow' : 'deny'
      logger.log('error', `a request is denied: the authorize callback gave no answer within ${TIMEOUT_MS} ms`, { ...request })
      return 'timeout'
    },
  }
}
