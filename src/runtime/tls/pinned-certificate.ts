// SPDX-License-Identifier: Apache-2.0
// Certificate pinning for `robustmq ctl --config`, which reaches its node by an address that the node's certificate seldom names.
import { X509Certificate } from 'node:crypto'
import type { RequestOptions } from 'node:http'
import { connect, type TLSSocket } from 'node:tls'

const HTTPS_PORT = 443

/** Request options that accept a server with exactly this certificate, besides one that verifies as usual. Nothing is sent to any other server. */
export function pinnedTo(pem: Buffer | undefined): RequestOptions {
  if (pem === undefined) return {}
  return {
    defaultPort: HTTPS_PORT,
    createConnection: ({ host, port, timeout }, done) => {
      const socket = connect({ host: host ?? undefined, port: Number(port), timeout, rejectUnauthorized: false })
      const fail = (error: Error): void => done(error, socket.destroy())
      const timedOut = (): void => fail(new Error('ETIMEDOUT'))
      socket.on('error', fail).on('timeout', timedOut)
      socket.once('secureConnect', () => {
        if (!socket.authorized && !presents(socket, pem)) return fail(new Error(`${socket.authorizationError}, and it is not tls.cert`))
        done(null, socket.off('error', fail).off('timeout', timedOut))
      })
      return undefined
    },
  }
}

function presents(socket: TLSSocket, pem: Buffer): boolean {
  try {
    return socket.getPeerX509Certificate()?.raw.equals(new X509Certificate(pem).raw) === true
  } catch {
    // The file holds no certificate.
    return false
  }
}
