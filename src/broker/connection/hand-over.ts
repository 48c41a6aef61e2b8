// SPDX-License-Identifier: Apache-2.0
// Hands a connection that the broker of `default` has accepted to the broker of the tenant that its login names.
//
// The connection's input is buffered while the tenant's broker starts. That broker then creates a connection of its own on the same
// channel, which continues the login and gets the buffered input. Nothing of this remains on the path of later chunks.
import { must } from '#base/assert'
import type { ListenerSettings } from '#base/config/listener'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Channel, ChannelHandler } from '#base/port/network'
import type { ListenerTraffic } from '../listener/listener-traffic.ts'
import type { ClientConnection, ConnectionRegistry, ConnectionSource, Registration } from './connection-registry.ts'

/** A connection whose login names another tenant. */
export interface Departing extends ClientConnection, ChannelHandler {
  /** False once the connection has begun to close, or has seen the end of its input. */
  readonly canDepart: boolean
  /** Sends its pending output, releases all that it holds except the channel, and makes `successor` continue the login. */
  passTo(successor: ChannelHandler): void
}

/** 'refused': the tenant is unknown or suspended, which the client must see as a wrong password. 'unavailable': a retry may succeed. */
export type HandOverFailure = 'refused' | 'unavailable'

/** Completes 'a client is refused: …'. */
export const TENANT_UNAVAILABLE = 'its tenant is not ready on this node'

/** A tenant's counterpart of a listener of `default`. */
export interface Destination {
  /** False once a stop has begun, which would miss a connection that is added later. */
  isOpen(): boolean
  serve(channel: Channel, source: ConnectionSource, traffic?: ListenerTraffic): ChannelHandler
}

/** Waits for the tenant's broker. Rejects with notFound, with conflict if the tenant is suspended, or with a retriable code. */
export type Destinations = (tenant: string, listener: ListenerSettings) => Promise<Destination | undefined>

/** Reading pauses beyond this. It is enough for a client that connects, publishes and disconnects without waiting. */
const BUFFERED_BYTES_MAX = 64 * 1024
/** The memory of a buffered chunk besides its bytes. */
const EVENT_BYTES = 128

export class HandOvers {
  readonly #destinationOf: Destinations
  readonly #registry: ConnectionRegistry

  constructor(destinationOf: Destinations, registry: ConnectionRegistry) {
    this.#destinationOf = destinationOf
    this.#registry = registry
  }

  /** Resolves with undefined once the tenant has the connection. After a failure, `connection` has received all its events. */
  async move(connection: Departing, tenant: string): Promise<HandOverFailure | undefined> {
    if (!connection.canDepart) return 'unavailable'
    const registration = this.#registrationOf(connection)
    const { channel, listener } = registration
    const input = new HeldInput(channel, connection)
    const found = await this.#find(tenant, registration)
    if (typeof found === 'string' || !connection.canDepart || !found.isOpen()) {
      input.deliverTo(connection)
      return found === 'refused' ? found : 'unavailable'
    }
    const successor = found.serve(channel, this.#registry.transfer(connection), listener.traffic)
    input.deliverTo(successor, () => connection.passTo(successor))
    return undefined
  }

  /**
   * For a protocol whose clients share a connection, which therefore stays with `default`: gives the tenant a connection on `view`, a
   * stand-in for the channel. The caller reports the close of `view` to the result.
   */
  async share(connection: ClientConnection, tenant: string, view: Channel): Promise<ChannelHandler | HandOverFailure> {
    const registration = this.#registrationOf(connection)
    const found = await this.#find(tenant, registration)
    if (typeof found === 'string') return found
    if (!found.isOpen() || !this.#registry.open.has(connection)) return 'unavailable'
    return found.serve(view, { protocol: registration.source.protocol, release: () => {} })
  }

  #registrationOf(connection: ClientConnection): Registration {
    return must(this.#registry.open.get(connection), 'an open connection is registered')
  }

  async #find(tenant: string, { listener }: Registration): Promise<Destination | HandOverFailure> {
    try {
      return (await this.#destinationOf(tenant, listener)) ?? 'unavailable'
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return error.code === ERROR_CODES.notFound || error.code === ERROR_CODES.conflict ? 'refused' : 'unavailable'
    }
  }
}

/** Holds a channel's events until it is decided who gets them. */
class HeldInput implements ChannelHandler {
  readonly #channel: Channel
  readonly #connection: Departing
  readonly #events: ((handler: ChannelHandler) => void)[] = []
  #bytes = 0

  constructor(channel: Channel, connection: Departing) {
    this.#channel = channel
    this.#connection = connection
    channel.setHandler(this)
  }

  onData(chunk: Buffer): void {
    const copy = Buffer.from(chunk)
    this.#events.push((handler) => handler.onData(copy))
    this.#bytes += copy.length + EVENT_BYTES
    if (this.#bytes > BUFFERED_BYTES_MAX) this.#channel.pause()
  }

  onDrain(): void {
    this.#connection.onDrain()
  }

  onEnd(): void {
    this.#events.push((handler) => handler.onEnd())
  }

  /** A connection that is closing already, after a timeout or at shutdown, must not wait for the tenant. */
  onClose(error: Error | undefined): void {
    this.#events.push((handler) => handler.onClose(error))
    if (!this.#connection.canDepart) this.deliverTo(this.#connection)
  }

  /** `prepare` runs when `handler` controls the channel, before it gets the events. */
  deliverTo(handler: ChannelHandler, prepare?: () => void): void {
    this.#channel.setHandler(handler)
    this.#channel.resume()
    prepare?.()
    for (const deliver of this.#events.splice(0)) deliver(handler)
  }
}
