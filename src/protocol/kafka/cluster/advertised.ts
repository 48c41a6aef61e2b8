// SPDX-License-Identifier: Apache-2.0
// Where Kafka clients are told to reach a node. After their first request they connect to nothing else, so a wrong address looks like a node that hangs.
import { isLoopback, isWildcard } from '#base/address'
import type { Config } from '#base/config/schema'
import { readAdvertised } from '#base/config/text/place'
import type { Caller } from '../service.ts'
import type { BrokerAddress } from './brokers.ts'

export interface Endpoint {
  /** Absent: the address at which the client has reached the node that it asks. */
  readonly host?: string
  readonly port: number
}

/** Of one node. It has at least one of the two. */
export interface Endpoints {
  readonly plain?: Endpoint
  readonly tls?: Endpoint
}

/** As this node tells them to its own clients, or as other nodes are to tell them to theirs. */
export function endpointsOf({ kafka, nodeIp }: Config, teller: 'self' | 'others'): Endpoints {
  // Nodes that reach each other by loopback are on one machine.
  const ofWildcard = teller === 'self' || isLoopback(nodeIp) || isWildcard(nodeIp) ? undefined : nodeIp
  const plain = readAdvertised(kafka.advertisedAddress)
  const tls = readAdvertised(kafka.advertisedTlsAddress)
  const host = plain?.host ?? (isWildcard(kafka.bind) ? ofWildcard : kafka.bind)
  const endpoint = (named: string | undefined, port: number): Endpoint => (named === undefined ? { port } : { host: named, port })
  return {
    ...(kafka.port !== 0 && { plain: endpoint(host, plain?.port ?? kafka.port) }),
    ...(kafka.tlsPort !== 0 && { tls: endpoint(tls?.host ?? host, tls?.port ?? kafka.tlsPort) }),
  }
}

/** A node that lacks the kind of port by which the client has come in is named with its other one: its log then says what the client tried. */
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
