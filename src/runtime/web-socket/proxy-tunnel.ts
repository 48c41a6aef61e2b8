// SPDX-License-Identifier: Apache-2.0
// A TCP connection through an HTTP proxy, by the CONNECT method of RFC 9110.

import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { isIP, type Socket } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import { type Endpoint, urlEndpoint } from '#base/allowed-hosts'
import type { Dialer } from '#base/port/dialer'

const CONNECT_MS_MAX = 20_000

/** For protocols in which the client speaks first. The proxy resolves the target's name. Errors never quote the proxy's login. */
export function openTunnel(proxy: URL, target: Endpoint, signal: AbortSignal, dialer?: Dialer): Promise<Socket> {
  const authority = `${isIP(target.host) === 6 ? `[${target.host}]` : target.host}:${target.port}`
  const login = Buffer.from(percentDecode(`${proxy.username}:${proxy.password}`)).toString('base64')
  const headers = { host: authority, ...(proxy.username + proxy.password !== '' && { 'proxy-authorization': `Basic ${login}` }) }
  const endpoint = urlEndpoint(proxy)
  return new Promise((resolve, reject) => {
    const request = (proxy.protocol === 'https:' ? httpsRequest : httpRequest)({
      ...{ method: 'CONNECT', path: authority, headers, agent: false, signal },
      ...endpoint,
      // Node.js would verify the proxy's certificate against the Host header.
      servername: serverNameOf(endpoint),
      ...dialer?.options(endpoint),
    })
    const timer = setTimeout(() => request.destroy(new Error(`no answer within ${CONNECT_MS_MAX} ms`)), CONNECT_MS_MAX)
    request.on('close', () => clearTimeout(timer))
    request.on('error', ({ message, code }: NodeJS.ErrnoException) => reject(new Error(`the proxy ${proxy.host}: ${message || code}`)))
    request.on('connect', ({ statusCode = 0 }, socket) => {
      if (statusCode >= 200 && statusCode < 300) return resolve(socket)
      socket.destroy()
      const advice = statusCode === 407 ? '; check the user and password in `proxy`' : ''
      reject(new Error(`the proxy ${proxy.host} answered CONNECT ${authority} with HTTP ${statusCode}${advice}`))
    })
    request.end()
  })
}

/** TLS allows no address as the server name. */
export const serverNameOf = ({ host }: Endpoint): string => (isIP(host) === 0 ? host : '')
