// SPDX-License-Identifier: Apache-2.0
// One tenant's connections of one protocol: creates and registers them, and drains them when the tenant's broker stops.
import { inTurns, spread } from '#base/async/turns'
import type { Component } from '#base/component'
import type { ListenerSettings } from '#base/config/listener'
import type { Channel, ChannelHandler } from '#base/port/network'
import { LINK_SUBPROTOCOL } from '#base/port/network'
import type { ConnectionSource } from './connection/connection-registry.ts'
import type { Destination } from './connection/hand-over.ts'
import { LINK_PROTOCOL, LinkClient } from './link/link-client.ts'
import { IGNORING_HANDLER } from './listener/acceptor.ts'
import type { BrokerServices, Endpoint, Frontend, Protocol } from './protocol.ts'

export class ProtocolConnections implements Component {
  readonly name: string
  readonly protocol: string
  readonly #services: BrokerServices
  readonly #frontend: Frontend
  readonly #hasSessions: boolean
  #isOpen = true

  constructor(services: BrokerServices, { name: protocol, sessions }: Protocol, frontend: Frontend) {
    this.name = `${protocol} connections`
    this.protocol = protocol
    this.#services = services
    this.#frontend = frontend
    this.#hasSessions = sessions !== undefined
    // An open protocol is reported before its first message.
    services.shared.observers.metrics.traffic.of(protocol)
  }

  /** Undefined if the listener of `default` is not of this protocol. */
  destinationOf({ name, scheme }: ListenerSettings): Destination | undefined {
    const endpoint = this.#frontend.endpoints.find((own) => own.name === name && own.scheme === scheme)
    return endpoint && { isOpen: () => this.#isOpen, serve: (channel, source, traffic) => this.serve(channel, endpoint, source, traffic) }
  }

  async start(): Promise<void> {
    await this.#frontend.advertise?.(true)
  }

  /** `stopAccepting` runs once other brokers no longer send clients here. */
  async stop(stopAccepting?: () => Promise<void>): Promise<void> {
    const { ports, shared, cluster } = this.#services
    this.#isOpen = false
    await this.#frontend.advertise?.(false)
    await stopAccepting?.()
    const hasOtherBrokers = cluster !== undefined && cluster.others().length > 0 && !cluster.isAlone()
    const pace = hasOtherBrokers && this.#hasSessions ? spread : inTurns
    const closing: Promise<void>[] = []
    await pace(ports.clock, shared.network.connections.list(this.protocol), (connection) =>
      closing.push(connection.shutDown(hasOtherBrokers)),
    )
    await Promise.all(closing)
    await shared.network.connections.cleanedUp()
  }

  /** The channel counts against the limits of `source` until it closes, and against the rate limits of `traffic`. */
  serve(channel: Channel, endpoint: Endpoint, source: ConnectionSource, traffic = endpoint.traffic): ChannelHandler {
    if (channel.subprotocol === LINK_SUBPROTOCOL)
      return this.#serveLink(channel, endpoint, traffic, () => source.release(channel, endpoint))
    const connection = endpoint.accept(channel, traffic)
    this.#services.shared.network.connections.add(connection, source, endpoint, channel)
    return connection
  }

  #serveLink(channel: Channel, endpoint: Endpoint, traffic: Endpoint['traffic'], release: () => void): ChannelHandler {
    const { shared, linkServer, handOvers } = this.#services
    const serve = linkServer()
    if (serve === undefined) {
      channel.destroy('tryLater')
      return { ...IGNORING_HANDLER, onClose: release }
    }
    const { connections } = shared.network
    const client = new LinkClient(
      { scopes: shared.scopes, connections, handOvers },
      channel,
      { admission: endpoint.admission, traffic },
      serve,
    )
    connections.add(client, { protocol: LINK_PROTOCOL, release }, endpoint, channel)
    return client
  }
}
