// SPDX-License-Identifier: Apache-2.0
// The hosts that a tenant's connectors may reach. Whoever controls a name's DNS records can point it anywhere, so a listed name only
// permits public addresses. An internal address must itself be listed (D-2450).
import { type IpNetwork, isInNetwork, isLinkLocal, parseIpAddress, parseIpNetwork } from './ip-network.ts'

/** Loopback, private, shared, multicast and reserved ranges, and the IPv6 ranges that embed an IPv4 address. */
const INTERNAL = [
  ...['0.0.0.0/8', '10.0.0.0/8', '100.64.0.0/10', '127.0.0.0/8', '172.16.0.0/12', '192.0.0.0/24', '192.168.0.0/16', '198.18.0.0/15'],
  ...['224.0.0.0/3', '::/96', '64:ff9b::/32', '2001::/32', '2002::/16', 'fc00::/7', 'fec0::/10', 'ff00::/8'],
].map((text) => parseIpNetwork(text) as IpNetwork)

/** URL parsers read a host whose last label is a number as an IPv4 address, such as 0x7f.1. */
const HOST_NAME = /^(?:[\w-]+\.)*(?!(?:\d+|0x[\da-f]*)\.?$)[\w-]+\.?$/i

export const isHostEntry = (text: string): boolean => HOST_NAME.test(text) || parseIpNetwork(text) !== undefined

export const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, '$1')

const canonical = (name: string): string => name.toLowerCase().replace(/\.$/, '')

export class AllowedHosts {
  readonly #names: ReadonlySet<string>
  readonly #networks: readonly IpNetwork[]

  constructor(entries: readonly string[]) {
    this.#names = new Set(entries.filter((entry) => HOST_NAME.test(entry)).map(canonical))
    this.#networks = entries.flatMap((entry) => parseIpNetwork(entry) ?? [])
  }

  /** Why `host` is refused, as far as that is known without DNS. */
  refusalOf(host: string): string | undefined {
    const plain = withoutBrackets(host)
    if (parseIpAddress(plain) !== undefined) return this.permits(plain, plain) ? undefined : notListed(plain)
    const mayMatch = HOST_NAME.test(plain) && (this.#networks.length > 0 || this.#names.has(canonical(plain)))
    return mayMatch ? undefined : notListed(plain)
  }

  /** Whether `host` may be reached at `address`, to which it has resolved. */
  permits(host: string, address: string): boolean {
    const parsed = parseIpAddress(address)
    if (parsed === undefined || isLinkLocal(address)) return false
    const isIn = (networks: readonly IpNetwork[]): boolean => networks.some((network) => isInNetwork(network, parsed))
    return isIn(this.#networks) || (this.#names.has(canonical(host)) && !isIn(INTERNAL))
  }

  /** For a name of which no address is permitted. It does not reveal the addresses. */
  resolvedRefusalOf(name: string): string {
    return this.#names.has(canonical(name))
      ? `${name} resolves to an internal address, which must itself be in the tenant's connector_hosts`
      : notListed(name)
  }
}

const notListed = (host: string): string => `${host} is not in the tenant's connector_hosts`
