// SPDX-License-Identifier: Apache-2.0
// Binds a Node.js server and reports its errors.
import type { Server } from 'node:net'
import { joinAddress, listenError } from '#base/address'
import type { Logger } from '#base/port/logger'
import { RateLimitedLog } from '../rate-limited-log.ts'

/** The listen backlog; somaxconn may lower it. */
const BACKLOG_COUNT = 4096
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

/** Resolves with the bound address, including an ephemeral port. Rejects with addressInUse or configInvalid. */
export function bindServer(server: Server, { host, port }: { readonly host: string; readonly port: number }, failures: AcceptFailures) {
  return new Promise<string>((resolve, reject) => {
    let address = joinAddress(host, port)
    const onError = (cause: NodeJS.ErrnoException): void => reject(listenError(address, cause))
    server.once('error', onError)
    server.listen({ host, port, backlog: BACKLOG_COUNT }, () => {
      server.off('error', onError)
      server.on('error', (cause: NodeJS.ErrnoException) => failures.report(address, cause))
      const bound = server.address()
      if (typeof bound === 'object' && bound !== null) address = joinAddress(host, bound.port)
      resolve(address)
    })
  })
}
