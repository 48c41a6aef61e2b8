// SPDX-License-Identifier: Apache-2.0
// The simulated network: listeners of nodes, and connections of clients to them. How bytes travel is in connection.ts.
import { assert } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Channel, ChannelHandler, Listener, ListenOptions, Network } from '#base/port/network'
import { type Incarnation, never } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { type ConnectionConditions, type Endpoint, SimConnection } from './connection.ts'

export interface NetworkConditions extends ConnectionConditions {
  /** Probability that the connections of a node that loses power stay half-open instead of being reset. */
  readonly halfOpenRatio: number
}

export interface ConnectCallbacks {
  /** Called when the connection is established. Returns its handler. */
  opened(endpoint: Endpoint): ChannelHandler
  /** Called when no listener is on the port. */
  refused(): void
}

interface Binding {
  readonly incarnation: Incarnation
  readonly accept: (channel: Channel) => ChannelHandler
}

interface Login {
  readonly username: string
  readonly password: string
  /** Whether the user's tenant may be suspended. */
  mayBeRefused: boolean
}

export class SimNetwork {
  /** The credentials of all simulated clients. Undefined while they are anonymous. */
  login: Login | undefined
  readonly #world: World
  readonly #random: SimRandom
  readonly #conditions: NetworkConditions
  readonly #bindings = new Map<number, Binding>()
  readonly #connections = new Set<SimConnection>()
  #dialled = 0

  constructor(world: World, random: SimRandom, conditions: NetworkConditions) {
    this.#world = world
    this.#random = random
    this.#conditions = conditions
  }

  /** Connections that are not closed on both sides. */
  get connectionCount(): number {
    return this.#connections.size
  }

  /** The port as one incarnation of a node sees it. */
  forIncarnation(incarnation: Incarnation): Network {
    return { channelsMax: Number.POSITIVE_INFINITY, listener: (options) => new SimListener(this, incarnation, options) }
  }

  connect(port: number, callbacks: ConnectCallbacks): void {
    this.#world.schedule('network', undefined, this.#random.delayMs(this.#conditions.delayMs), () => this.#arrive(port, callbacks))
  }

  /** The node's process is gone: its peers are reset, or, after a power loss, may hear nothing for long. */
  end(incarnation: Incarnation, powerLost: boolean): void {
    for (const [port, binding] of this.#bindings) if (binding.incarnation === incarnation) this.#bindings.delete(port)
    for (const connection of this.#connections) {
      if (connection.incarnation === incarnation) connection.serverLost(powerLost && this.#random.chance(this.#conditions.halfOpenRatio))
    }
  }

  /** False when the port is taken. */
  bind(port: number, binding: Binding): boolean {
    if (this.#bindings.has(port)) return false
    this.#bindings.set(port, binding)
    return true
  }

  unbind(port: number, incarnation: Incarnation): void {
    if (this.#bindings.get(port)?.incarnation === incarnation) this.#bindings.delete(port)
  }

  #arrive(port: number, callbacks: ConnectCallbacks): void {
    const binding = this.#bindings.get(port)
    if (binding === undefined) {
      callbacks.refused()
      return
    }
    const remote = `10.0.${(this.#dialled >> 8) & 0xff}.${this.#dialled & 0xff}:${20_000 + (this.#dialled % 40_000)}`
    this.#dialled++
    const forget = (): void => {
      this.#connections.delete(connection)
    }
    const connection: SimConnection = new SimConnection(this.#world, this.#random, this.#conditions, binding.incarnation, remote, forget)
    this.#connections.add(connection)
    connection.client.accept(callbacks.opened(connection.client))
    // The kernel completes the handshake, and the process accepts the connection in a later event.
    this.#world.schedule('network', binding.incarnation, 0, () => {
      if (!connection.server.closed) connection.server.accept(binding.accept(connection.server))
    })
  }
}

class SimListener implements Listener {
  readonly address: string
  readonly #network: SimNetwork
  readonly #incarnation: Incarnation
  readonly #port: number

  constructor(network: SimNetwork, incarnation: Incarnation, options: ListenOptions) {
    this.#network = network
    this.#incarnation = incarnation
    assert(options.transport === 'tcp', 'the simulated network carries bare bytes only')
    this.#port = options.port
    this.address = `${options.host}:${options.port}`
  }

  start(accept: (channel: Channel) => ChannelHandler): Promise<void> {
    if (!this.#incarnation.alive) return never()
    if (this.#network.bind(this.#port, { incarnation: this.#incarnation, accept })) return Promise.resolve()
    return Promise.reject(new PlatformError(ERROR_CODES.addressInUse, `listen on ${this.address}: another listener has it`))
  }

  stop(): Promise<void> {
    if (!this.#incarnation.alive) return never()
    this.#network.unbind(this.#port, this.#incarnation)
    return Promise.resolve()
  }

  setTls(): void {
    assert(false, 'a listener without TLS shows no certificates')
  }
}
