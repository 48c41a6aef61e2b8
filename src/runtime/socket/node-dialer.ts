// SPDX-License-Identifier: Apache-2.0
// Confines outbound sockets to a tenant's hosts. A name is checked inside the socket's own DNS lookup, so the address that was checked
// is the one that is connected to. Node.js skips the lookup for an address, which is therefore checked beforehand.
import { type LookupAddress, lookup as lookUpName } from 'node:dns'
import { isIP, Socket, type TcpNetConnectOpts } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { AllowedHosts, Endpoint } from '#base/allowed-hosts'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Dialer, DialOptions } from '#base/port/dialer'

const refusal = (reason: string): PlatformError => new PlatformError(ERROR_CODES.configInvalid, reason)

export class NodeDialer implements Dialer {
  readonly #hosts: () => AllowedHosts

  constructor(hosts: () => AllowedHosts) {
    this.#hosts = hosts
  }

  options(endpoint: Endpoint): DialOptions {
    const reason = this.#hosts().refusalOf(endpoint)
    if (reason !== undefined) throw refusal(reason)
    return {
      lookup: (name, { all, family, hints }, done) =>
        void this.#addressesOf({ host: name, port: endpoint.port }, { family, hints }).then(
          (found) => (all === true ? done(null, found) : done(null, found[0].address, found[0].family)),
          (error: Error) => done(error, ''),
        ),
    }
  }

  async resolve(endpoint: Endpoint): Promise<string> {
    const [{ address }] = await this.#addressesOf(endpoint, {})
    return address
  }

  /** A refusal is the socket's 'error' event. */
  connect(host: string, port: number, tls: object | undefined): Socket {
    if (tls === undefined) return this.socket().connect({ host, port })
    try {
      return connectTls({ host, port, ...(isIP(host) === 0 && { servername: host }), ...tls, ...this.options({ host, port }) })
    } catch (error) {
      return new Socket().destroy(error as Error)
    }
  }

  /** An unconnected socket for a database driver. A refusal is its 'error' event. */
  socket(): Socket {
    return new ConfinedSocket(this)
  }

  async #addressesOf(endpoint: Endpoint, options: Parameters<DialOptions['lookup']>[1]): Promise<[LookupAddress, ...LookupAddress[]]> {
    const reason = this.#hosts().refusalOf(endpoint)
    if (reason !== undefined) throw refusal(reason)
    const found = await new Promise<LookupAddress[]>((resolve, reject) =>
      lookUpName(endpoint.host, { ...options, all: true }, (error, addresses) => (error === null ? resolve(addresses) : reject(error))),
    )
    const [first, ...others] = found.filter(({ address }) => this.#hosts().permits(endpoint, address))
    if (first === undefined) throw refusal(this.#hosts().resolvedRefusalOf(endpoint))
    return [first, ...others]
  }
}

class ConfinedSocket extends Socket {
  readonly #dialer: Dialer

  constructor(dialer: Dialer) {
    super()
    this.#dialer = dialer
  }

  override connect(first: unknown, second?: unknown): this {
    const { host, port } = (typeof first === 'object' ? first : { port: first, host: second }) as Partial<TcpNetConnectOpts>
    if (typeof host !== 'string' || typeof port !== 'number') return this.destroy(refusal("a tenant's connector cannot use a Unix socket"))
    if (typeof second === 'function') this.once('connect', second as () => void)
    try {
      return super.connect({ host, port, ...this.#dialer.options({ host, port }) })
    } catch (error) {
      return this.destroy(error as Error)
    }
  }
}
