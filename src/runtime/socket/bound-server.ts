// SPDX-License-Identifier: Apache-2.0
// Binds a Node.js server and reports its errors.
import type { Server } from 'node:net'
import { joinAddress, listenError } from '#base/address'
import type { Logger } from '#base/port/logger'
import { Complaint } from '../complaint.ts'

/** The listen backlog; somaxconn may lower it. */
const BACKLOG_COUNT = 4096
/** During a connection flood, every accept may fail. */
const COMPLAINT_MS_MIN = 1000
const ADVICE = 'raise the limit on open files (ulimit -n)'

/** Logs accept failures, usually from descriptor exhaustion. The listener keeps running. */
export class AcceptFailures {
  readonly #complaint: Complaint

  constructor(logger: Logger) {
    this.#complaint = new Complaint(logger, 'warn', 'cannot accept a connection', COMPLAINT_MS_MIN)
  }

  tell(address: string, { code, message }: Pick<NodeJS.ErrnoException, 'code' | 'message'>): void {
    const advice = code === 'EMFILE' || code === 'ENFILE' ? ADVICE : undefined
    this.#complaint.say({ address, error: message, advice })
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
      server.on('error', (cause: NodeJS.ErrnoException) => failures.tell(address, cause))
      const bound = server.address()
      if (typeof bound === 'object' && bound !== null) address = joinAddress(host, bound.port)
      resolve(address)
    })
  })
}
