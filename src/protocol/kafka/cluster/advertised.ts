// SPDX-License-Identifier: Apache-2.0
// Advertised listeners. After bootstrapping, clients connect only to these addresses, so a wrong one looks like a hung node.
import { isLoopback, isWildcard } from '#base/address'
import type { Config } from '#base/config/schema'
import { readAdvertised } from '#base/config/text/path-and-host'
import type { Caller } from '../service.ts'
import type { BrokerAddress } from './brokers.ts'

export interface Endpoint {
  /** Defaults to the local address of the client's connection. */
  readonly host?: string
  readonly port: number
}

/** A node's endpoints. At least one is set. */
export interface Endpoints {
  readonly plain?: Endpoint
  readonly tls?: Endpoint
}

/** This node's endpoints, as advertised by itself or by other nodes. */
export function endpointsOf({ kafka, nodeIp }: Config, advertiser: 'self' | 'others'): Endpoints {
  // Nodes that reach each other by loopback are on one machine.
  const ofWildcard = advertiser === 'self' || isLoopback(nodeIp) || isWildcard(nodeIp) ? undefined : nodeIp
  const plain = readAdvertised(kafka.advertisedAddress)
  const tls = readAdvertised(kafka.advertisedTlsAddress)
  const host = plain?.host ?? (isWildcard(kafka.bind) ? ofWildcard : kafka.bind)
  const endpoint = (named: string | undefined, port: number): Endpoint => (named === undefined ? { port } : { host: named, port })
  return {
    ...(kafka.port !== 0 && { plain: endpoint(host, plain?.port ?? kafka.port) }),
    ...(kafka.tlsPort !== 0 && { tls: endpoint(tls?.host ?? host, tls?.port ?? kafka.tlsPort) }),
  }
}

/** Picks the endpoint that matches the client's transport. Falls back to the other one, so that the target node logs the mismatch. */
export function addressFor(
  { isTls, localHost }: Pick<Caller, 'isTls' | 'localHost'>,
  nodeId: number,
  { plain, tls }: Endpoints,
): BrokerAddress {
  const endpoint = isTls ? (tls ?? plain) : (plain ?? tls)
  return { nodeId, host: endpoint?.host ?? localHost, port: endpoint?.port ?? 0 }
}

/** In the form of Kafka's setting `advertised.listeners`, for a client that has reached this node at `localHost`. */
export function advertisedListeners(config: Config, localHost: string): string {
  const { plain, tls } = endpointsOf(config, 'self')
  const listener = (name: string, endpoint: Endpoint | undefined): readonly string[] => {
    const host = endpoint?.host ?? localHost
    return endpoint === undefined ? [] : [`${name}://${host.includes(':') ? `[${host}]` : host}:${endpoint.port}`]
  }
  return [...listener('PLAINTEXT', plain), ...listener('SSL', tls)].join()
}
