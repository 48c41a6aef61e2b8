// SPDX-License-Identifier: Apache-2.0
// Validates a request's size prefix, and recognizes clients of other protocols by those four bytes.
import { resemblesProxyHeader } from '#base/proxy/proxy-header'
import { SMALL_BYTES } from './request-receiver.ts'

const HTTP_PREFIXES = ['GET ', 'POST', 'PUT ', 'HEAD', 'DELE', 'OPTI', 'PRI ']

/** Returns the reason to close the connection, if any. */
export function checkRequestSize(
  size: number,
  bytesMax: number,
  { isFirst, isWelcome }: { isFirst: boolean; isWelcome: boolean },
): string | undefined {
  const wrongProtocol = isFirst ? detectWrongProtocol(size) : undefined
  if (wrongProtocol !== undefined) return wrongProtocol
  if (size < 0 || size > bytesMax) return 'a request is larger than kafka.request_bytes_max'
  return size > SMALL_BYTES && !isWelcome ? 'its client has sent a request of more than 64 KiB before it has logged in' : undefined
}

function detectWrongProtocol(size: number): string | undefined {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(size)
  if (bytes[0] === 0x16 && bytes[1] === 0x03)
    return 'its client speaks TLS, and this port does not: use kafka.tls_port, or turn TLS off in the client'
  if (resemblesProxyHeader(bytes)) return 'it sent a PROXY protocol header that this port does not expect (kafka.proxy_protocol)'
  if (HTTP_PREFIXES.includes(bytes.toString('latin1'))) return 'its client speaks HTTP, and this port is for Kafka clients'
  return bytes[0] === 0x10 && bytes[1] !== 0 ? 'its client seems to speak MQTT, and this port is for Kafka clients' : undefined
}
