// SPDX-License-Identifier: Apache-2.0
// The PROXY protocol header, versions 1 and 2, with which a load balancer tells a server the address of the client (HAProxy's proxy-protocol.txt).
import { formatIpAddress, parseIpAddress } from '../ip-network.ts'

export interface Endpoint {
  readonly host: string
  readonly port: number
}

export type ProxyHeader =
  /** `source` is undefined when the proxy names no TCP client (LOCAL, UNKNOWN, other address families): the connection's own address applies. */
  | { readonly kind: 'complete'; readonly length: number; readonly source: Endpoint | undefined }
  | { readonly kind: 'incomplete' }
  /** The bytes begin with neither signature. */
  | { readonly kind: 'missing' }
  | { readonly kind: 'malformed'; readonly reason: string }

/** Version 2 could announce 64 KiB, but its headers are designed to fit one TCP segment. */
export const PROXY_HEADER_BYTES_MAX = 16 * 1024

/** Log message of every listener that receives a header while the protocol is off. */
export const UNEXPECTED_PROXY_HEADER =
  'a connection was closed: it sent a PROXY protocol header that its listener does not expect (mqtt.proxy_protocol, kafka.proxy_protocol, amqp.proxy_protocol, rocketmq.proxy_protocol, or proxy_protocol of the [[listener]])'

const V1_SIGNATURE = Buffer.from('PROXY ')
const V1_BYTES_MAX = 107
const V2_SIGNATURE = Buffer.from('\r\n\r\n\0\r\nQUIT\n')
/** Signature, version and command, family and transport, length of the rest. */
const V2_FIXED_BYTES = 16
const V2_LOCAL = 0x20
const V2_PROXY = 0x21
const V2_TCP4 = 0x11
const V2_TCP6 = 0x21
const V2_FAMILY_MAX = 3
const V2_TRANSPORT_MAX = 2

const INCOMPLETE: ProxyHeader = Object.freeze({ kind: 'incomplete' })
const malformed = (reason: string): ProxyHeader => ({ kind: 'malformed', reason })

/** Parses the first bytes of a connection. Further bytes never change a result other than 'incomplete'. */
export function parseProxyHeader(bytes: Buffer): ProxyHeader {
  if (matchesSoFar(bytes, V2_SIGNATURE)) return parseV2(bytes)
  return matchesSoFar(bytes, V1_SIGNATURE) ? parseV1(bytes) : { kind: 'missing' }
}

/** For diagnostics only: a listener never guesses whether a header is present. */
export const resemblesProxyHeader = (bytes: Buffer): boolean =>
  bytes.length >= 4 && (matchesSoFar(bytes, V1_SIGNATURE) || matchesSoFar(bytes, V2_SIGNATURE))

/** A version 1 header that names `source`. The destination, which our listeners ignore, is the unspecified address. */
export function formatProxyHeader({ host, port }: Endpoint): string {
  return host.includes(':') ? `PROXY TCP6 ${host} :: ${port} 0\r\n` : `PROXY TCP4 ${host} 0.0.0.0 ${port} 0\r\n`
}

function matchesSoFar(bytes: Buffer, signature: Buffer): boolean {
  const length = Math.min(bytes.length, signature.length)
  for (let at = 0; at < length; at++) if (bytes[at] !== signature[at]) return false
  return true
}

function parseV1(bytes: Buffer): ProxyHeader {
  const end = bytes.subarray(0, V1_BYTES_MAX).indexOf('\r\n')
  if (end === -1) return bytes.length < V1_BYTES_MAX ? INCOMPLETE : malformed(`no CRLF within ${V1_BYTES_MAX} bytes`)
  const length = end + 2
  const [family, ...fields] = bytes.toString('latin1', V1_SIGNATURE.length, end).split(' ')
  if (family === 'UNKNOWN') return { kind: 'complete', length, source: undefined }
  if (family !== 'TCP4' && family !== 'TCP6') return malformed('the protocol is not TCP4, TCP6 or UNKNOWN')
  if (fields.length !== 4) return malformed('expected two addresses and two ports')
  const [source, destination] = fields
    .slice(0, 2)
    .map((host) => (host.includes(':') === (family === 'TCP6') ? parseIpAddress(host) : undefined))
  if (source === undefined || destination === undefined) return malformed(`invalid ${family} address`)
  if (!fields.slice(2).every((port) => /^(0|[1-9]\d*)$/.test(port) && Number(port) <= 65535)) return malformed('invalid port')
  return { kind: 'complete', length, source: { host: formatIpAddress(source), port: Number(fields[2]) } }
}

/** TLVs after the addresses are skipped, as the specification allows. */
function parseV2(bytes: Buffer): ProxyHeader {
  if (bytes.length < V2_FIXED_BYTES) return INCOMPLETE
  const [command, protocol, length] = [bytes.readUInt8(12), bytes.readUInt8(13), V2_FIXED_BYTES + bytes.readUInt16BE(14)]
  if (command !== V2_LOCAL && command !== V2_PROXY) return malformed('unknown version or command')
  if (length > PROXY_HEADER_BYTES_MAX) return malformed(`longer than ${PROXY_HEADER_BYTES_MAX} bytes`)
  if (bytes.length < length) return INCOMPLETE
  if (command === V2_LOCAL) return { kind: 'complete', length, source: undefined }
  if (protocol >> 4 > V2_FAMILY_MAX || (protocol & 0xf) > V2_TRANSPORT_MAX) return malformed('unknown address family or transport')
  if (protocol !== V2_TCP4 && protocol !== V2_TCP6) return { kind: 'complete', length, source: undefined }
  const addressBytes = protocol === V2_TCP4 ? 4 : 16
  const portsAt = V2_FIXED_BYTES + 2 * addressBytes
  if (length < portsAt + 4) return malformed('too short for its addresses')
  const address = bytes.subarray(V2_FIXED_BYTES, V2_FIXED_BYTES + addressBytes)
  const host = protocol === V2_TCP4 ? address.join('.') : formatIpAddress(address)
  return { kind: 'complete', length, source: { host, port: bytes.readUInt16BE(portsAt) } }
}
