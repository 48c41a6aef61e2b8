// SPDX-License-Identifier: Apache-2.0
// Runs the listeners of one protocol: accepts within the limits, registers and counts connections, and drains them at shutdown.
// Limits are counted per protocol, so a connection storm in one does not use up the allowance of another.
import { hostOf } from '#base/address'
import { inTurns, spread } from '#base/async/turns'
import type { Component } from '#base/component'
import type { ListenerSettings } from '#base/config/listener'
import type { Counter } from '#base/port/metrics'
import { type Channel, type ChannelHandler, LINK_SUBPROTOCOL, networkFor } from '#base/port/network'
import type { ConnectionSource } from './connection/connection-registry.ts'
import { LINK_PROTOCOL, LinkClient } from './link/link-client.ts'
import { Acceptor, IGNORING_HANDLER } from './listener/acceptor.ts'
import { ListenerSet } from './listener/listener-set.ts'
import type { BrokerServices, Endpoint, Frontend, Protocol } from './protocol.ts'

export class ProtocolListeners implements Component, ConnectionSource {
  readonly name: string
  readonly protocol: string
  readonly #services: BrokerServices
  readonly #frontend: Frontend
  readonly #hasSessions: boolean
  readonly #listeners: ListenerSet<Endpoint>
  readonly #acceptor: Acceptor<Endpoint>
  readonly #opened: Counter

  constructor(services: BrokerServices, { name: protocol, sessions }: Protocol, frontend: Frontend) {
    const { ports, shared, config } = services
    const logger = ports.logger.scope('broker')
    const { security } = shared.scopes
    const { refusals } = shared.observers
    const { connections } = shared.network
    this.name = `${protocol} listeners`
    this.protocol = protocol
    this.#services = services
    this.#frontend = frontend
    this.#hasSessions = sessions !== undefined

    const { metrics } = ports
    const labels = { protocol }
    // An open protocol is reported before its first message.
    shared.observers.metrics.traffic.of(protocol)
    metrics.gauge('robustmq_protocol_connections', 'Open client connections, by protocol.', () => connections.count(protocol), labels)
    this.#opened = metrics.counter('robustmq_protocol_connections_opened_total', 'Client connections opened, by protocol.', labels)
    const rejected = metrics.counter('robustmq_protocol_connections_rejected_total', 'Connections over a limit, by protocol.', labels)

    const network = frontend.inWorkers ? ports.network : (ports.network.servedHere ?? ports.network)
    this.#listeners = new ListenerSet({ ...ports, network, logger }, frontend.endpoints, frontend.packetBytesMax, ({ admission }) =>
      security.needsPassword(admission),
    )
    this.#acceptor = new Acceptor(
      this.#listeners,
      Math.min(network.channelsMax, frontend.connectionsMax ?? Number.POSITIVE_INFINITY),
      (channel, endpoint) =>
        networkFor(network, endpoint.transport).servesElsewhere === true
          ? this.#leaveToWorker(channel, endpoint)
          : this.#serve(channel, endpoint),
      (channel, { message, limit }, { name: listener }) => {
        rejected.add(1)
        refusals.refused({ clientId: undefined, address: hostOf(channel.remote) }, message, { listener })
        frontend.onRejected?.(limit)
      },
      () => config().mqtt,
      ports.clock,
    )
  }

  addresses(): readonly string[] {
    return this.#listeners.addresses
  }

  async start(): Promise<void> {
    await this.#acceptor.start()
    await this.#frontend.advertise?.(true)
  }

  reload(): Promise<void> {
    return this.#listeners.refresh()
  }

  async stop(): Promise<void> {
    const { ports, shared, cluster } = this.#services
    // First, so that other brokers do not send the disconnected clients back here.
    await this.#frontend.advertise?.(false)
    await this.#acceptor.stop()
    const hasOtherBrokers = cluster !== undefined && cluster.others().length > 0 && !cluster.isAlone()
    const pace = hasOtherBrokers && this.#hasSessions ? spread : inTurns
    const closing: Promise<void>[] = []
    await pace(ports.clock, shared.network.connections.list(this.protocol), (connection) =>
      closing.push(connection.shutDown(hasOtherBrokers)),
    )
    await Promise.all(closing)
    await shared.network.connections.cleanedUp()
  }

  release(channel: Channel, listener: ListenerSettings): void {
    this.#acceptor.released(channel, listener)
  }

  #serve(channel: Channel, endpoint: Endpoint): ChannelHandler {
    if (channel.subprotocol === LINK_SUBPROTOCOL) return this.#serveLink(channel, endpoint)
    const connection = endpoint.accept(channel)
    this.#services.shared.network.connections.add(connection, this, endpoint, channel)
    this.#opened.add(1)
    return connection
  }

  /** A link counts against the limits of the listener that accepted it. */
  #serveLink(channel: Channel, endpoint: Endpoint): ChannelHandler {
    const { shared, linkServer } = this.#services
    const serve = linkServer?.()
    if (serve === undefined) {
      channel.destroy('tryLater')
      return { ...IGNORING_HANDLER, onClose: () => this.release(channel, endpoint) }
    }
    const { connections } = shared.network
    const client = new LinkClient(shared.scopes, connections, channel, endpoint, serve)
    connections.add(client, { protocol: LINK_PROTOCOL, release: () => this.release(channel, endpoint) }, endpoint, channel)
    return client
  }

  /** The connection still counts in this process, so that the limits hold for all workers together. */
  #leaveToWorker(channel: Channel, endpoint: Endpoint): ChannelHandler {
    return { ...IGNORING_HANDLER, onClose: () => this.release(channel, endpoint) }
  }
}
