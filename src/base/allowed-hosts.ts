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

/** An IPv6 address or range needs brackets before a port. */
const WITH_PORT = /^([^:]+|\[.+\]):(\d+)$/
const PORT_MAX = 65_535

const DEFAULT_PORTS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    ...{ http: 80, https: 443, ws: 80, wss: 443, mqtt: 1883, mqtts: 8883, amqp: 5672, amqps: 5671, kafka: 9092 },
    ...{ redis: 6379, rediss: 6379, mongodb: 27_017, mysql: 3306, mariadb: 3306, postgres: 5432, postgresql: 5432 },
  }),
)

export interface Endpoint {
  readonly host: string
  /** 0 if unknown, which only an entry without a port permits. */
  readonly port: number
}

export const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, '$1')

/** `server` is HOST or HOST:PORT. */
export function endpointOf(server: string, scheme = ''): Endpoint {
  const [, host = server, port = DEFAULT_PORTS.get(scheme.toLowerCase()) ?? 0] = WITH_PORT.exec(server) ?? []
  return { host: withoutBrackets(host), port: Number(port) }
}

export const urlEndpoint = ({ host, protocol }: URL): Endpoint => endpointOf(host, protocol.slice(0, -1))

export function isHostEntry(text: string): boolean {
  const { host, port } = endpointOf(text)
  if (WITH_PORT.test(text) && (port === 0 || port > PORT_MAX)) return false
  return HOST_NAME.test(host) || parseIpNetwork(host) !== undefined
}

const canonical = (name: string): string => name.toLowerCase().replace(/\.$/, '')

interface Entry {
  readonly name: string
  readonly network: IpNetwork | undefined
  /** 0 for every port. */
  readonly port: number
}

export class AllowedHosts {
  readonly #entries: readonly Entry[]

  constructor(entries: readonly string[]) {
    this.#entries = entries.filter(isHostEntry).map((text) => {
      const { host, port } = endpointOf(text)
      return { name: canonical(host), network: parseIpNetwork(host), port }
    })
  }

  /** Why an endpoint is refused, as far as that is known without DNS. */
  refusalOf({ host, port }: Endpoint): string | undefined {
    const plain = { host: withoutBrackets(host), port }
    if (parseIpAddress(plain.host) !== undefined) return this.permits(plain, plain.host) ? undefined : this.#notListed(plain)
    const mayMatch = HOST_NAME.test(plain.host) && (this.#networksFor(port).length > 0 || this.#isNamed(plain))
    return mayMatch ? undefined : this.#notListed(plain)
  }

  /** Whether an endpoint may be reached at `address`, to which its host has resolved. */
  permits(endpoint: Endpoint, address: string): boolean {
    const parsed = parseIpAddress(address)
    if (parsed === undefined || isLinkLocal(address)) return false
    const isIn = (networks: readonly IpNetwork[]): boolean => networks.some((network) => isInNetwork(network, parsed))
    return isIn(this.#networksFor(endpoint.port)) || (this.#isNamed(endpoint) && !isIn(INTERNAL))
  }

  /** For a name of which no address is permitted. It does not reveal the addresses. */
  resolvedRefusalOf(endpoint: Endpoint): string {
    return this.#isNamed(endpoint)
      ? `${endpoint.host} resolves to an internal address, which must itself be in the tenant's connector_hosts`
      : this.#notListed(endpoint)
  }

  #entriesFor(port: number): readonly Entry[] {
    return this.#entries.filter((entry) => entry.port === 0 || entry.port === port)
  }

  #networksFor(port: number): readonly IpNetwork[] {
    return this.#entriesFor(port).flatMap(({ network }) => network ?? [])
  }

  #isNamed({ host, port }: Endpoint): boolean {
    return this.#entriesFor(port).some(({ name }) => name === canonical(host))
  }

  #notListed({ host, port }: Endpoint): string {
    const hasPorts = this.#entries.some((entry) => entry.port !== 0)
    return `${hasPorts ? `port ${port} of ` : ''}${host} is not in the tenant's connector_hosts`
  }
}
