// SPDX-License-Identifier: Apache-2.0
// Tunnels WebSockets from the admin port to the MQTT WebSocket listener, because the console's content security policy allows no other
// port. Only callers that may publish through the admin API get a tunnel, and they still authenticate as MQTT clients. The caller's
// address is forwarded if the listener accepts that.
//
// Browsers cannot set WebSocket headers, so the token travels as a subprotocol: 'mqtt, token.TOKEN'. A caller with several tenants
// adds 'tenant.NAME'.

import { type IncomingMessage, type Server, STATUS_CODES } from 'node:http'
import { connect, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { hostOf } from '#base/address'
import type { ProxyOptions } from '#base/port/network'
import { formatProxyHeader } from '#base/proxy/proxy-header'
import { FORWARDED_FOR } from '../socket/forwarded-for.ts'
import { clientOf } from '../socket/socket.ts'
import { connectGate } from './connect-gate.ts'

export interface TunnelOptions {
  /** Undefined refuses the tunnel. Checked on connect and periodically afterwards. A caller's tenant confines the MQTT login. */
  readonly authorize: (token: string, address: string, tenant: string | undefined) => { readonly tenant?: string | undefined } | undefined
  /** 'host:port' of the listener for WebSocket; undefined when there is none. */
  readonly target: () => string | undefined
  /** How that listener learns client addresses. */
  readonly targetProxy?: ProxyOptions | undefined
  /** The caller's host. By default the peer of the connection. */
  readonly addressOf?: (request: IncomingMessage) => string
}

const PATH = '/mqtt'
const TOKEN_PREFIX = 'token.'
const TENANT_PREFIX = 'tenant.'
/** For the cluster's operators, and for each tenant's. */
const TUNNELS_MAX = 16
const CHECK_MS = 15_000
/** A listener on a wildcard address is reached through localhost. */
const ANY_HOST: readonly string[] = ['0.0.0.0', '::']

/** Returns a function that closes all tunnels. */
export function openTunnel(server: Server, { authorize, target, targetProxy, addressOf }: TunnelOptions): () => void {
  const open = new Map<Duplex, string | undefined>()
  server.on('upgrade', (request: IncomingMessage, outer: Duplex, head: Buffer) => {
    outer.on('error', () => outer.destroy())
    const offered = request.headers['sec-websocket-protocol']?.split(',').map((name) => name.trim()) ?? []
    const offer = (prefix: string) => offered.find((name) => name.startsWith(prefix))?.slice(prefix.length)
    const token = offer(TOKEN_PREFIX) ?? ''
    const remote = addressOf?.(request) ?? clientOf(request.socket).host
    const address = target()
    const caller = request.url === PATH ? authorize(token, remote, offer(TENANT_PREFIX)) : undefined
    const openCount = [...open.values()].filter((tenant) => tenant === caller?.tenant).length
    if (request.url !== PATH) refuse(outer, 404)
    else if (caller === undefined) refuse(outer, 401)
    else if (address === undefined || openCount >= TUNNELS_MAX) refuse(outer, 503)
    else {
      open.set(outer, caller.tenant)
      const timer = setInterval(() => {
        const current = authorize(token, remote, caller.tenant)
        if (current === undefined || current.tenant !== caller.tenant) outer.destroy()
      }, CHECK_MS)
      outer.once('close', () => {
        clearInterval(timer)
        open.delete(outer)
      })
      join(outer, connectTo(address), headOf(request, remote, targetProxy), head, caller.tenant)
    }
  })
  return () => {
    for (const outer of open.keys()) outer.destroy()
  }
}

function refuse(outer: Duplex, status: number): void {
  outer.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
}

function connectTo(address: string): Socket {
  const host = hostOf(address)
  return connect({ host: ANY_HOST.includes(host) ? 'localhost' : host, port: Number(address.slice(address.lastIndexOf(':') + 1)) })
}

/** Rebuilds the request without the token and the caller's X-Forwarded-For, which the listener would trust coming from this node. */
function headOf({ rawHeaders, socket }: IncomingMessage, host: string, proxy: ProxyOptions | undefined): string {
  const proxyHeader = proxy?.protocolKey === undefined ? '' : formatProxyHeader({ ...clientOf(socket), host })
  const lines = proxy?.forwardedFor === true && proxyHeader === '' ? [`${FORWARDED_FOR}: ${host}`] : []
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? ''
    if (name.toLowerCase() === FORWARDED_FOR) continue
    lines.push(`${name}: ${name.toLowerCase() === 'sec-websocket-protocol' ? 'mqtt' : rawHeaders[at + 1]}`)
  }
  return `${proxyHeader}GET ${PATH} HTTP/1.1\r\n${lines.join('\r\n')}\r\n\r\n`
}

function join(outer: Duplex, inner: Socket, request: string, head: Buffer, tenant: string | undefined): void {
  inner.on('error', () => outer.destroy())
  inner.once('close', () => outer.destroy())
  outer.once('close', () => inner.destroy())
  inner.write(request, 'latin1')
  const gate = tenant === undefined ? undefined : connectGate(tenant).on('error', () => outer.destroy())
  gate?.pipe(inner)
  const input = gate ?? inner
  input.write(head)
  outer.pipe(input)
  inner.pipe(outer)
}
