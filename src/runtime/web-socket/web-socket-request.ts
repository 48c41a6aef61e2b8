// SPDX-License-Identifier: Apache-2.0
// Validates WebSocket upgrade requests and builds their responses (RFC 6455, 4.2).
//
// Browsers let any page open a WebSocket to any host, including localhost. The Origin check is all that protects an unauthenticated
// node from third-party pages.
import { createHash } from 'node:crypto'
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { isLoopback } from '#base/address'
import { LINK_SUBPROTOCOL, type WebSocketOptions } from '#base/port/network'

export interface Refusal {
  readonly status: number
  /** Human-readable ASCII. */
  readonly reason: string
  readonly headers: Readonly<Record<string, string>>
}

const refusal = (status: number, reason: string, headers: Readonly<Record<string, string>> = {}): Refusal =>
  Object.freeze({ status, reason, headers })

/** The default paths of MQTT.js and most other clients. */
const USUAL_PATHS: readonly string[] = ['/', '/mqtt']

const LINK_PATH = '/link'

const NOT_GET = refusal(405, 'the method is not GET', { Allow: 'GET' })
const NOT_WEB_SOCKET = refusal(400, 'the Upgrade header is not websocket')
const WRONG_KEY = refusal(400, 'Sec-WebSocket-Key is not 16 bytes in base64')
const WRONG_VERSION = refusal(400, 'the version of WebSocket is not 13', { 'Sec-WebSocket-Version': '13' })
const WRONG_PATH = refusal(404, 'the path is not one of those where MQTT is served: /mqtt, / and mqtt.ws_path')
export const UPGRADE_REQUIRED = refusal(426, 'a WebSocket upgrade is required', { Connection: 'Upgrade, close', Upgrade: 'websocket' })
export const UNAVAILABLE = refusal(503, 'the node is stopping')
const WRONG_ORIGIN = refusal(
  403,
  'the page comes from another host: allow its origin by mqtt.ws_origins, or by origins of the [[listener]]',
)
const WRONG_PROTOCOL = refusal(400, 'the client does not offer the subprotocol mqtt [MQTT-6.0.0-3]')

/** The current name [MQTT-6.0.0-4], the one that clients of 3.1 use, and that of links. */
const PROTOCOLS = ['mqtt', 'mqttv3.1', LINK_SUBPROTOCOL] as const

/** Undefined for a request that may be upgraded. */
export function refusalOf(request: IncomingMessage, options: WebSocketOptions): Refusal | undefined {
  const unserved = pathRefusal(request, options.path) ?? handshakeRefusal(request)
  if (unserved !== undefined) return unserved
  const { origin } = request.headers
  if (origin !== undefined && !isAllowed(origin.toLowerCase(), request, options)) return WRONG_ORIGIN
  return protocolOf(request.headers) === undefined ? WRONG_PROTOCOL : undefined
}

function isAllowed(origin: string, request: IncomingMessage, { origins, opensToPages }: WebSocketOptions): boolean {
  if (origins.includes(origin) || origins.includes('*') || isOfThisHost(origin, request)) return true
  if (origins.length > 0) return false
  // Native apps use custom origin schemes, which web pages and sandboxed frames ("null") cannot.
  return opensToPages() || !(origin === 'null' || origin === '' || WEB_PAGE.test(origin))
}

const WEB_PAGE = /^https?:/

/** Whether the page's host is the requested host. Ports may differ, since this listener serves no pages. */
function isOfThisHost(origin: string, { headers, socket }: IncomingMessage): boolean {
  const [page, host] = [WEB_PAGE.test(origin) ? partsOf(origin) : undefined, partsOf(`http://${headers.host ?? ''}`)]
  if (page === undefined || host === undefined) return false
  if (isLocal(host.name)) return isLocal(page.name)
  if (page.name !== host.name) return false
  // Guards against DNS rebinding to loopback. A request through a reverse proxy names another port.
  return ADDRESS.test(host.name) || !isLoopback((socket.localAddress ?? '').replace(/^::ffff:/, '')) || host.port !== socket.localPort
}

const ADDRESS = /^[\d.]+$|^\[/

const isLocal = (name: string): boolean => name.endsWith('.localhost') || isLoopback(name.replace(/^\[(.*)\]$/, '$1'))

function partsOf(url: string): { readonly name: string; readonly port: number } | undefined {
  if (!URL.canParse(url)) return undefined
  const { hostname, port } = new URL(url)
  return { name: hostname, port: Number(port) }
}

/** Undefined for a path that is served. */
export function pathRefusal(request: IncomingMessage, path: string): Refusal | undefined {
  const requested = pathOf(request)
  const isLink = requested === LINK_PATH && protocolOf(request.headers) === LINK_SUBPROTOCOL
  return requested === path || USUAL_PATHS.includes(requested) || isLink ? undefined : WRONG_PATH
}

/** Without the query, which some clients use for tokens. */
export const pathOf = ({ url = '' }: IncomingMessage): string => url.split('?', 1)[0] as string

function handshakeRefusal({ method, headers }: IncomingMessage): Refusal | undefined {
  if (method !== 'GET') return NOT_GET
  if (headers.upgrade?.toLowerCase() !== 'websocket') return NOT_WEB_SOCKET
  if (!/^[+/0-9A-Za-z]{22}==$/.test(headers['sec-websocket-key'] ?? '')) return WRONG_KEY
  return headers['sec-websocket-version'] === '13' ? undefined : WRONG_VERSION
}

/** Headers of the 101 response. */
export function acceptanceOf({ headers }: IncomingMessage): Readonly<Record<string, string>> {
  const key = createHash('sha1').update(`${headers['sec-websocket-key']}${KEY_SUFFIX}`).digest('base64')
  return {
    Upgrade: 'websocket',
    Connection: 'Upgrade',
    'Sec-WebSocket-Accept': key,
    'Sec-WebSocket-Protocol': protocolOf(headers) as string,
  }
}

/** From RFC 6455, 1.3. */
const KEY_SUFFIX = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11'

/** The subprotocol that the server selects. */
export function protocolOf({ 'sec-websocket-protocol': protocols }: IncomingHttpHeaders): string | undefined {
  const offered = new Set(protocols?.split(',').map((name) => name.trim()))
  return PROTOCOLS.find((name) => offered.has(name))
}
