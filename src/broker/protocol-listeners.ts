// SPDX-License-Identifier: Apache-2.0
// Runs the listeners of one protocol: accepts connections within the limits, and counts them.
// Limits are counted per protocol, so a connection storm in one does not use up the allowance of another.
import { hostOf } from '#base/address'
import type { Component } from '#base/component'
import type { ListenerSettings } from '#base/config/listener'
import type { Counter } from '#base/port/metrics'
import { type Channel, type ChannelHandler, LINK_SUBPROTOCOL, networkFor } from '#base/port/network'
import type { ConnectionSource } from './connection/connection-registry.ts'
import { Acceptor, IGNORING_HANDLER } from './listener/acceptor.ts'
import { ListenerSet } from './listener/listener-set.ts'
import type { BrokerServices, Endpoint, Frontend } from './protocol.ts'
import { ProtocolConnections } from './protocol-connections.ts'

export class ProtocolListeners implements Component, ConnectionSource {
  readonly name: string
  readonly protocol: string
  readonly #connections: ProtocolConnections
  readonly #listeners: ListenerSet<Endpoint>
  readonly #acceptor: Acceptor<Endpoint>
  readonly #opened: Counter

  constructor(services: BrokerServices, served: ProtocolConnections, frontend: Frontend) {
    const { protocol } = served
    const { ports, shared, config } = services
    const logger = ports.logger.scope('broker')
    const { security } = shared.scopes
    const { refusals } = shared.observers
    const { connections, logins } = shared.network
    this.name = `${protocol} listeners`
    this.protocol = protocol
    this.#connections = served

    const { metrics } = ports
    const labels = { protocol }
    metrics.gauge(
      'robustmq_protocol_connections',
      'Open client connections, by protocol.',
      () => connections.countAccepted(protocol),
      labels,
    )
    this.#opened = metrics.counter('robustmq_protocol_connections_opened_total', 'Client connections opened, by protocol.', labels)
    const rejected = metrics.counter('robustmq_protocol_connections_rejected_total', 'Connections over a limit, by protocol.', labels)

    const network = frontend.inWorkers ? ports.network : (ports.network.servedHere ?? ports.network)
    this.#listeners = new ListenerSet(
      { ...ports, network, logger },
      frontend.endpoints,
      frontend.packetBytesMax,
      ({ admission }) => security.needsPassword(admission),
      () => logins.hasBacklog || this.#acceptor.hasBacklog,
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
    services.node.acceptors.set(protocol, this.#acceptor)
  }

  addresses(): readonly string[] {
    return this.#listeners.addresses
  }

  async start(): Promise<void> {
    await this.#acceptor.start()
    await this.#connections.start()
  }

  reload(): Promise<void> {
    return this.#listeners.refresh()
  }

  stop(): Promise<void> {
    return this.#connections.stop(() => this.#acceptor.stop())
  }

  release(channel: Channel, listener: ListenerSettings): void {
    this.#acceptor.released(channel, listener)
  }

  #serve(channel: Channel, endpoint: Endpoint): ChannelHandler {
    if (channel.subprotocol !== LINK_SUBPROTOCOL) this.#opened.add(1)
    return this.#connections.serve(channel, endpoint, this)
  }

  /** The connection still counts in this process, so that the limits hold for all workers together. */
  #leaveToWorker(channel: Channel, endpoint: Endpoint): ChannelHandler {
    return { ...IGNORING_HANDLER, onClose: () => this.release(channel, endpoint) }
  }
}

/** Whether clients are served once a broker's component has started. */
export const acceptsClients = (component: Component): boolean =>
  component instanceof ProtocolListeners || component instanceof ProtocolConnections
