// SPDX-License-Identifier: Apache-2.0
// Server Name Indication. `tls.connect` sends none by itself, and hosted services choose their certificate or tenant by it.
import { isIP } from 'node:net'

/** TLS options for the server of a URL. An IP address is not a server name (RFC 6066 section 3). */
export function serverNameOf(url: string): { readonly servername?: string } {
  const { hostname } = new URL(url)
  return hostname.startsWith('[') || isIP(hostname) !== 0 ? {} : { servername: hostname }
}
