// SPDX-License-Identifier: Apache-2.0
// Finds the client of an HTTP request that may have passed through proxies.
import type { IncomingMessage } from 'node:http'
import type { Logger } from '#base/port/logger'
import { TrustedProxies } from '#base/proxy/trusted-proxies'
import { RateLimitedLog } from '../rate-limited-log.ts'
import { clientOf } from './socket.ts'

export const FORWARDED_FOR = 'x-forwarded-for'
const LOG_INTERVAL_MS = 60_000

/** Reads X-Forwarded-For only. A proxy passes on headers that it does not manage, such as Forwarded or X-Real-IP, as the client wrote them. */
export class ForwardedFor {
  readonly #trusted: TrustedProxies
  readonly #untrusted: RateLimitedLog

  constructor(trusted: readonly string[], logger: Logger) {
    const message = 'X-Forwarded-For was ignored: its sender is not in security.trusted_proxies'
    this.#trusted = new TrustedProxies(trusted)
    this.#untrusted = new RateLimitedLog(logger, 'warn', message, LOG_INTERVAL_MS)
  }

  hostOf({ socket, headers }: IncomingMessage): string {
    const peer = clientOf(socket).host
    // Node joins repeated lines in order.
    const hops = headers[FORWARDED_FOR]
    if (typeof hops !== 'string') return peer
    if (!this.#trusted.has(peer)) this.#untrusted.log({ address: peer, port: socket.localPort })
    return this.#trusted.clientOf(peer, hops)
  }
}
