// SPDX-License-Identifier: Apache-2.0
// Decides whose claims about a client's address are believed (security.trusted_proxies).
import { isLoopback, unmapped } from '../address.ts'
import { must } from '../assert.ts'
import { formatIpAddress, type IpNetwork, isInNetwork, parseIpAddress, parseIpNetwork } from '../ip-network.ts'

/** Stands for the host of a client whose address cannot be determined. */
export const UNKNOWN_HOST = 'unknown'

/** Some proxies write a hop as '192.0.2.1:50000' or '[2001:db8::1]:50000'. */
const HOP_WITH_PORT = /^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/

export class TrustedProxies {
  readonly #networks: readonly IpNetwork[]

  /** `networks`: addresses and CIDR ranges. */
  constructor(networks: readonly string[]) {
    this.#networks = networks.map((network) => must(parseIpNetwork(network), 'the configuration has valid networks'))
  }

  has(host: string): boolean {
    const address = parseIpAddress(host)
    return address !== undefined && this.#networks.some((network) => isInNetwork(network, address))
  }

  /**
   * The client of a request that `peer` sent with this X-Forwarded-For value. Each proxy appends its own peer, so the client is the rightmost hop that is
   * not a trusted proxy; anything to the left of it is the client's own claim. An unreadable hop gives UNKNOWN_HOST rather than the proxy's address, which
   * may be privileged.
   */
  clientOf(peer: string, forwardedFor: string): string {
    let client = peer
    for (const hop of forwardedFor.split(',').reverse()) {
      if (!this.has(client)) break
      const address = parseIpAddress(hop.trim().replace(HOP_WITH_PORT, '$1$2'))
      if (address === undefined) return UNKNOWN_HOST
      client = hostBehind(client, formatIpAddress(address))
    }
    return client
  }
}

/** The host that `proxy` reports, as seen from this node: loopback at a remote proxy means the proxy's machine, not this one. */
export const hostBehind = (proxy: string, reported: string): string =>
  isLoopback(reported) && !isLoopback(unmapped(proxy)) ? unmapped(proxy) : reported
