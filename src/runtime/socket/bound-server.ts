// SPDX-License-Identifier: Apache-2.0
// Binds a Node.js server and reports its errors.
import type { Server } from 'node:net'
import { joinAddress, listenError } from '#base/address'
import type { Logger } from '#base/port/logger'
import { NodeClock } from '../node-clock.ts'
import { RateLimitedLog } from '../rate-limited-log.ts'
import { BACKLOG, ListenBacklog } from './listen-backlog.ts'

/** During a connection flood, every accept may fail. */
const LOG_INTERVAL_MS = 1000
const ADVICE = 'raise the limit on open files (ulimit -n)'

/** Logs accept failures, usually from descriptor exhaustion. The listener keeps running. */
export class AcceptFailures {
  readonly #failureLog: RateLimitedLog

  constructor(logger: Logger) {
    this.#failureLog = new RateLimitedLog(logger, 'warn', 'cannot accept a connection', LOG_INTERVAL_MS)
  }

  report(address: string, { code, message }: Pick<NodeJS.ErrnoException, 'code' | 'message'>): void {
    const advice = code === 'EMFILE' || code === 'ENFILE' ? ADVICE : undefined
    this.#failureLog.log({ address, error: message, advice })
  }
}

/** Calling listen(2) again changes the backlog. Node offers that only on its private handle, which a closed server lacks. */
function adaptBacklog(server: Server): void {
  const internals = server as { readonly _handle?: { listen?(backlog: number): void } | null }
  const backlog = new ListenBacklog(new NodeClock(), (count) => internals._handle?.listen?.(count))
  server.on('connection', () => backlog.onAccepted()).on('close', () => backlog.stop())
}

/** Resolves with the bound address, including an ephemeral port. Rejects with addressInUse or configInvalid. */
export function bindServer(server: Server, { host, port }: { readonly host: string; readonly port: number }, failures: AcceptFailures) {
  return new Promise<string>((resolve, reject) => {
    let address = joinAddress(host, port)
    const onError = (cause: NodeJS.ErrnoException): void => reject(listenError(address, cause))
    server.once('error', onError)
    server.listen({ host, port, backlog: BACKLOG.max }, () => {
      server.off('error', onError)
      server.on('error', (cause: NodeJS.ErrnoException) => failures.report(address, cause))
      adaptBacklog(server)
      const bound = server.address()
      if (typeof bound === 'object' && bound !== null) address = joinAddress(host, bound.port)
      resolve(address)
    })
  })
}
