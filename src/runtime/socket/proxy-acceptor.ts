// SPDX-License-Identifier: Apache-2.0
// Reads the PROXY protocol header of each connection, before TLS and WebSocket, and records the client's address on the socket.
import type { Socket } from 'node:net'
import type { Logger } from '#base/port/logger'
import { parseProxyHeader } from '#base/proxy/proxy-header'
import { hostBehind, TrustedProxies } from '#base/proxy/trusted-proxies'
import { RateLimitedLog } from '../rate-limited-log.ts'
import { destroyQuietly, remoteOf, setClient } from './socket.ts'

/** The specification asks for at least 3 s, to cover a TCP retransmission. */
const HEADER_MS_MAX = 5_000
const LOG_INTERVAL_MS = 60_000

export class ProxyAcceptor {
  readonly #trusted: TrustedProxies
  readonly #untrusted: RateLimitedLog
  readonly #missing: RateLimitedLog
  readonly #malformed: RateLimitedLog

  /** `key`: the configuration key that turned the protocol on, for log lines. */
  constructor(trusted: readonly string[], key: string, logger: Logger) {
    const failureLog = (why: string): RateLimitedLog =>
      new RateLimitedLog(logger, 'warn', `a connection was closed: ${why}`, LOG_INTERVAL_MS)
    this.#trusted = new TrustedProxies(trusted)
    this.#untrusted = failureLog(`its address is not in security.trusted_proxies, and ${key} admits proxies only`)
    this.#missing = failureLog(`it sent no PROXY protocol header, which ${key} requires`)
    this.#malformed = failureLog(`its PROXY protocol header is malformed (${key})`)
  }

  /** Calls `proceed` once the header is consumed, with whatever followed it still unread. Otherwise closes the socket. */
  take(socket: Socket, proceed: () => void): void {
    const proxy = socket.remoteAddress
    // Already reset, as by a health check.
    if (proxy === undefined) socket.destroy()
    else if (this.#trusted.has(proxy)) this.#readHeader(socket, proxy, proceed)
    else refuse(socket, this.#untrusted)
  }

  #readHeader(socket: Socket, proxy: string, proceed: () => void): void {
    let received = Buffer.alloc(0)
    const timer = setTimeout(() => refuse(socket, this.#missing, `none was complete within ${HEADER_MS_MAX} ms`), HEADER_MS_MAX)
    const stopTimer = (): void => clearTimeout(timer)
    const onReadable = (): void => {
      const chunk = socket.read() as Buffer | null
      if (chunk === null) return
      received = Buffer.concat([received, chunk])
      const header = parseProxyHeader(received)
      if (header.kind === 'missing') refuse(socket, this.#missing)
      if (header.kind === 'malformed') refuse(socket, this.#malformed, header.reason)
      if (header.kind !== 'complete') return
      const { source, length } = header
      if (source !== undefined) setClient(socket, { host: hostBehind(proxy, source.host), port: source.port })
      stopTimer()
      socket.off('readable', onReadable).off('close', stopTimer)
      if (length < received.length) socket.unshift(received.subarray(length))
      // A stream leaves 'readable' mode only in the next tick, and would then undo a pause by its new owner.
      process.nextTick(() => {
        if (socket.destroyed) return
        socket.off('error', destroyQuietly).off('end', destroyQuietly)
        proceed()
      })
    }
    socket.on('error', destroyQuietly).on('end', destroyQuietly).on('close', stopTimer).on('readable', onReadable)
  }
}

function refuse(socket: Socket, failureLog: RateLimitedLog, reason?: string): void {
  failureLog.log({ remote: remoteOf(socket), port: socket.localPort, reason })
  socket.destroy()
}
