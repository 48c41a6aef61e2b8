// SPDX-License-Identifier: Apache-2.0
// The open client connections of this process, of all protocols, in the order in which they were accepted.

import { must } from '#base/assert'
import { LoopShare } from '#base/async/loop-share'
import type { ListenerSettings } from '#base/config/listener'
import type { Clock } from '#base/port/clock'
import type { Channel } from '#base/port/network'
import type { ClientScope } from '../client/client-scope.ts'
import type { ListenerTraffic } from '../listener/listener-traffic.ts'

/** What the broker needs from a connection of any protocol. Every method may also be called after the connection has closed. */
export interface ClientConnection {
  /** Undefined until the client has sent one. Not unique in every protocol. */
  readonly clientId: string | undefined
  /** Undefined before authentication and for an anonymous client. */
  readonly userName: string | undefined
  /** Undefined before authentication. The latest one, if the connection serves several logins. */
  readonly scope: ClientScope | undefined
  /** All current logins, in a protocol whose clients may share a connection. */
  readonly scopes?: readonly ClientScope[]
  /** Users, ACL rules or bans have changed: disconnects a client that has lost its access. */
  reauthorize(): void
  /** Disconnects now, at an operator's request or because the client should fail over to another broker. */
  evict(reason: 'operator' | 'failover'): void
  /** Disconnects gracefully because the node is stopping. Resolves once work in flight has ended and the client's state is saved. */
  shutDown(hasOtherBrokers: boolean): Promise<void>
}

/** The listeners of one protocol. */
export interface ConnectionSource {
  readonly protocol: string
  /** Stops counting the channel against the connection limits. */
  release(channel: Channel, listener: ListenerSettings): void
}

export interface Registration {
  /** Counts up from the start of the process. */
  readonly number: number
  readonly source: ConnectionSource
  readonly listener: ListenerSettings & { readonly traffic?: ListenerTraffic }
  readonly channel: Channel
  /** Wall-clock time. */
  readonly acceptedAtMs: number
}

export class ConnectionRegistry {
  readonly #clock: Clock
  readonly #open = new Map<ClientConnection, Registration>()
  readonly #counts = new Map<string | ListenerSettings, number>()
  /** Counts the open connections that were handed over to other tenants. */
  readonly #transferred = new Map<string | ListenerSettings, number>()
  readonly #cleanups = new Set<Promise<void>>()
  #acceptedCount = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get open(): ReadonlyMap<ClientConnection, Registration> {
    return this.#open
  }

  /** The number of open connections of a protocol or of one listener. */
  count(scope: string | ListenerSettings): number {
    return this.#counts.get(scope) ?? 0
  }

  /** Like `count`, with the connections that were handed over to other tenants. */
  countAccepted(scope: string | ListenerSettings): number {
    return this.count(scope) + (this.#transferred.get(scope) ?? 0)
  }

  /** A snapshot, which stays valid while connections open and close. */
  list(protocol: string): readonly ClientConnection[] {
    const found: ClientConnection[] = []
    for (const [connection, { source }] of this.#open) if (source.protocol === protocol) found.push(connection)
    return found
  }

  add(connection: ClientConnection, source: ConnectionSource, listener: Registration['listener'], channel: Channel): void {
    const registration = { number: ++this.#acceptedCount, source, listener, channel, acceptedAtMs: this.#clock.realtime() }
    this.#open.set(connection, registration)
    adjustCounts(this.#counts, registration, 1)
  }

  /** Called once by the protocol, after the channel has closed. `cleanup` is remaining work that a shutdown must wait for. */
  remove(connection: ClientConnection, cleanup?: Promise<void>): void {
    const registration = this.#delete(connection)
    registration.source.release(registration.channel, registration.listener)
    if (cleanup === undefined) return
    this.#cleanups.add(cleanup)
    void cleanup.then(() => this.#cleanups.delete(cleanup))
  }

  /** Removes a connection that another tenant takes over. Its channel counts against the limits until the returned source releases it. */
  transfer(connection: ClientConnection): ConnectionSource {
    const registration = this.#delete(connection)
    const { source, channel, listener } = registration
    adjustCounts(this.#transferred, registration, 1)
    const release = (): void => {
      adjustCounts(this.#transferred, registration, -1)
      source.release(channel, listener)
    }
    return { protocol: source.protocol, release }
  }

  /** Resolves when the connections removed so far have finished their cleanup. */
  async cleanedUp(): Promise<void> {
    await Promise.all(this.#cleanups)
  }

  /** Runs over several event-loop turns, so that mass disconnects and the work that they trigger do not delay unaffected clients. */
  async reauthorizeAll(): Promise<void> {
    const share = new LoopShare(this.#clock)
    for (const connection of [...this.#open.keys()]) {
      const turn = share.enter()
      if (turn !== undefined) await turn
      connection.reauthorize()
    }
  }

  #delete(connection: ClientConnection): Registration {
    const registration = must(this.#open.get(connection), 'a connection is removed once')
    this.#open.delete(connection)
    adjustCounts(this.#counts, registration, -1)
    return registration
  }
}

function adjustCounts(counts: Map<string | ListenerSettings, number>, { source, listener }: Registration, change: number): void {
  for (const scope of [source.protocol, listener]) counts.set(scope, (counts.get(scope) ?? 0) + change)
}
