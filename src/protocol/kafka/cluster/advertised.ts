// SPDX-License-Identifier: Apache-2.0
// Advertised listeners. After bootstrapping, clients connect only to these addresses, so a wrong one looks like a hung node.
import { isLoopback, isWildcard, joinAddress } from '#base/address'
import { kafkaListenersOf } from '#base/config/kafka-listener'
import type { Config } from '#base/config/schema'

export interface AdvertisedListener {
  /** Defaults to the local address of the client's connection. */
  readonly host?: string
  readonly port: number
  readonly name: string
  readonly isTls: boolean
}

/** The listeners of kafka.port and kafka.tls_port. */
const [PLAIN, TLS] = ['kafka', 'kafka-tls']

/** This node's listeners, as advertised by itself or by other nodes. */
export function advertisedListenersOf(config: Config, advertiser: 'self' | 'others'): readonly AdvertisedListener[] {
  const { nodeIp } = config
  // Nodes that reach each other by loopback are on one machine.
  const ofWildcard = advertiser === 'self' || isLoopback(nodeIp) || isWildcard(nodeIp) ? undefined : nodeIp
  return kafkaListenersOf(config).map(({ name, transport, host: bind, advertised }) => {
    const host = advertised.host ?? (isWildcard(bind) ? ofWildcard : bind)
    return { name, isTls: transport === 'tls', ...(host !== undefined && { host }), port: advertised.port }
  })
}

const named = (listeners: readonly AdvertisedListener[], wanted: string): AdvertisedListener | undefined =>
  listeners.find(({ name }) => name === wanted)

/**
 * A broker's listener for the clients of the listener `name`. Only kafka.port and kafka.tls_port stand in for each other, which works
 * where a proxy terminates TLS for some of the nodes.
 */
export function findListener(listeners: readonly AdvertisedListener[], name: string): AdvertisedListener | undefined {
  const exact = named(listeners, name)
  return name === PLAIN || name === TLS ? (exact ?? named(listeners, name === PLAIN ? TLS : PLAIN)) : exact
}

const SETTING_NAMES: ReadonlyMap<string, string> = new Map([
  [PLAIN, 'PLAINTEXT'],
  [TLS, 'SSL'],
])

/** In the form of Kafka's setting `advertised.listeners`, for a client that has reached this node at `localHost`. */
export const formatAdvertisedListeners = (config: Config, localHost: string): string =>
  advertisedListenersOf(config, 'self')
    .map(({ name, host = localHost, port }) => `${SETTING_NAMES.get(name) ?? name.toUpperCase()}://${joinAddress(host, port)}`)
    .join()
